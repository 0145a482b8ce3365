import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { BROKER_TABLES, readBrokerSettings, type Setting, Settings } from '../../common/config/index.ts';
import { isHealthy } from '../findings.ts';
import { checkSettings, type SettingsCheck } from './settings-check.ts';

const folder = mkdtempSync(`${tmpdir()}/gantry-settings-`);
after(() => rmSync(folder, { recursive: true }));

function check(text: string): SettingsCheck {
  writeFileSync(`${folder}/broker.conf`, text);
  return checkSettings({ configFile: `${folder}/broker.conf` });
}

const defaults = readBrokerSettings({});
const ROWS = [...defaults.keys()].map((key) => defaults.setting(key));
const javaDefault = (row: Setting): Setting['default'] => row.rocketmq ?? row.default;

/** Returns a value of the row's type and range that is not RocketMQ's default. */
function otherValue(row: Setting): Setting['default'] {
  const { type, min, max } = row;
  const usual = javaDefault(row);
  if (type === 'bool') return !usual;
  if (type === 'text') return 'other';
  if (typeof type !== 'string') return type.find((name) => name !== usual)!;
  return [Number(usual) + 1, max ?? 0, min ?? 0].find(
    (n) => n !== usual && n >= (min ?? n) && n <= (max ?? 2 ** 31 - 1),
  )!;
}

test('each row gets its verdict, and only one that is missing or refused is a reason not to migrate', () => {
  assert.ok(ROWS.length > 500);
  const { verdicts, findings } = check(ROWS.map((row) => `${row.key}=${otherValue(row)}\n`).join(''));
  for (const [i, row] of ROWS.entries()) {
    const isRefused = row.guard?.passes(otherValue(row)) === false;
    const expected = isRefused ? 'refused' : row.state === 'honoured' ? 'works' : row.state;
    const { key, line, verdict, reason } = verdicts[i]!;
    assert.deepEqual([key, line, verdict], [row.key, i + 1, expected]);
    assert.equal(reason === undefined, verdict === 'works', key);
    const severity = findings.find(({ text }) => text.includes(`line ${line})`))?.severity;
    assert.equal(severity, isRefused ? 'error' : verdict === 'missing' ? 'warning' : undefined, key);
  }
});

test('a value that cannot be read is refused in each row that is not a text', () => {
  const rows = ROWS.filter(({ type }) => type !== 'text');
  const verdicts = Settings.judge(BROKER_TABLES, { path: 'f', text: rows.map(({ key }) => `${key}=?\n`).join('') });
  assert.deepEqual(
    verdicts.map(({ verdict }) => verdict),
    rows.map(() => 'refused'),
  );
});

test("a file with all of RocketMQ's defaults, as its updateBrokerConfig writes one, is ready", () => {
  const rows = ROWS.filter((row) => javaDefault(row) !== null && !/^(gantry|tls\.)/.test(row.key));
  const { verdicts, findings } = check(rows.map((row) => `${row.key}=${javaDefault(row)}\n`).join(''));
  assert.deepEqual(
    verdicts.filter(({ verdict }) => verdict !== 'works'),
    [],
  );
  assert.ok(isHealthy(findings), JSON.stringify(findings));
});

test('what a start refuses because of several settings is an error too', () => {
  for (const [text, message] of [
    ['brokerRole=SLAVE', /needs a brokerId/],
    ['authenticationEnabled=true\nauthenticationProvider=com.example.Own', /cannot load Java classes/],
    ['tls.server.keyPath=/nowhere/key.pem', /certPath/],
  ] as const) {
    assert.match(check(text).findings.find(({ severity }) => severity === 'error')?.text ?? 'no error', message);
  }
});

test('unknown settings and other defaults are only noted', () => {
  const { verdicts, findings } = check('noSuchSetting=1');
  assert.deepEqual(verdicts, [{ key: 'noSuchSetting', line: 1, verdict: 'unknown' }]);
  assert.ok(isHealthy(findings));
  // A script may take the first finding, so the notes that every check has come last.
  assert.match(check('').findings[0]!.text, /syncFlushTimeout=2500 \(RocketMQ: 5000\)/);
});

test('the differences in memory mapping and concurrent dispatch are named, and do not prevent a migration', () => {
  for (const file of ['', 'enableBuildConsumeQueueConcurrently=true']) {
    const { findings } = check(file);
    const texts = findings.map(({ text }) => text).join('\n');
    assert.match(texts, /maps no files into memory by default/);
    assert.match(texts, /enableBuildConsumeQueueConcurrently.* only during startup/);
    assert.ok(isHealthy(findings));
  }
});

test('a file with brokerIP1 and without brokerIP2 gets a note on the address for replication', () => {
  const severityFor = (text: string) => check(text).findings.find((one) => one.text.includes('Java slave'))?.severity;
  assert.equal(severityFor('brokerIP1=203.0.113.7\n'), 'note');
  assert.equal(severityFor('brokerIP1=203.0.113.7\nbrokerIP2=172.18.0.2\n'), undefined);
  assert.equal(severityFor('brokerName=a\n'), undefined);
});
