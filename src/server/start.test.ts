import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { type BrokerOptions, brokerSettings, type EnvironmentVariables } from './server-settings.ts';
import { hostOfStart } from './start.ts';

const base = fs.mkdtempSync(`${tmpdir()}/gantry-start-`);
after(() => fs.rmSync(base, { recursive: true, force: true }));

function choose(line: string, options: Partial<BrokerOptions> = {}, environment: EnvironmentVariables = {}) {
  const configFile = `${base}/broker.conf`;
  fs.writeFileSync(configFile, `brokerName=broker-a\n${line}\n`);
  const settings = brokerSettings({ configFile, logLevel: 'info', ...options }, environment);
  return { isLocal: hostOfStart(settings, environment) === '127.0.0.1', warnings: settings.warnings };
}

const OUTSIDE = '192.0.2.1:9876';

test('a start that stays on the loopback warns if it registers with the name server of another machine', () => {
  for (const [{ isLocal, warnings }, from] of [
    [choose('', { namesrvAddr: OUTSIDE }), '-n'],
    [choose('', {}, { NAMESRV_ADDR: `127.0.0.1:9876;${OUTSIDE}` }), 'NAMESRV_ADDR'],
  ] as const) {
    assert.ok(isLocal);
    assert.match(warnings.join(), new RegExp(`${OUTSIDE} \\(from .*${from}\\).* only on 127.0.0.1.*--host 0.0.0.0`));
  }
});

test('a start does not warn of local name servers, or if the address that it listens on was chosen', () => {
  const quiet = (isLocal: boolean) => ({ isLocal, warnings: [] });
  assert.deepEqual(choose(''), quiet(true));
  assert.deepEqual(choose('', {}, { NAMESRV_ADDR: 'localhost:9876' }), quiet(true));
  assert.deepEqual(choose('bindAddress=127.0.0.1', { namesrvAddr: OUTSIDE }), quiet(true));
  assert.deepEqual(choose('bindAddress=0.0.0.0', { namesrvAddr: OUTSIDE }), quiet(false));
  assert.deepEqual(choose(`namesrvAddr=${OUTSIDE}`), quiet(false));
  assert.deepEqual(choose('', { namesrvAddr: OUTSIDE }, { GANTRY_START_PUBLIC: 'true' }), quiet(false));
});
