import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, GantryError, silentLogger } from '../../common/index.ts';
import { Isolation } from './isolation.ts';

/** A name server is given by the masters that it lists. It hears all but the one named `gone`. */
type Server = string[] | 'silent' | 'absent';

function proxyAmong(servers: Record<string, Server>, answerMs = 0) {
  const clock = new FakeClock();
  const state = { isIsolated: false, requests: 0 };
  const ask = async (address: string): Promise<string[]> => {
    state.requests++;
    const server = servers[address]!;
    if (server === 'absent') throw new GantryError('REMOTING_CONNECT', `cannot connect to ${address}: ECONNREFUSED`);
    if (answerMs > 0) await new Promise<void>((resolve) => clock.after(answerMs, resolve));
    return server === 'silent' ? await new Promise(() => {}) : server;
  };
  const nameServers = () => Object.keys(servers).filter((address) => address.startsWith('n'));
  const mastersAt = async (at: string) => (await ask(at)).map((address) => ({ address, isHeard: address !== 'gone' }));
  const reach = { nameServers, mastersAt, knownMasters: () => ['master'], probe: ask };
  const isolation = new Isolation(reach, { clock, logger: silentLogger }, 1500);
  isolation.onChange((isIsolated) => {
    state.isIsolated = isIsolated;
  });
  const pass = async (ms: number): Promise<boolean> => {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(100);
      await setImmediate();
    }
    return state.isIsolated;
  };
  return { isolation, pass, state };
}

const CASES: Array<[what: string, servers: Record<string, Server>, soon: boolean, later: boolean]> = [
  ['its machine is cut off', { n1: [], n2: 'silent', n3: 'silent', master: [] }, true, true],
  ['it reaches nothing', { n1: 'silent', master: 'silent' }, true, true],
  ['only its link to the master is down', { n1: ['master'], n2: ['master'], master: 'silent' }, false, true],
  ['the master has vanished with a name server', { n1: [], n2: [], n3: 'silent', master: 'silent' }, false, false],
  ['the master has vanished, and is still listed', { n1: ['gone'], gone: 'silent' }, false, false],
  ['only the name servers are silent', { n1: 'silent', n2: 'silent', master: [] }, false, false],
  ['the servers are stopped', { n1: 'absent', n2: 'absent', master: 'absent' }, false, false],
  ['one of two masters is silent', { n1: ['master', 'other'], master: 'silent', other: [] }, false, false],
];

for (const [what, servers, soon, later] of CASES) {
  test(`a proxy is ${later ? '' : 'not '}isolated if ${what}`, async () => {
    const { isolation, pass } = proxyAmong(servers);
    isolation.noteFailure();
    assert.deepEqual([await pass(8000), await pass(20_000)], [soon, later]);
  });
}

test('an isolation ends by itself, and the proxy then asks nobody', async () => {
  const servers: Record<string, Server> = { n1: 'silent', master: 'silent' };
  const { isolation, pass, state } = proxyAmong(servers);
  isolation.noteFailure();
  assert.equal(await pass(10_000), true);
  Object.assign(servers, { n1: ['master'], master: [] });
  assert.equal(await pass(5000), false);
  const { requests } = state;
  await pass(10_000);
  assert.equal(state.requests, requests);
});

test("a master's answer to a client outweighs late probes", async () => {
  const { isolation, pass } = proxyAmong({ n1: 'silent', master: 'silent' });
  for (let second = 0; second < 30; second++) {
    isolation.noteFailure();
    isolation.noteMaster();
    assert.equal(await pass(1000), false);
  }
});

test('a proxy whose servers all answer slowly is never isolated', async () => {
  const { isolation, pass } = proxyAmong({ n1: ['master'], master: [] }, 2500);
  for (let second = 0; second < 60; second++) {
    isolation.noteFailure();
    assert.equal(await pass(1000), false);
  }
});
