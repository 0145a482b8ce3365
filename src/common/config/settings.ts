// Holds the settings of one server. A file overrides the defaults, and the command line or the environment overrides
// the file. All values are checked here, before anything is opened.

import { GantryError } from '../index.ts';
import { shownValue } from './bucket-settings.ts';
import { type Change, type ChangePlan, dangerOf, remarkOn } from './change.ts';
import { NAMES_A_PATH } from './concern.ts';
import { FileNotes, OUTDATED } from './file-notes.ts';
import { isJsonSettings, parseJsonSettings } from './json-settings.ts';
import { meantSetting, nearMiss } from './near-miss.ts';
import { type PropertyEntry, parseProperties } from './properties.ts';
import type { Setting, SettingState, SettingTable, SettingValue } from './setting.ts';
import { allowedValues, clampWarning, parseValue } from './value.ts';

/** A configuration file: the path as the user wrote it, and its text. */
export interface SettingsFile {
  readonly path: string;
  readonly text: string;
  /** The default is `utf8`. A file in an unknown encoding is read as `latin1`. */
  readonly encoding?: 'utf8' | 'latin1';
  /** Whether several brokers read this file. None of them may then save its changes in it. */
  readonly isShared?: boolean;
  /** Whether the next container gets a new file, without the changes that were saved in this one. */
  readonly isTemporary?: boolean;
  /** Whether the file is mounted by itself. It can't be renamed then, so changes are written in place. */
  readonly isMounted?: boolean;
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
  /** Whether unknown keys are refused. Otherwise they cause a warning, except for a `nearMiss`. */
  readonly strict?: boolean;
  /** Makes the checks that need more than one setting, at the start and for each change. It throws to refuse. */
  readonly check?: (settings: Settings) => void;
}

interface Given {
  readonly value: SettingValue;
  /** Where the value was given, such as "broker.conf line 7" or "--port". */
  readonly from: string;
  readonly isUnset?: boolean;
}

/** What a running server knows about a change, beyond its settings. */
interface ChangeRules {
  /** Whether a change of a setting whose row lacks `live` takes effect immediately anyway. */
  readonly isLive?: (key: string, value: SettingValue) => boolean;
  /** Whether the server makes the change again at its next start, over what an option says. */
  readonly isKept?: (change: Change) => boolean;
  /** The keys that a program has put into its config objects itself. They count as written without being given. */
  readonly passed?: readonly string[];
  /** Whether the sender means each entry of a request that has several. */
  readonly meansEach?: boolean;
}

/** How a start would treat one line of a file. */
export interface Verdict {
  readonly key: string;
  readonly line: number;
  /**
   * `works` means that Gantry obeys the setting, or that the line only repeats RocketMQ's default. Gantry ignores a
   * line that is `missing`, `unneeded` or `unknown`. RocketMQ ignores unknown keys too. A `refused` line stops the
   * start.
   */
  readonly verdict: 'works' | 'missing' | 'unneeded' | 'unknown' | 'refused';
  readonly reason?: string;
}

/** The checked settings of one server. */
export class Settings {
  /** Warnings for the operator, one line each. */
  readonly warnings: string[] = [];
  readonly file: SettingsFile | undefined;
  readonly #known: Map<string, Setting>;
  readonly #tables: readonly SettingTable[];
  readonly #check: SettingsInput['check'];
  readonly #overrides: readonly Override[];
  /** The values that are in force. */
  readonly #given = new Map<string, Given>();
  /** The values that requests have saved for the next start. */
  readonly #saved = new Map<string, Given>();
  readonly #unset = new Set<string>();
  readonly #followers: object[] = [];
  readonly #listeners: Array<{ keys: readonly string[]; listener: () => void }> = [];

