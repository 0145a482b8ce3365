import assert from 'node:assert/strict';
import type { LookupAddress } from 'node:dns';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FakeClock } from './clock.ts';
import { HostLookup } from './host-lookup.ts';

function setUp() {
  const clock = new FakeClock();
  const open: Array<(answer: string) => void> = [];
  const resolver = (): Promise<LookupAddress[]> =>
    new Promise((resolve, reject) => {
      open.push((answer) =>
        answer.startsWith('E') ? reject({ code: answer }) : resolve([{ address: answer, family: 4 }]),
      );
    });
  const names = new HostLookup(resolver, clock);
  const ask = (): Promise<string> =>
    new Promise((resolve) =>
      names.forSockets('a.test', {}, (error, address) => resolve(error?.code ?? String(address))),
    );
  /** Asks, and lets the DNS give this answer at once. */
  const askWith = (answer: string): Promise<string> => {
    const asked = ask();
    open.shift()!(answer);
    return asked;
  };
  return { clock, open, ask, askWith };
}

test('callers share a slow look-up, and its late answer serves while the next one is slow too', async () => {
  const { clock, open, ask } = setUp();
  const first = [ask(), ask()];
  clock.advance(5000);
  assert.equal(open.length, 1);
  open.shift()!('127.0.0.2');
  assert.deepEqual(await Promise.all(first), ['127.0.0.2', '127.0.0.2']);
  const second = ask();
  clock.advance(250);
  assert.equal(await second, '127.0.0.2');
  open.shift()!('127.0.0.3');
  await turn();
  const third = ask();
  clock.advance(250);
  assert.equal(await third, '127.0.0.3');
});

test('a name that moves is followed, outlasts a DNS that is down, and is forgotten when it is removed', async () => {
  const { askWith } = setUp();
  const got: string[] = [];
  for (const answer of ['EAI_AGAIN', '127.0.0.2', '127.0.0.3', 'EAI_AGAIN', 'ENOTFOUND', 'EAI_AGAIN']) {
    got.push(await askWith(answer));
  }
  assert.deepEqual(got, ['EAI_AGAIN', '127.0.0.2', '127.0.0.3', '127.0.0.3', 'ENOTFOUND', 'EAI_AGAIN']);
});
