// Lists every setting that has an effect.

import {
  BROKER_TABLES,
  CONTAINER_TABLES,
  NAMESRV_TABLES,
  PROXY_TABLES,
  type Setting,
  type SettingTable,
} from '../../src/common/config/index.ts';
import { page, plain, table } from './markdown.ts';

const FILES: ReadonlyArray<[string, readonly SettingTable[]]> = [
  ['a broker', BROKER_TABLES],
  ['a name server or controller', NAMESRV_TABLES],
  ['a proxy', PROXY_TABLES],
  ['a container', CONTAINER_TABLES],
];

const shown = (value: Setting['default']): string => (value === null || value === '' ? 'none' : `\`${value}\``);

function rowOf({ key, text, type, min, max, unit, rocketmq, live, fixed, guard, default: initial }: Setting): string[] {
  // One value of gantryDamagedRecord would read as a word of the sentence.
  const parts = [plain(text.replace(' cut ', ' `cut` '))];
  if (typeof type !== 'string') {
    parts.push(
      `One of ${type
        .filter((name) => guard?.passes(name) ?? true)
        .map(shown)
        .join(', ')}.`,
    );
  } else if (max !== undefined) {
    parts.push(min === undefined ? `At most ${max}.` : `From ${min} to ${max}.`);
  } else if (min !== undefined && min > 1) {
    parts.push(`At least ${min}.`);
  }
  if (rocketmq !== undefined) parts.push(`RocketMQ's default: ${shown(rocketmq)}.`);
  const change = fixed ? 'fixed' : live ? 'live' : 'restart';
  return [
    `\`${key}\``,
    `${shown(initial)}${unit === undefined || initial === null ? '' : ` ${unit}`}`,
    change,
    parts.join(' '),
  ];
}

export function settingsPage(): string {
  const sections = [...new Set(FILES.flatMap(([, tables]) => tables))].flatMap((one) => {
    const rows = one.settings.filter(({ state }) => state === 'honoured').map(rowOf);
    const files = FILES.filter(([, tables]) => tables.includes(one)).map(([file]) => file);
    if (rows.length === 0) return [];
    const heading = `## ${one.part[0]!.toUpperCase()}${one.part.slice(1)}`;
    return [
      heading,
      `In the file of ${files.join(', or of ')}.`,
      table(['setting', 'default', 'change', 'meaning'], rows),
    ];
  });
  return page(
    'Settings',
    "These are all settings that have an effect. Their names are RocketMQ's, and Gantry's own begin with `gantry`. [Compatibility](compatibility.md#settings-that-cannot-apply) lists those of RocketMQ that cannot apply. `gantry config explain KEY` shows a setting with its value in force.",
    'A change of a `live` setting by `gantry config set` takes effect at once, and one of a `restart` setting at the next start. Stored files depend on a `fixed` setting, so no request can change it.',
    ...sections,
  );
}
