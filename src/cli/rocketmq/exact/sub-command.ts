// What the exact sub-commands share. Each prints RocketMQ's layout on stdout, and Gantry's remarks on stderr.
// Scripts search both streams for a name, so a remark that something is missing must not repeat its name.

import { NO_ROUTES, type RoutedBroker, type Scope, scopeOf } from '../../../client/index.ts';
import { toJson } from '../../../common/index.ts';
import { usage } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import type { Cluster } from '../../cluster.ts';
import type { CommandLine, OptionRules } from './command-line.ts';

export interface SubCommand {
  readonly description: string;
  readonly options: OptionRules;
  /** The options that choose the brokers of `cluster`. */
  readonly chosenBy?: { readonly broker: string; readonly cluster: string };
  run(cluster: Cluster, line: CommandLine): Promise<void>;
}

/** RocketMQ's tool waits this long for an answer. With this limit, `Cluster` asks no broker for further name servers. */
export const TOOL_TIMEOUT_MS = 5000;

/** The options with which an update names its brokers. */
export const TARGET_OPTIONS: OptionRules = {
  brokerAddr: { letter: 'b', text: 'only this broker: host:port' },
  clusterName: { letter: 'c', text: 'the masters of this cluster' },
};

export const TARGET_CHOICE = { broker: 'brokerAddr', cluster: 'clusterName' } as const;

export async function registeredBrokers(cluster: Cluster): Promise<readonly RoutedBroker[]> {
  return (await cluster.view.routes(TOOL_TIMEOUT_MS)).brokers;
}

/** Returns the masters that an update changes. No other broker is asked, and with an address no name server either. */
export async function targetScope(cluster: Cluster): Promise<Scope> {
  if (cluster.onlyAddress === undefined) return { ...(await cluster.scope(TOOL_TIMEOUT_MS)), others: [] };
  if (cluster.options.cluster !== undefined) warn('-c is ignored, since -b names the broker');
  return scopeOf(cluster, NO_ROUTES, cluster.options);
}

/** Returns the changes in a text like `+name=value,-name`. */
export function attributeChanges(text = ''): string[] {
  const changes = text.split(',').filter(Boolean);
  const wrong = changes.find((change) => !/^(\+[^=]+=.+|-[^=]+)$/.test(change));
  if (wrong !== undefined) usage(`an attribute must look like +name=value or -name, not "${wrong}"`);
  if (attributeMap(changes).size < changes.length) usage(`"${text}" names an attribute twice`);
  return changes;
}

/** Returns the changes as RocketMQ holds them: the sign belongs to the key, and a removal has an empty value. */
export function attributeMap(changes: readonly string[]): Map<string, string> {
  return new Map(changes.map((change) => [change.split('=')[0]!, change.replace(/^[^=]*=?/, '')]));
}

export function withoutUndefined<T extends object>(fields: T): { [Name in keyof T]?: NonNullable<T[Name]> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as object;
}

/** An update replaces all settings. This names those that `unnamed`, the defaults of the other options, overwrite. */
export function warnOfDefaults(
  subject: string,
  changes: ReadonlyArray<{ readonly before?: Readonly<Record<string, unknown>> | undefined }>,
  unnamed: ReadonlyArray<[name: string, value: unknown]>,
): void {
  const lost = changes.flatMap(({ before = {} }) =>
    unnamed
      .filter(([name, value]) => name in before && toJson(before[name]) !== toJson(value))
      .map(([name, value]) => `${name} from ${toJson(before[name])} to ${toJson(value)}`),
  );
  if (lost.length === 0) return;
  warn(
    `as in RocketMQ, settings of ${subject} that are not named return to their defaults: ${[...new Set(lost)].join(', ')}`,
  );
}
