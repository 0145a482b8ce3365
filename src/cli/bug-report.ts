// Writes the file of `gantry doctor --report`. It holds no message, and every secret that can be recognised is removed.

import { spawnSync } from 'node:child_process';
import { closeSync, fstatSync, openSync, readFileSync, readSync, writeFileSync } from 'node:fs';
import { release } from 'node:os';
import { BROKER_TABLES, NAMESRV_TABLES, PROXY_TABLES, parseProperties } from '../common/config/index.ts';
import { BUILD, buildText, errorText } from '../common/index.ts';
import type { ControllerState, Survey } from '../monitoring/survey/index.ts';
import { readSettingsFile } from '../server/settings-file.ts';

const MAX_LOG_LINES = 1000;
const MAX_LOG_BYTES = 1024 ** 2;
const HIDDEN = '(hidden)';
const SETTINGS = [...BROKER_TABLES, ...NAMESRV_TABLES, ...PROXY_TABLES].flatMap(({ settings }) => settings);
const SECRET_SETTINGS = new Set(SETTINGS.flatMap(({ isHidden, key }) => (isHidden ? key.toLowerCase() : [])));
const KNOWN_SETTINGS = new Set(SETTINGS.map(({ key }) => key));
/** Covers settings that Gantry does not know, such as misspelt ones, and variables of the environment. */
const SECRET_NAME = /passw|secret(?!sKeyFile)|credentials?$|token|access_?key/i;
/** Matches a secret that follows its name in a text, the password in a URL, and the dashboard's in the banner. */
const SECRET_IN_TEXT =
  /(?<=(?:password|secret(?:_?access)?_?key|token|signature)\\?"?(?:=|: ?(?=\\?"))\\?"?)[^\s"\\&]+|(?<=:\/\/[^\s/:]*:)[^\s/]+(?=@)|(?<=log in with )\S+(?=\))/gi;

type Server = Pick<ControllerState, 'address' | 'error' | 'settings'>;

export interface ReportOptions {
  report: string;
  configFile?: string;
  log?: string;
}

/** Returns why the report has no log, if it has none. `survey` is missing if no server has answered. */
export function writeReport(options: ReportOptions, diagnoses: unknown, survey?: Survey): string | undefined {
  const secrets = new Set<string>();
  const hide = (settings: Iterable<readonly [string, string | undefined]> = [], hidesUnknown = true): object =>
    Object.fromEntries(
      [...settings].map(([key, value]) => {
        if (!value) return [key, value];
        const isSecret = SECRET_NAME.test(key) || SECRET_SETTINGS.has(key.toLowerCase());
        if (isSecret) for (const part of secretsIn(key, value)) secrets.add(part);
        // Free text is secret unless its setting is declared public.
        const isUnknownText = hidesUnknown && !KNOWN_SETTINGS.has(key) && !/^(true|false|-?[\d.]+)$/.test(value);
        return [key, isSecret || isUnknownText ? HIDDEN : value];
      }),
    );
  const describe = ({ address, error, settings }: Server): object => ({ address, error, settings: hide(settings) });
  const readFile = (path: string): object =>
    hide(parseProperties(readSettingsFile(path).text, path).map(({ key, value }) => [key, value]));
  const others = [...(survey?.nameServers ?? []), ...(survey?.controllers.flatMap(({ members }) => members) ?? [])];
  const report = {
    time: new Date().toISOString(),
    versions: {
      gantry: `${BUILD.version} (${buildText(BUILD)})`,
      node: process.version,
      os: `${process.platform} ${process.arch} ${release()}`,
    },
    diagnoses,
    environment: hide(
      Object.entries(process.env).filter(([name]) => /^(GANTRY|ROCKETMQ|NAMESRV|AWS)_/.test(name)),
      false,
    ),
    configFile: options.configFile && orError(() => readFile(options.configFile!)),
    brokers: survey?.members.map((member) => ({ ...describe(member), state: member.report?.broker })),
    otherServers: others.map(describe),
    log: orError(() => endOfLog(options.log).trimEnd().split('\n').slice(-MAX_LOG_LINES)),
  };
  // A very short value would also match ordinary words.
  const known = [...secrets].filter(({ length }) => length > 3);
  const scrub = (text: string): string =>
    known.reduce((rest, secret) => rest.replaceAll(secret, HIDDEN), text).replace(SECRET_IN_TEXT, HIDDEN);
  const text = JSON.stringify(report, (_, value) => (typeof value === 'string' ? scrub(value) : value), 2);
  writeFileSync(options.report, `${text}\n`, { mode: 0o600 });
  return 'error' in report.log ? report.log.error : undefined;
}

/** Returns the texts that must not appear anywhere else in the report, such as in the log. */
function secretsIn(key: string, value: string): string[] {
  const password = /"(?:secretKey|password)"\s*:\s*"([^"]+)"/.exec(value)?.[1];
  // Headers have the form NAME:VALUE,NAME:SCHEME TOKEN.
  const tokens = /header$/i.test(key) ? (value.match(/[^\s:,]{8,}(?=\s*(,|$))/g) ?? []) : [];
  return [password ?? value, ...tokens];
}

/** A part that cannot be read must not prevent the report. */
function orError<T>(read: () => T): T | { error: string } {
  try {
    return read();
  } catch (error) {
    return { error: errorText(error) };
  }
}

/** Servers log to stderr. Without a path, this asks for the systemd units that `gantry cluster init` writes. */
function endOfLog(path: string | undefined): string {
  if (path === '-') return readFileSync(0, 'utf8');
  if (path === undefined) {
    const words = ['--quiet', '--unit=gantry*', `--lines=${MAX_LOG_LINES}`];
    const { stdout } = spawnSync('journalctl', words, {
      encoding: 'utf8',
      timeout: 10_000,
      maxBuffer: 8 * MAX_LOG_BYTES,
    });
    if (!stdout) throw new Error("systemd's journal has no unit gantry*; name the log with --log");
    return stdout;
  }
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(MAX_LOG_BYTES);
    const start = Math.max(0, fstatSync(file).size - MAX_LOG_BYTES);
    const text = bytes.toString('utf8', 0, readSync(file, bytes, 0, MAX_LOG_BYTES, start));
    // A partial first line could hold the rest of a secret, which would not be recognised.
    return start === 0 ? text : text.slice(text.indexOf('\n') + 1);
  } finally {
    closeSync(file);
  }
}
