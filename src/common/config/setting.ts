// What a configuration table is made of. One table per role lists every key that RocketMQ 5.5.0 knows there, with type, default,
// unit and a sentence, and says what this broker does with it. Parsing, checks, help and conf/*.conf all come from the tables.

/** A typed value. `null` means that the setting has no value, or one that is worked out at the start. */
export type SettingValue = string | number | boolean | null;

/** A list is an enumeration: these spellings and no others. */
export type SettingType = 'bool' | 'int' | 'long' | 'double' | 'text' | readonly string[];

/**
 * `honoured`: read and obeyed. `later`: not supported yet. `moot`: not needed in Gantry, such as thread pools. Changing
 * one of the last two kinds gives a warning.
 */
export type SettingState = 'honoured' | 'later' | 'moot';

/** One key of a configuration file. */
export interface Setting {
  readonly key: string;
  readonly type: SettingType;
  /** Our default. */
  readonly default: SettingValue;
  /** RocketMQ's default, where ours differs. */
  readonly rocketmq?: SettingValue;
  /** Unit of a number: ms, s, h, bytes, %, pages, ... Empty for a plain count or a text. */
  readonly unit: string;
  /** What it does, in sentences that an operator understands alone: the effect, what the default means, when to change it. */
  readonly text: string;
  readonly state: SettingState;
  /** Least and greatest value of a number. */
  readonly min?: number;
  readonly max?: number;
  /**
   * Set for settings that control write access, connections, durability or data location. A value that fails the guard
   * prevents startup, because ignoring it would mislead the operator.
   */
  readonly guard?: Guard;
  /** May be changed while the broker runs. */
  readonly live?: boolean;
  /** Of the few that `-m` prints. */
  readonly important?: boolean;
  /** Holds a password, so it is never listed. */
  readonly secret?: boolean;
}

export interface Guard {
  readonly passes: (value: SettingValue) => boolean;
  /** Completes "KEY=VALUE is not supported: ...". */
  readonly why: string;
  /** What the operator can do. */
  readonly instead: string;
}

/** The keys of one RocketMQ configuration class. */
export interface SettingTable {
  /** Name of the part, for headings. */
  readonly part: string;
  readonly settings: readonly Setting[];
}

type Extra = Partial<Pick<Setting, 'rocketmq' | 'min' | 'max' | 'guard' | 'live' | 'important' | 'secret'>>;
type Row = (
  key: string,
  type: SettingType,
  defaultValue: SettingValue,
  unit: string,
  text: string,
  extra?: Extra,
) => Setting;

function row(state: SettingState): Row {
  return (key, type, defaultValue, unit, text, extra) => ({
    key,
    type,
    default: defaultValue,
    unit,
    text,
    state,
    ...extra,
  });
}

/** A setting that is read and obeyed. */
export const honoured: Row = row('honoured');
/** A RocketMQ setting that is not implemented yet. */
export const later: Row = row('later');
/** A RocketMQ setting that Gantry doesn't need. */
export const moot: Row = row('moot');

const REMOVE = 'remove this setting, or keep RocketMQ for this broker';

/** A guard. `why` completes "KEY=VALUE is not supported: ...", `instead` says what the operator can do. */
export function must(passes: Guard['passes'], why: string, instead: string = REMOVE): Extra {
  return { guard: { passes, why, instead } };
}

/** A guard that lets only `false` (or no value) pass. */
export function mustBeOff(why: string, instead?: string): Extra {
  return must((value) => value !== true, why, instead);
}

/** A guard that lets only an empty value pass. */
export function mustBeEmpty(why: string, instead?: string): Extra {
  return must((value) => value === null || value === '', why, instead);
}
