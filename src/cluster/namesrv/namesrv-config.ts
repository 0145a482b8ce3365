// The settings of a name server, and how they are shown and changed while it runs (GET_NAMESRV_CONFIG,
// UPDATE_NAMESRV_CONFIG). These are the keys of RocketMQ's NamesrvConfig that have an effect here; common/config has
// the whole table.

import { requiresSignatures } from '../../auth/index.ts';
import {
  type Change,
  type ConfigOf,
  decodeProperties,
  defaultsOf,
  editProperties,
  NAMESRV_SETTINGS,
  NAMESRV_TABLES,
  parseProperties,
  remarkOnPassing,
  type Settings,
} from '../../common/config/index.ts';
import { attempt, errorText, GantryError, type Logger } from '../../common/index.ts';
import { type FileSystem, overwriteDurably, readWhole, saveDurably } from '../../io/index.ts';
import { ResponseCode } from '../../remoting/index.ts';

/** The current values. An update changes this object. */
export interface NamesrvConfig extends ConfigOf<typeof NAMESRV_SETTINGS, 'namesrv'> {}

/** Returns RocketMQ's defaults. */
export function defaultNamesrvConfig(): NamesrvConfig {
  return defaultsOf(NAMESRV_SETTINGS, 'namesrv');
}

/** Keys that can never be changed at run time. */
const ALWAYS_FIXED = ['configBlackList', 'configStorePath', 'kvConfigPath', 'rocketmqHome'];

/**
 * The groups of settings that RocketMQ shows too. The file may also have the settings of a controller in the same
 * process.
 */
const OWN_PARTS = ['name server', 'listening side', 'signatures'];

/** Why an update was not made. */
export interface UpdateRefused {
  code: number;
  remark: string;
}

/**
 * The answer to an update. Its remark gives the reason of a refusal, or names the changes that don't take effect
 * immediately.
 */
interface UpdateAnswer {
  code: number;
  remark?: string;
}

export class NamesrvSettings {
  /** The current values, always the same object. */
  readonly config: NamesrvConfig;
  readonly #settings: Settings;
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  #shown: Readonly<Record<string, string>> = {};

  constructor(settings: Settings, fs: FileSystem, logger: Logger) {
    this.#settings = settings;
    this.#fs = fs;
    this.#logger = logger;
    this.config = settings.follow(settings.fill(defaultNamesrvConfig()));
  }

  /** Returns the path that a setting names, or undefined if it names none. */
  path(key: 'kvConfigPath' | 'configStorePath'): string | undefined {
    return this.#settings.text(key);
  }

  /**
   * Sets the values that are known only after the start, such as the port. They are shown in place of those in the
   * settings.
   */
  show(values: Readonly<Record<string, string>>): void {
    this.#shown = values;
  }

  /**
   * Returns the settings of a name server and of its listening side, and all that were given, as `key=value` lines in
   * alphabetical order.
   */
  list(parts: readonly string[] = OWN_PARTS): string {
    const tables = NAMESRV_TABLES.filter((table) => parts.includes(table.part));
    const own = new Set<string>(tables.flatMap((table) => table.settings.map(({ key }) => key)));
    const entries = this.#settings.entries().filter(([key]) => own.has(key) || this.#settings.isGiven(key));
    const all = { ...Object.fromEntries(entries), ...this.#shown };
    if ('gantrySignatureRequired' in all || parts.includes('signatures')) {
      all['gantrySignatureRequired'] = String(requiresSignatures(this.#settings));
    }
    return Object.entries(all)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => `${key}=${value}\n`)
      .join('');
  }

  /** Does the same as `change`, and returns only a refusal. */
  update(properties: string): UpdateRefused | undefined {
    const { code, remark = '' } = this.change(properties);
    return code === ResponseCode.SUCCESS ? undefined : { code, remark };
  }

  /**
   * Changes settings, given as properties text, and their lines in the configuration file. If one is refused, none is
   * changed. Unlike RocketMQ, we don't ignore unknown keys and unreadable values, and don't overwrite the file with all
   * settings. With `explains`, the remark also says if a change won't last. RocketMQ's answer has no such remark.
   */
  change(properties: string, explains = false): UpdateAnswer {
    const entries = attempt(() => parseProperties(properties, 'the request'));
    if (entries === undefined) return { code: ResponseCode.SYSTEM_ERROR, remark: 'string2Properties error' };
    const fixed = [...ALWAYS_FIXED, ...this.config.configBlackList.split(';')];
    if (entries.some(({ key }) => fixed.includes(key))) {
      return { code: ResponseCode.NO_PERMISSION, remark: 'Can not update config in black list.' };
    }
    try {
      const { changes, remark: ofPlan = [] } = this.#settings.plan(entries, 'a command');
      const later = changes.filter(({ effect }) => effect === 'nextStart').map(({ key }) => key);
      if (later.length > 0 && this.#settings.file === undefined) {
        const why = `only a start reads ${later.join(', ')}, and there is no configuration file to save the change in`;
        return { code: ResponseCode.NO_PERMISSION, remark: why };
      }
      if (changes.length > 0) this.#save(changes);
      this.#settings.apply(changes);
      const keys = changes.filter(({ effect }) => explains && effect !== 'none').map(({ key }) => key);
      const remark = [ofPlan, remarkOnPassing(keys, 'server', this.#settings.file)].flat().join('; ');
      if (remark === '') return { code: ResponseCode.SUCCESS };
      this.#logger.warn(`settings: ${remark}`);
      return { code: ResponseCode.SUCCESS, remark };
    } catch (error) {
      const code = error instanceof GantryError ? error.responseCode : undefined;
      return { code: code ?? ResponseCode.SYSTEM_ERROR, remark: errorText(error) };
    }
  }

  #save(changes: readonly Change[]): void {
    const path = this.#settings.file?.path ?? this.path('configStorePath');
    if (path === undefined) {
      this.#logger.warn('settings were changed until the next start only: there is no configuration file');
      return;
    }
    const { text, encoding } = decodeProperties(readWhole(this.#fs, path) ?? new Uint8Array());
    const edited = changes.reduce((before, change) => editProperties(before, change.key, change.text), text);
    const save = this.#settings.file?.isMounted ? overwriteDurably : saveDurably;
    save(this.#fs, path.includes('/') ? path : `./${path}`, Buffer.from(edited, encoding));
  }
}
