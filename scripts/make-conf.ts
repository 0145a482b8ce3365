// Writes what is derived from the tables of settings: the files in conf/, which explain every setting
// that works, and the list in docs/reference/compatibility.md of those that don't.
// It also writes the pages of scripts/reference. Run it after a change of what they list: npm run conf

import { readFileSync, writeFileSync } from 'node:fs';
import { readersOfSettings } from '../src/cli/cluster-init/cluster-plan.ts';
import {
  BROKER_TABLES,
  CONTAINER_TABLES,
  NAMESRV_TABLES,
  PROXY_TABLES,
  type Setting,
  type SettingTable,
} from '../src/common/config/index.ts';
import { renderReference } from './reference/index.ts';

const WIDTH = 110;

/** Units in words. A setting with any other unit names it in its own text. */
const UNITS: Readonly<Record<string, string>> = {
  ms: 'milliseconds',
  s: 'seconds',
  h: 'hours',
  '%': 'percent',
  bytes: 'bytes',
  'bytes a second': 'bytes',
  'bytes in 5 s': 'bytes',
  'pages of 4 KiB': 'pages of 4 KiB',
  'ms since 1970': 'milliseconds since 1970',
};

/** Returns the texts of the files by their paths in the repository. */
export function renderConfFiles(): Record<string, string> {
  return {
    'conf/broker.conf': render(BROKER_TABLES, [
      'Settings of a broker: gantry broker -c broker.conf, or gantry start -c broker.conf.',
      'This file lists every setting that has an effect, with its default. To change one, remove the # in front of its line. Comments need lines of their own.',
      "RocketMQ's own broker.conf works too. A start names the settings in it that have no effect yet. It stops if ignoring one would be unsafe, as with access control, TLS and replication.",
    ]),
    'conf/container.conf': render(CONTAINER_TABLES, [
      'Settings of a broker container: gantry container -c container.conf. Each of its brokers has a file like broker.conf.',
      'This file lists every setting that has an effect, with its default. To change one, remove the # in front of its line.',
    ]),
    'conf/namesrv.conf': render(NAMESRV_TABLES, [
      'Settings of a name server: gantry namesrv -c namesrv.conf.',
      "This file lists every setting that has an effect, with its default. To change one, remove the # in front of its line. Comments need lines of their own. RocketMQ's own namesrv.conf works too.",
    ]),
  };
}

function render(tables: readonly SettingTable[], head: string[]): string {
  const lines = ['# This file is made by scripts/make-conf.ts from src/common/config.', '#', ...head.flatMap(comment)];
  for (const { part, settings } of tables) {
    const honoured = settings.filter((setting) => setting.state === 'honoured');
    if (honoured.length === 0) continue;
    lines.push('', `## ${part}`);
    for (const setting of honoured) {
      lines.push('', ...comment(describe(setting)), `#${setting.key}=${setting.default ?? ''}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

function describe(setting: Setting): string {
  const { text, type, min, max, unit = '', rocketmq, live, guard } = setting;
  const parts = [text];
  if (typeof type !== 'string') {
    parts.push(`One of ${type.filter((name) => guard?.passes(name) ?? true).join(', ')}.`);
  } else if (max !== undefined) {
    parts.push(`From ${min} to ${max}.`);
  } else if (UNITS[unit] !== undefined) {
    parts.push(`In ${UNITS[unit]}${min !== undefined && min > 1 ? `, at least ${min}` : ''}.`);
  }
  if (rocketmq !== undefined) parts.push(`RocketMQ's default: ${rocketmq}.`);
  if (live === true) parts.push('Can be changed while running.');
  return parts.join(' ');
}

function comment(text: string): string[] {
  const lines: string[] = [];
  let line = '#';
  for (const word of text.split(' ')) {
    if (line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = '#';
    }
    line += ` ${word}`;
  }
  return [...lines, line];
}

export const CHART_SETTINGS = 'charts/gantry/files/settings.yaml';

export function renderChartSettings(): string {
  const lines = Array.from(readersOfSettings(), ([key, kinds]) => `${key}: [${kinds.join(', ')}]\n`);
  return `# The servers that read each setting. This file is made by scripts/make-conf.ts.\n${lines.sort().join('')}`;
}

export const COMPATIBILITY_PAGE = 'docs/reference/compatibility.md';
const GENERATED = /(?<=<!-- scripts\/make-conf\.ts writes from here\. -->\n).*(?=<!-- It writes up to here\. -->)/s;

/** Returns the page with a current list of the missing settings between its two markers. */
export function withMissingSettings(page: string): string {
  if (!GENERATED.test(page)) throw new Error(`${COMPATIBILITY_PAGE} lacks the markers for the list of settings`);
  const tables = [...new Set([...BROKER_TABLES, ...NAMESRV_TABLES, ...PROXY_TABLES])];
  const count = (state: Setting['state']): number =>
    tables.flatMap(({ settings }) => settings).filter((setting) => setting.state === state).length;
  const all = tables.flatMap(({ settings }) => settings);
  const explained = all.filter(({ unneeded }) => typeof unneeded === 'string');
  const lines = [
    `${count('unneeded') - explained.length} of RocketMQ's settings, such as the sizes of thread pools, tune Java's own machinery and are not listed. The following settings have no meaning in Gantry for another reason:`,
    '',
    '| setting | in RocketMQ | why not |',
    '|---|---|---|',
    ...rowsByReason(explained),
    '',
    count('missing') === 0
      ? 'Every other setting of RocketMQ works.'
      : `${count('missing')} of RocketMQ's settings have no effect yet. A start warns if its file changes one of them.`,
    ...tables.flatMap(missingOf),
  ];
  return page.replace(GENERATED, () => ['', ...lines, '', ''].join('\n'));
}

function missingOf({ part, settings }: SettingTable): string[] {
  const rows = settings.flatMap((setting) => (setting.missing === undefined ? [] : rowOf(setting, setting.missing)));
  if (rows.length === 0) return [];
  const heading = `### ${part[0]!.toUpperCase()}${part.slice(1)}`;
  return ['', heading, '', '| setting | in RocketMQ | in Gantry |', '|---|---|---|', ...rows];
}

/** Three or more settings with the same reason share a row. */
function rowsByReason(settings: readonly Setting[]): string[] {
  const reasonOf = (setting: Setting): string => `${setting.unneeded}${refusalOf(setting)}`;
  return [...new Set(settings.map(reasonOf))].flatMap((reason) => {
    const alike = settings.filter((setting) => reasonOf(setting) === reason);
    if (alike.length < 3) return alike.map((setting) => rowOf(setting, String(setting.unneeded)));
    return `| ${alike.map(({ key }) => `\`${key}\``).join(', ')} | | ${reason} |`;
  });
}

function rowOf(setting: Setting, here: string): string {
  return `| \`${setting.key}\` | ${setting.text} | ${here}${refusalOf(setting)} |`;
}

function refusalOf({ guard }: Setting): string {
  return guard === undefined ? '' : ' **Setting it stops the start.**';
}

if (import.meta.filename === process.argv[1]) {
  const root = import.meta.dirname.replaceAll('\\', '/').replace(/\/(dist|\.build\/[^/]+)\/scripts$/, '');
  for (const [path, text] of Object.entries({ ...renderConfFiles(), ...renderReference() })) {
    writeFileSync(`${root}/${path}`, text);
  }
  writeFileSync(`${root}/${CHART_SETTINGS}`, renderChartSettings());
  const page = `${root}/${COMPATIBILITY_PAGE}`;
  writeFileSync(page, withMissingSettings(readFileSync(page, 'utf8')));
}
