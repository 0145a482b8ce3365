// Holds the settings of one server. A file overrides the defaults, and the command line or the environment overrides
// the file. All values are checked here, before anything is opened.

import { GantryError, nearestName } from '../index.ts';
import { FileNotes, OUTDATED } from './file-notes.ts';
import { isJsonSettings, parseJsonSettings } from './json-settings.ts';
import { type PropertyEntry, parseProperties } from './properties.ts';
import type { Setting, SettingTable, SettingValue } from './setting.ts';
import { allowedValues, parseValue } from './value.ts';

/** A configuration file: the path as the user wrote it, and its text. */
export interface SettingsFile {
  readonly path: string;
  readonly text: string;
  /** The default is `utf8`. A file in an unknown encoding is read as `latin1`. */
  readonly encoding?: 'utf8' | 'latin1';
  /** Replaces a ~ at the start of a path with the home folder. */
  readonly expandHome?: (path: string) => string;
}

/** A value from outside the file. `from` names its source in messages, such as "--port". */
export interface Override {
  readonly key: string;
  readonly value: string;
  readonly from: string;
}

export interface SettingsInput {
  readonly tables: readonly SettingTable[];
  readonly file?: SettingsFile | undefined;
  readonly overrides?: readonly Override[];
  /** Whether unknown keys are refused. Otherwise they cause a warning. */
  readonly strict?: boolean;
}

interface Given {
  readonly value: SettingValue;
  /** Says where the value was given, such as "broker.conf line 7" or "--port". */
  readonly from: string;
}

/** Matches the keys of all settings whose value is a file or a folder. */
const NAMES_A_PATH = /Path|Dir$/;

/** The checked settings of one server. */
export class Settings {
  /** Warnings for the operator, one line each. */
  readonly warnings: string[] = [];
  readonly file: SettingsFile | undefined;
  readonly #known: Map<string, Setting>;
  readonly #tables: readonly SettingTable[];
  readonly #given = new Map<string, Given>();

  /**
   * Reads and checks all settings.
   * @throws GantryError CONFIG_FILE for a text that is no properties file, CONFIG_VALUE for a value that is not allowed
   * (the text names key, value, place and what is allowed), CONFIG_UNSUPPORTED for one that a guard refuses.
   */
  constructor(input: SettingsInput) {
    this.#tables = input.tables;
    this.#known = knownSettings(input.tables);
    this.file = input.file;
    if (input.file !== undefined) this.#readFile(input.file, input.strict ?? false);
    for (const { key, value, from } of input.overrides ?? []) this.#set(key, value, from);
    this.#guard();
  }

  /** Returns the given value, or else the default. */
  value(key: string): SettingValue {
    const given = this.#given.get(key);
    return given === undefined ? this.setting(key).default : given.value;
  }

  /** Returns the value as a text, or undefined if there is none or it is empty. */
  text(key: string): string | undefined {
    const value = this.value(key);
    return value === null || value === '' ? undefined : String(value);
  }

  number(key: string): number {
    return Number(this.value(key) ?? 0);
  }

  isGiven(key: string): boolean {
    return this.#given.has(key);
  }

  /** Where the value comes from: "broker.conf line 7", "--port", or "default". */
  origin(key: string): string {
    return this.#given.get(key)?.from ?? 'default';
  }

  /** Whether a table has the key. */
  knows(key: string): boolean {
    return this.#known.has(key);
  }

  keys(): Iterable<string> {
    return this.#known.keys();
  }

  /** Returns the key's row. @throws RangeError for a key that no table has. */
  setting(key: string): Setting {
    const setting = this.#known.get(key);
    if (setting === undefined) throw new RangeError(`no table has the setting ${key}`);
    return setting;
  }

  /** Returns a copy of `defaults` in which each field whose setting was given has the given value. */
  fill<T extends object>(defaults: T): T {
    const result: T = { ...defaults };
    for (const key of Object.keys(defaults) as Array<keyof T & string>) {
      const given = this.#given.get(key);
      if (given !== undefined) result[key] = given.value as T[keyof T & string];
    }
    return result;
  }

  /** Returns every key with its value, in the order of the tables. Secrets and keys without a value are left out. */
  entries(which: 'all' | 'important' = 'all'): Array<[key: string, value: string]> {
    const result: Array<[string, string]> = [];
    const seen = new Set<string>();
    for (const table of this.#tables) {
      for (const { key, important, secret } of table.settings) {
        if (secret || seen.has(key) || (which === 'important' && important !== true)) continue;
        seen.add(key);
        const value = this.value(key);
        if (value !== null) result.push([key, String(value)]);
      }
    }
    return result;
  }

  /**
   * Validates and applies a change at runtime. The caller saves it (`editProperties`).
   * @throws GantryError CONFIG_VALUE (response code 1) for an unknown key or a value that is not allowed,
   * CONFIG_UNSUPPORTED (response code 16, NO_PERMISSION) for a setting that only a start reads or that is not honoured.
   */
  change(key: string, text: string, from: string): SettingValue {
    const setting = this.#known.get(key);
    if (setting === undefined) {
      throw new GantryError('CONFIG_VALUE', `${key} is not a setting${this.#hint(key)}`, { responseCode: 1 });
    }
    const value = parseValue(setting, text);
    if (value === undefined) {
      throw new GantryError('CONFIG_VALUE', `${key}=${text} is not allowed: use ${allowedValues(setting)}`, {
        responseCode: 1,
      });
    }
    if (setting.live !== true) {
      const why =
        setting.state === 'honoured' ? 'change it in the configuration file and restart' : 'it has no effect in Gantry';
      throw new GantryError('CONFIG_UNSUPPORTED', `${key} cannot be changed while the broker runs: ${why}`, {
        responseCode: 16,
      });
    }
    this.#given.set(key, { value, from });
    return value;
  }

