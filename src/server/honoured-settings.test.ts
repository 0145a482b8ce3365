// A row without `missing` or `unneeded` claims that Gantry obeys the setting. This test finds such claims that are
// false.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CHECKOUT } from '../common/checkout.test.support.ts';
import { BROKER_TABLES, NAMESRV_TABLES, PROXY_TABLES } from '../common/config/index.ts';

test('every honoured setting is used in the code', () => {
  const source = readdirSync(`${CHECKOUT}/src`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !/^common\/config\/.*-settings\.ts$|\.test(\.support)?\.ts$/.test(name))
    .map((name) => readFileSync(`${CHECKOUT}/src/${name}`, 'utf8').replace(/\/\*.*?\*\/|(?<=^\s*)\/\/.*?$/gms, ''))
    .join('\n');
  const words = new Set(source.match(/\w+/g));
  assert.ok(words.size > 1000);
  const unused = [...BROKER_TABLES, ...NAMESRV_TABLES, ...PROXY_TABLES]
    // src/auth puts these keys together from parts, and has its own tests.
    .filter(({ part }) => part !== 'TLS' && part !== 'access control')
    .flatMap((table) => table.settings)
    .filter(({ key, state }) => state === 'honoured' && !words.has(key));
  assert.deepEqual(
    unused.map(({ key }) => key),
    [],
  );
});