  /**
   * Reads and checks all settings.
   * @throws GantryError CONFIG_FILE for a text that is no properties file, CONFIG_VALUE for a value that is not allowed
   * (the text names key, value, place and what is allowed), CONFIG_UNSUPPORTED for one that a guard refuses.
   */
  constructor(input: SettingsInput) {
    this.#tables = input.tables;
    this.#known = knownSettings(input.tables);
    this.file = input.file;
    this.#check = input.check;
    this.#overrides = input.overrides ?? [];
    if (input.file !== undefined) this.#readFile(input.file, input.strict ?? false);
    for (const { key, value, from } of this.#overrides) this.#set(key, value, from);
    this.#guard();
    this.#check?.(this);
    this.warnings.push(...this.#clampWarnings([...this.#given]));
  }

  /**
   * Judges each setting of a file by itself, as a start does, but goes on after a refusal.
   * @throws GantryError CONFIG_FILE for a text that is no properties file.
   */
  static judge(tables: readonly SettingTable[], file: SettingsFile): Verdict[] {
    const settings = new Settings({ tables });
    return lastEntries(file, new FileNotes()).map((entry): Verdict => {
      const { key, line } = entry;
      if (!settings.knows(key)) {
        const reason = nearMiss(entry, `${file.path} line ${line}`, tables);
        return reason === undefined ? { key, line, verdict: 'unknown' } : { key, line, verdict: 'refused', reason };
      }
      try {
        settings.#given.clear();
        const state = settings.#readEntry(file, entry, new FileNotes());
        settings.#guard();
        if (state === 'honoured') return { key, line, verdict: 'works' };
        const { missing, text, unneeded } = settings.setting(key);
        return { key, line, verdict: state, reason: missing ?? (typeof unneeded === 'string' ? unneeded : text) };
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        return { key, line, verdict: 'refused', reason: error.message };
      }
    });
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

  /** Whether the last change of the key was an unset. That also overrules a value that a program has passed. */
  isUnset(key: string): boolean {
    return this.#unset.has(key);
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
    return { ...defaults, ...this.givenOf(defaults) };
  }

  /** Returns the given values of those settings that are fields of `config`. */
  givenOf<T extends object>(config: T): Partial<T> {
    const result: Partial<T> = {};
    for (const key of Object.keys(config) as Array<keyof T & string>) {
      const given = this.#given.get(key);
      if (given !== undefined) result[key] = given.value as T[keyof T & string];
    }
    return result;
  }

  /**
   * Returns every key with its value, in the order of the tables. Secrets that are set, and keys without a value, are
   * left out.
   */
  entries(which: 'all' | 'important' = 'all'): Array<[key: string, value: string]> {
    const result: Array<[string, string]> = [];
    const seen = new Set<string>();
    for (const table of this.#tables) {
      for (const { key, important, isHidden, default: initial } of table.settings) {
        if (seen.has(key) || (which === 'important' && important !== true)) continue;
        seen.add(key);
        const value = this.value(key);
        if (value !== null && (!isHidden || value === initial)) result.push([key, String(shownValue(key, value))]);
      }
    }
    return result;
  }

  /**
   * Makes `config` follow the settings. When a change takes effect immediately, the new value is written to the field
   * of `config` that is named after the setting.
   */
  follow<T extends object>(config: T): T {
    this.#followers.push(config);
    return config;
  }

  /**
   * Calls `listener` once after each request that has changed one of the keys. It is for parts that derive something
   * from a setting. All other parts read their config object at each use.
   */
  onChange(keys: readonly string[], listener: () => void): void {
    this.#listeners.push({ keys, listener });
  }

  /** Returns the values that requests have saved for the next start, by their keys. */
  saved(): Record<string, SettingValue> {
    return Object.fromEntries(Array.from(this.#saved, ([key, { value }]) => [key, value]));
  }

  /**
   * Checks the changes that a request asks for, without applying them. The start-up checks run twice: on the settings
   * that the running server would have, and on those of its next start. A change takes effect immediately if its row
   * has `live`, or if `isLive` returns true for it. An entry without a value unsets its key.
   *
   * Among several entries, one whose value is in force changes nothing. A dashboard sends its whole form back, and a
   * default that became written in this way could delete unread messages.
   * @throws GantryError CONFIG_VALUE (response code 1) for an unknown key or a value that is not allowed,
   * CONFIG_UNSUPPORTED (response code 16, NO_PERMISSION) for a change that is dangerous.
   */
  plan(
    entries: Iterable<{ readonly key: string; readonly value: string | undefined }>,
    from: string,
    { isKept = () => false, isLive = () => false, meansEach = false, passed = [] }: ChangeRules = {},
  ): ChangePlan {
    const texts = new Map(Array.from(entries, ({ key, value }) => [key, value]));
    const asked = [...texts].flatMap(([key, text]) => this.#planOne(key, text, from, isLive, passed) ?? []);
    const repeats = texts.size > 1 && !meansEach ? asked.filter((change) => this.#isRepeat(change)) : [];
    const changes = asked.filter((change) => !repeats.includes(change));
    const changed = (list: readonly Change[]): Array<[string, Given]> => list.map((change) => [change.key, change]);
    this.#tryWith(changed(changes.filter(({ effect }) => effect === 'now')));
    const { warnings } = this.#tryWith([...this.#saved, ...changed(changes)]);
    const ofProgram = changes
      .filter(({ isUnset, key }) => isUnset && passed.includes(key))
      .map(({ key }) => ({ key, from: 'the program' }));
    const overridden = [...this.#overrides, ...ofProgram]
      .filter(({ key }) => changes.some((change) => change.key === key && !isKept(change)))
      .map(({ key, from }) => `${key} (${from})`);
    const fresh = warnings.filter((warning) => !this.warnings.includes(warning));
    const stillSaved = repeats
      .filter(({ key }) => this.#saved.has(key))
      .map(({ key }) => `${key} keeps the other value that is saved for the next start, unless it is set by itself`);
    const notes = [...this.#clampWarnings(changed(changes)), ...fresh, ...stillSaved];
    return { changes, remark: remarkOn(changes, overridden, notes) };
  }

  /** Carries out changes from `plan`. The caller writes them into the file (`editProperties`). */
  apply(changes: readonly Change[]): void {
    const inForce = new Set<string>();
    for (const change of changes) {
      const { key, value, effect } = change;
      if (effect === 'nextStart') {
        this.#saved.set(key, change);
        continue;
      }
      this.#saved.delete(key);
      if (change.keepsValue) continue;
      this.#put(key, change);
      inForce.add(key);
      for (const config of this.#followers) if (Object.hasOwn(config, key)) Object.assign(config, { [key]: value });
    }
    for (const { keys, listener } of this.#listeners) if (keys.some((key) => inForce.has(key))) listener();
  }

  #put(key: string, given: Given): void {
    if (given.isUnset) {
      this.#given.delete(key);
      this.#unset.add(key);
    } else {
      this.#given.set(key, given);
      this.#unset.delete(key);
    }
  }

  #planOne(
    key: string,
    text: string | undefined,
    from: string,
    isLive: (key: string, value: SettingValue) => boolean,
    passed: readonly string[],
  ): Change | undefined {
    const setting = this.#known.get(key);
    if (setting === undefined) {
      throw new GantryError('CONFIG_VALUE', `${key} is not a setting${this.#hint(key)}`, { responseCode: 1 });
    }
    const isUnset = text === undefined;
    const keepsValue = isUnset && !this.isGiven(key) && (!passed.includes(key) || this.isUnset(key));
    const value = isUnset ? setting.default : parseValue(setting, text);
    if (value === undefined) {
      throw new GantryError('CONFIG_VALUE', `${key}=${text} is not allowed: use ${allowedValues(setting)}`, {
        responseCode: 1,
      });
    }
    // A request that repeats the current value of a protected setting is accepted.
    const isSame = this.#isShownValue(key, value) || keepsValue;
    const danger = setting.live === true ? undefined : dangerOf(setting, this.#tables);
    if (danger !== undefined && isSame && !isUnset) return undefined;
    if (danger !== undefined) {
      const message = `${key} cannot be changed by a request, because ${danger}: change it in the configuration file and restart`;
      throw new GantryError('CONFIG_UNSUPPORTED', message, { responseCode: 16 });
    }
    const change = { key, text: text ?? '', value, from, ...(isUnset && { isUnset, keepsValue }) };
    if (setting.state !== 'honoured') return { ...change, effect: 'none' };
    return { ...change, effect: setting.live === true || isSame || isLive(key, value) ? 'now' : 'nextStart' };
  }

  #isRepeat({ isUnset, key, value }: Change): boolean {
    return isUnset !== true && this.#isShownValue(key, value);
  }

  /**
   * Tells whether a value is the one in force. For a secret it is not, because otherwise the answer would confirm a
   * guess. The exception is a secret's default, which `entries` lists anyway.
   */
  #isShownValue(key: string, value: SettingValue): boolean {
    const setting = this.setting(key);
    const isListed = !setting.isHidden || (value !== null && value === setting.default);
    return isListed && value === this.#running(key);
  }

  /**
   * Returns the value in force. The config objects passed to `follow` are checked first, because a start or a change of
   * role may have put a value of its own there.
   */
  #running(key: string): unknown {
    const config = this.#followers.find((follower) => Object.hasOwn(follower, key));
    return config === undefined ? this.value(key) : Reflect.get(config, key);
  }

  /** Returns a copy of these settings with `values` added. It throws if the copy fails the checks. */
  #tryWith(values: ReadonlyArray<readonly [string, Given]>): Settings {
    const copy = new Settings({ tables: this.#tables });
    for (const [key, given] of [...this.#given, ...values]) copy.#put(key, given);
    try {
      copy.#guard();
      this.#check?.(copy);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      throw new GantryError(error.code, error.message, { responseCode: error.code === 'CONFIG_VALUE' ? 1 : 16 });
    }
    return copy;
  }

  #readFile(file: SettingsFile, strict: boolean): void {
    const notes = new FileNotes();
    const nearMisses: string[] = [];
    let firstUnknown: string | undefined;
    for (const entry of lastEntries(file, notes)) {
      const { key, line } = entry;
      if (this.#known.has(key)) {
        const state = this.#readEntry(file, entry, notes);
        if (state !== 'honoured') notes.add(state, `${key} (line ${line})`);
        continue;
      }
      firstUnknown ??= key;
      const miss = nearMiss(entry, `${file.path} line ${line}`, this.#tables);
      if (miss !== undefined) nearMisses.push(miss);
      if (OUTDATED.has(key)) notes.add('outdated', `${key} (line ${line})`);
      else notes.add('unknown', `${key} (line ${line}${this.#hint(key)})`);
    }
    if (strict && firstUnknown !== undefined) {
      const names = [notes.list('unknown'), notes.list('outdated')].filter((names) => names !== undefined);
      throw new GantryError('CONFIG_VALUE', `${file.path}: unknown settings: ${names.join(', ')}`);
    }
    if (nearMisses.length > 0) throw new GantryError('CONFIG_VALUE', nearMisses.join('; '));
    this.warnings.push(...notes.warnings(file.path));
  }

  /**
   * Reads one line of a file, and returns its state, which says whether Gantry obeys it. A setting that Gantry ignores
   * counts as `honoured` if its value is RocketMQ's default, so that it causes no warning.
   */
  #readEntry(file: SettingsFile, { key, value, line, start, end }: PropertyEntry, notes: FileNotes): SettingState {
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
      return 'honoured';
    }
    if (isText && /^(["']).*\1\s*$/.test(value)) notes.add('quotes', `${key} (line ${line})`);
    if (file.encoding === 'latin1' && /[\x80-\xff]/.test(value)) notes.add('letters', `${key} (line ${line})`);
    // Backslashes are escapes: C:\data reads as C:data, and C:\temp contains a tab.
    if (isText && /(?<!\\)(\\\\)*\\[A-Za-tv-z0-9]/.test(file.text.slice(start, end))) {
      notes.add('backslash', `${key} (line ${line})`);
    }
    if (isText && setting.state === 'honoured' && NAMES_A_PATH.test(key)) {
      const { expandHome } = file;
      // The log's folders are a list with commas, and each of them may begin with ~.
      const path = expandHome ? text.trim().replace(/(?<=^|,\s*)~[^,]*/g, (one) => expandHome(one.trimEnd())) : text;
      if (/;\s*[/~]/.test(text)) notes.add('semicolon', `${key} (line ${line})`);
      if (path.trim() !== text.trim()) notes.add('home', `${key} (line ${line})`);
      text = path;
    }
    const typed = this.#set(key, text, `${file.path} line ${line}`);
    const isDefault = typed === (setting.rocketmq ?? setting.default) || (typed === '' && setting.default === null);
    return isDefault ? 'honoured' : setting.state;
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

  /**
   * Throws if any given value fails the `guard` of its row. The error explains the first such setting and gives advice
   * for it. The other failing settings are only named.
   */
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

  #clampWarnings(values: ReadonlyArray<readonly [string, Given]>): string[] {
    return values.flatMap(([key, { value }]) => clampWarning(this.setting(key), value) ?? []);
  }

  #hint(key: string): string {
    const meant = meantSetting(key, this.#tables);
    return meant === undefined ? '' : `; did you mean ${meant.key}?`;
  }
}

/** Parses a file, and returns the last entry for each key. */
function lastEntries(file: SettingsFile, notes: FileNotes): PropertyEntry[] {
  const last = new Map<string, PropertyEntry>();
  const parse = isJsonSettings(file.text, file.path) ? parseJsonSettings : parseProperties;
  for (const entry of parse(file.text, file.path)) {
    const earlier = last.get(entry.key);
    if (earlier !== undefined) notes.add('repeated', `${entry.key} (lines ${earlier.line} and ${entry.line})`);
    last.set(entry.key, entry);
  }
  return [...last.values()];
}

/**
 * Maps each key to its row. Where two tables have a key, an honoured row is preferred. Otherwise the earlier row wins.
 */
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
