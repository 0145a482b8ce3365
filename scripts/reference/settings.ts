// Lists every setting that has an effect.

import {
  BROKER_TABLES,
  CONTAINER_TABLES,
  NAMESRV_TABLES,
  PROXY_TABLES,
  type Setting,
  type SettingTable,
} from '../../src/common/config/index.ts';
import { page, plain } from './markdown.ts';

const FILES: ReadonlyArray<[string, readonly SettingTable[]]> = [
  ['a broker', BROKER_TABLES],
  ['a name server or controller', NAMESRV_TABLES],
  ['a proxy', PROXY_TABLES],
  ['a container', CONTAINER_TABLES],
];

const shown = (value: Setting['default']): string => (value === null || value === '' ? 'none' : `\`${value}\``);

function whenChanged({ fixed, live }: Setting): string {
  if (fixed) return 'fixed';
  return live ? 'live' : 'needs a restart';
}

/** A heading and two paragraphs. In a table, the long names would push the meaning out of the window. */
function entryOf(setting: Setting): string[] {
  const { key, text, type, min, max, unit, rocketmq, guard, default: initial } = setting;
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
  const withUnit = `${shown(initial)}${unit === undefined || initial === null ? '' : ` ${unit}`}`;
  return [`### ${key}`, parts.join(' '), `Default: ${withUnit} · ${whenChanged(setting)}`];
}

export function settingsPage(): string {
  const sections = [...new Set(FILES.flatMap(([, tables]) => tables))].flatMap((one) => {
    const entries = one.settings.filter(({ state }) => state === 'honoured').flatMap(entryOf);
    const files = FILES.filter(([, tables]) => tables.includes(one)).map(([file]) => file);
    if (entries.length === 0) return [];
    const heading = `## ${one.part[0]!.toUpperCase()}${one.part.slice(1)}`;
    return [heading, `These settings go into the configuration file of ${files.join(', or of ')}.`, ...entries];
  });
  return page(
    'Settings',
    "These are all the settings that have an effect. Their names are RocketMQ's, and Gantry's own begin with `gantry`. [Compatibility](compatibility.md#settings-that-cannot-apply) lists those of RocketMQ that cannot apply. `gantry config explain KEY` shows a setting with its value in force.",
    'The line below each description gives the default, and says what [`gantry config set`](commands.md#changing-a-running-server) can do. If a setting is **live**, a change takes effect at once. If it **needs a restart**, a change takes effect at the next start. If it is **fixed**, stored files depend on the setting, so no request can change it.',
    ...sections,
  );
}
