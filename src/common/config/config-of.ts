// Derives the objects from which the code reads its settings, such as MessageStoreConfig, from the tables. `ConfigOf`
// gives the type and `defaultsOf` the values. Both choose rows by the same rule: a row becomes a field of the object
// `Name` if Gantry obeys it and its `config` is `Name`. A row without `config` belongs to `Home`, the object that its
// table is named after.

import type { ConfigName, Row, Rows, SettingTable } from './setting.ts';

/**
 * The fields of the object `Name` that come from one table. For example, the rows
 *
 *     haListenPort: { type: 'int', default: 10_912, … },
 *     haMasterAddress: { type: 'text', default: null, … },
 *     duplicationEnable: { type: 'bool', default: false, unneeded: '…', … },
 *
 * give `{ haListenPort: number; haMasterAddress: string | null }`.
 */
export type ConfigOf<Table extends SettingTable, Name extends ConfigName, Home extends ConfigName = Name> = FieldsOf<
  Joined<Table['groups']>,
  Name,
  Home
>;

/** Does the same for one group of rows. A key that is mapped to `never` is left out. */
export type FieldsOf<Group, Name extends ConfigName, Home extends ConfigName = Name> = {
  -readonly [Key in keyof Group as OwnerOf<Group[Key], Home> extends Name ? Key : never]: ValueOf<Group[Key]>;
};

/** Joins the groups `[A, B, C]` to `A & B & C`, which has the rows of all. */
type Joined<Groups> = Groups extends readonly [infer First extends Rows, ...infer Rest]
  ? First & Joined<Rest>
  : unknown;

type OwnerOf<R, Home> = R extends { missing: string } | { unneeded: true | string }
  ? 'none'
  : R extends { config: infer Name }
    ? Name
    : Home;

/** A field can be null only if that is its default. */
type ValueOf<R> = R extends Row ? TypeOf<R['type']> | (R['default'] & null) : never;

type TypeOf<Type> = Type extends readonly (infer Spelling)[]
  ? Spelling
  : Type extends 'bool'
    ? boolean
    : Type extends 'text'
      ? string
      : number;

/** Returns a new object with the defaults of the fields that `ConfigOf` names. */
export function defaultsOf<Table extends SettingTable, Name extends ConfigName, Home extends ConfigName = Name>(
  table: Table,
  name: Name,
  home?: Home,
): ConfigOf<Table, Name, Home> {
  const own = table.settings.filter(({ state, config = home ?? name }) => state === 'honoured' && config === name);
  return Object.fromEntries(own.map((setting) => [setting.key, setting.default])) as ConfigOf<Table, Name, Home>;
}
