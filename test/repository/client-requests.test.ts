import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { RequestCode, requestRow } from '../../src/remoting/index.ts';

/** The client takes a refusal of these for an answer: they probe a connection, or look for the cause of an error. */
const PROBES = ['GANTRY_IS_RELAYING', 'GET_BROKER_CLUSTER_INFO'];

test('a proxy passes every request that our producers and consumers send or answer', () => {
  const names = readdirSync('src/client', { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !/\.test\.|^(admin|definitions|operations)\b/.test(path))
    .flatMap((path) => readFileSync(`src/client/${path}`, 'utf8').match(/(?<=\bRequestCode\.)\w+/g) ?? []);
  const used = [...new Set(names)].sort() as Array<keyof typeof RequestCode>;
  assert.ok(used.length > 30);
  assert.deepEqual(
    used.filter((name) => requestRow(RequestCode[name]).proxy === 'no'),
    PROBES,
  );
});
