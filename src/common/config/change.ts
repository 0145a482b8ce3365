// Decides what becomes of a setting that a request changes while its server runs, and builds the text of the answer.

import { protectedConcernOf } from './concern.ts';
import type { Setting, SettingTable, SettingValue } from './setting.ts';

/** A change takes effect immediately, at the next start, or never (if Gantry doesn't use the setting). */
export type Effect = 'now' | 'nextStart' | 'none';

export interface Change {
  readonly key: string;
  /** The value as the request spelt it. This text is written to the file. */
  readonly text: string;
  readonly value: SettingValue;
  /** Names the request in later messages. */
  readonly from: string;
  readonly effect: Effect;
  /** Whether the setting no longer counts as given. `value` is then its default, and `text` is empty. */
  readonly isUnset?: boolean;
  /** An unset of what is not written leaves the value in force alone, since the start may have worked that out. */
  readonly keepsValue?: boolean;
}

/** The checked changes of one request. */
export interface ChangePlan {
  readonly changes: readonly Change[];
  /** Tells the operator which changes do not take effect immediately, and passes on new warnings. */
  readonly remark: string | undefined;
}

/** Says why a setting may be changed only by somebody who can edit the file. Returns undefined for most settings. */
export function dangerOf(setting: Setting, tables: readonly SettingTable[]): string | undefined {
  const concern = protectedConcernOf(setting, tables);
  if (concern !== undefined) return `it decides ${concern}`;
  return setting.fixed ? 'the files that are stored already depend on it' : undefined;
}

/**
 * Builds the remark of an answer. `overridden` lists the changed keys that the command line or the environment will
 * override at the next start, each with the name of that option or variable.
 */
export function remarkOn(
  changes: readonly Change[],
  overridden: readonly string[],
  warnings: readonly string[],
): string | undefined {
  const keysWith = (effect: Effect): string[] => changes.filter((each) => each.effect === effect).map(({ key }) => key);
  const lists = {
    'saved for the next start': keysWith('nextStart'),
    'without effect in Gantry': keysWith('none'),
    'overridden at a start with the same options': overridden,
  };
  const remarks = Object.entries(lists).flatMap(([what, keys]) =>
    keys.length > 0 ? `${what}: ${keys.join(', ')}` : [],
  );
  return [...remarks, ...warnings].join('; ') || undefined;
}

/** Says that these changes won't last, unless the server's file keeps them. */
export function remarkOnPassing(
  keys: readonly string[],
  server: string,
  file: { readonly path: string; readonly isShared?: boolean; readonly isTemporary?: boolean } | undefined,
): string[] {
  if (keys.length === 0) return [];
  if (file === undefined || file.isShared === true) {
    return [`in force only until the ${server} stops, since it has no file of its own: ${keys.join(', ')}`];
  }
  if (file.isTemporary !== true) return [];
  return [`kept only until a new container replaces ${file.path}, so change its source too: ${keys.join(', ')}`];
}
