import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Kind, Ledger } from './ledger.ts';
import { highestRate } from './main.ts';
import { type Message, TOPICS, Traffic } from './traffic.ts';

test('the traffic has the shape that the manual describes', () => {
  const traffic = new Traffic();
  const messages = Array.from({ length: 50_000 }, () => traffic.next());
  const percent = (holds: (message: Message) => boolean) => Math.round(messages.filter(holds).length / 500);
  assert.equal(new Set(messages.map(({ topic }) => topic)).size, 50);
  assert.equal(
    percent(({ topic }) => topic === TOPICS[0]),
    22,
  );
  assert.equal(
    percent(({ properties }) => properties.includes('DELAY')),
    10,
  );
  assert.equal(
    percent(({ failsOnce }) => failsOnce),
    1,
  );
  assert.ok(messages.every(({ bodyBytes }) => bodyBytes >= 200 && bodyBytes <= 16_384));
});

test('a message is unfinished until each of its groups has consumed it, and no other group may get it', () => {
  const ledger = new Ledger();
  const message = { ...new Traffic().next(), passesFilter: false, isDelayed: false, failsOnce: true };
  const deliver = (kind: Kind) => ledger.delivered(message.id, message.bodyBytes, message.topic, kind, 5);
  ledger.sent(message, 0);
  assert.throws(() => deliver(Kind.FILTER), /got \d+ bytes/);
  assert.deepEqual([Kind.PULL, Kind.PULL, Kind.PULL, Kind.POP].map(deliver), [false, true, true, false]);
  assert.deepEqual([ledger.underWay, ledger.unfinished, ledger.duplicates], [0, 1, 1]);
  deliver(Kind.POP);
  assert.equal(ledger.unfinished, 0);
});

test('the highest rate is found from either side, and counts only if senders and the late group keep up', async () => {
  const broker = (beyond: object) => async (rate: number) => {
    assert.ok(rate < 20_000, 'the search goes on past the limit');
    return { 'sends/s': rate, 'p99 ms': 49, 'catch-up factor': 4, ...(rate > 2100 && beyond) };
  };
  for (const beyond of [{ 'p99 ms': 50 }, { 'sends/s': 2100 }, { 'catch-up factor': 1 }]) {
    for (const guess of [0, 2000, 9000]) assert.equal(await highestRate(guess, broker(beyond)), 2010);
  }
});