  #readFile(file: SettingsFile, strict: boolean): void {
    const notes = new FileNotes();
    const last = new Map<string, PropertyEntry>();
    const parse = isJsonSettings(file.text, file.path) ? parseJsonSettings : parseProperties;
    for (const entry of parse(file.text, file.path)) {
      const earlier = last.get(entry.key);
      if (earlier !== undefined) notes.add('repeated', `${entry.key} (lines ${earlier.line} and ${entry.line})`);
      last.set(entry.key, entry);
    }
    let firstUnknown: string | undefined;
    for (const entry of last.values()) {
      const { key, line } = entry;
      if (this.#known.has(key)) {
        this.#readEntry(file, entry, notes);
        continue;
      }
      firstUnknown ??= key;
      if (OUTDATED.has(key)) notes.add('outdated', `${key} (line ${line})`);
      else notes.add('unknown', `${key} (line ${line}${this.#hint(key)})`);
    }
    if (strict && firstUnknown !== undefined) {
      const names = [notes.list('unknown'), notes.list('outdated')].filter((names) => names !== undefined);
      throw new GantryError('CONFIG_VALUE', `${file.path}: unknown settings: ${names.join(', ')}`);
    }
    this.warnings.push(...notes.warnings(file.path));
  }

  #readEntry(file: SettingsFile, { key, value, line, start, end }: PropertyEntry, notes: FileNotes): void {
    const setting = this.setting(key);
    const isText = setting.type === 'text';
    let text = value;
    const remark = /(^|\s)(#|\/\/)/.exec(value);
    if (remark !== null && isText) notes.add('partOfValue', `${key} (line ${line})`);
    else if (remark !== null) {
      notes.add('remark', `${key} (line ${line})`);
      text = value.slice(0, remark.index);
    }
    if (text.trim() === '' && !isText) {
      notes.add('empty', `${key} (line ${line})`);
      return;
    }
    if (isText && /^(["']).*\1\s*$/.test(value)) notes.add('quotes', `${key} (line ${line})`);
    if (file.encoding === 'latin1' && /[\x80-\xff]/.test(value)) notes.add('letters', `${key} (line ${line})`);
    // Backslashes are escapes: C:\data reads as C:data, and C:\temp contains a tab.
    if (isText && /(?<!\\)(\\\\)*\\[A-Za-tv-z0-9]/.test(file.text.slice(start, end))) {
      notes.add('backslash', `${key} (line ${line})`);
    }
    if (isText && setting.state === 'honoured' && NAMES_A_PATH.test(key)) {
      const path = file.expandHome?.(text.trim()) ?? text;
      if (path.trim() !== text.trim()) notes.add('home', `${key} (line ${line})`);
      text = path;
    }
    const typed = this.#set(key, text, `${file.path} line ${line}`);
    if (typed === (setting.rocketmq ?? setting.default) || setting.state === 'honoured') return;
    if (typed === '' && setting.default === null) return;
    notes.add(setting.state, `${key} (line ${line})`);
  }

  #set(key: string, text: string, from: string): SettingValue {
    const setting = this.setting(key);
    const value = parseValue(setting, text);
    if (value === undefined) {
      const place = from.startsWith('-') ? `${from} ${text}` : `${key}=${text} (${from})`;
      throw new GantryError('CONFIG_VALUE', `${place} is not allowed: use ${allowedValues(setting)}`);
    }
    this.#given.set(key, { value, from });
    return value;
  }

  /** Rejects settings that can't be ignored. The error gives reason and advice for the first, and names the others. */
  #guard(): void {
    const refused = [...this.#given].filter(([key, { value }]) => this.setting(key).guard?.passes(value) === false);
    const [first, ...others] = refused;
    if (first === undefined) return;
    const [key, { value, from }] = first;
    const { why, instead } = this.setting(key).guard!;
    const also = others.map(([other, given]) => `${other} (${given.from})`).join(', ');
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `${key}=${value} (${from}) is not supported: ${why}; ${instead}${also === '' ? '' : `; the same goes for ${also}`}`,
    );
  }

  #hint(key: string): string {
    const name = nearestName(key, this.#known.keys());
    return name === undefined ? '' : `; did you mean ${name}?`;
  }
}

/** Maps each key to its row. Where two tables have a key, an honoured row wins, then the earlier one. */
function knownSettings(tables: readonly SettingTable[]): Map<string, Setting> {
  const known = new Map<string, Setting>();
  for (const table of tables) {
    for (const setting of table.settings) {
      const earlier = known.get(setting.key);
      if (earlier === undefined || (earlier.state !== 'honoured' && setting.state === 'honoured')) {
        known.set(setting.key, setting);
      }
    }
  }
  return known;
}
