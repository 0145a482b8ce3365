// What a table of settings is made of. The tables list every key of RocketMQ 5.5.0 and Gantry's own, each in one row.
// Everything else comes from that row:
//
//   - parsing, checks and `gantry config explain` read it as a `Setting`;
//   - `ConfigOf` makes it a field of a type such as MessageStoreConfig, and `defaultsOf` gives that field its default;
//   - scripts/make-conf.ts writes it into conf/ or, if it has `missing`, into docs/reference/compatibility.md.
//
// To add a setting, add a row. To make a missing one work, remove `missing` from its row. Then read the new field in
// the code, and run scripts/make-conf.ts.
//
// Gantry treats every setting whose value is free text as secret, unless the setting is explicitly declared public in
// the code. The values of secret settings are left out of answers to clients, of `gantry config` and of `gantry doctor
// --report`. All passwords are secret, and so are `socksProxyConfig` and `metricsGrpcExporterHeader`. A report also
// hides the text of any setting that Gantry doesn't know.

/** A typed value. `null` means that the setting has no value, or one that is worked out at the start. */
export type SettingValue = string | number | boolean | null;

/** A list is an enumeration: these spellings are allowed, and no others. */
export type SettingType = 'bool' | 'int' | 'long' | 'double' | 'text' | readonly string[];

/** The objects from which the code reads settings as plain fields, such as MessageStoreConfig for `store`. */
export type ConfigName = 'store' | 'broker' | 'metrics' | 'namesrv' | 'proxy';

/** A setting as it is written in a table. Gantry obeys it, unless the row has `missing` or `unneeded`. */
export interface Row {
  readonly type: SettingType;
  readonly default: SettingValue;
  /** RocketMQ's default, where ours differs. */
  readonly rocketmq?: SettingValue;
  /** The unit of a number, such as ms, s, h, bytes or %. */
  readonly unit?: string;
  readonly min?: number;
  readonly max?: number;
  /** As in RocketMQ, a value outside these bounds is accepted and counts as the nearest one. That causes a warning. */
  readonly clamped?: readonly [least: number | null, most: number | null];
  /**
   * Whether a change by a request takes effect immediately. If so, the code must read the setting at each use, or
   * subscribe with `Settings.onChange`. Changes to other settings are saved for the next start.
   */
  readonly live?: boolean;
  /** Marks a setting that stored files depend on. A request can't change it. */
  readonly fixed?: true;
  /** Whether the option `-m` prints the setting. That option lists only the most important ones. */
  readonly important?: boolean;
  /** Declares that a setting of free text holds no secret. Any other is listed only while it has its default. */
  readonly public?: true;
  /** Whether the value holds a password that decides who gets access. A request can't change such a setting. */
  readonly secret?: boolean;
  /**
   * The object that gets the setting as a field, if it is not the one that the table is named after. With `none`, the
   * code asks `Settings` for the value by its key.
   */
  readonly config?: ConfigName | 'none';
  /**
   * Marks a setting that only RocketMQ needs, such as the size of a thread pool. If `text` does not make clear why it
   * can't apply to Gantry, this field gives the reason.
   */
  readonly unneeded?: true | string;
  /** Tells an operator what the setting does, what its default means, and when to change it. */
  readonly text: string;
  /** Marks a setting that Gantry doesn't support yet, and says what happens instead. */
  readonly missing?: string;
  /**
   * A check for settings that affect write access, connections, durability or where data is stored. A value that fails
   * the guard prevents the start, because ignoring it would mislead the operator.
   */
  readonly guard?: Guard;
}

/** Rows by their keys. Write them with `as const`, so that the compiler knows the type of each setting. */
export type Rows = Readonly<Record<string, Row>>;

/** Giving a value to a setting that is `missing` or `unneeded` causes a warning. */
export type SettingState = 'honoured' | 'missing' | 'unneeded';

/** A row together with its key. */
export interface Setting extends Row {
  readonly key: string;
  readonly state: SettingState;
  /** Whether a given value is kept out of answers, listings and reports. */
  readonly isHidden: boolean;
}

export interface Guard {
  readonly passes: (value: SettingValue) => boolean;
  /** Completes the sentence "KEY=VALUE is not supported: ...". */
  readonly why: string;
  /** What the operator can do. */
  readonly instead: string;
}

/** The keys of one of RocketMQ's configuration classes. */
export interface SettingTable<Groups extends readonly Rows[] = readonly Rows[]> {
  /** The heading of the table in conf/. */
  readonly part: string;
  /** The rows as they were written, from which `ConfigOf` takes their types. */
  readonly groups: Groups;
  readonly settings: readonly Setting[];
}

export function table<Groups extends readonly Rows[]>(part: string, ...groups: Groups): SettingTable<Groups> {
  const settings = groups
    .flatMap((rows) => Object.entries(rows))
    .map(([key, row]) => ({ key, state: stateOf(row), isHidden: row.type === 'text' && row.public !== true, ...row }));
  return { part, groups, settings };
}

function stateOf(row: Row): SettingState {
  if (row.missing !== undefined) return 'missing';
  return row.unneeded ? 'unneeded' : 'honoured';
}

const REMOVE = 'remove this setting, or keep RocketMQ for this broker';

/** Makes a guard. In a row, write `as Guard` after the call: `isolatedDeclarations` infers no type from a call. */
export function must(passes: Guard['passes'], why: string, instead: string = REMOVE): Guard {
  return { passes, why, instead };
}

/** Makes a guard that lets only `false`, or no value, pass. */
export function mustBeOff(why: string): Guard {
  return must((value) => value !== true, why);
}

/** Makes a guard that lets only an empty value pass. */
export function mustBeEmpty(why: string, instead?: string): Guard {
  return must((value) => value === null || value === '', why, instead);
}
