// The schedule of a client's requests about one lease, against a scripted broker.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { ClientInstance } from '../../../src/client/connection/client-instance.ts';
import { Leases } from '../../../src/client/fetch/leases.ts';
import { PopProtocol } from '../../../src/client/fetch/pop-protocol.ts';
import type { ReceivedMessage } from '../../../src/client/index.ts';
import { CollectingLogger, GantryError, pause, systemClock } from '../../../src/common/index.ts';
import { test } from './simulated-process.ts';

const LEASE_MS = 9000;
const MESSAGE = { msgId: 'm', queue: { brokerName: 'b' } } as ReceivedMessage;
const pass = (ms: number): Promise<void> => pause(systemClock, ms);
const timeOut = (): Promise<never> => Promise.reject(new GantryError('REMOTING_TIMEOUT', 'no answer'));
const refuse = (): Promise<never> => Promise.reject(new GantryError('MESSAGE', 'refused'));

function holder(t: TestContext) {
  const start = systemClock.monotonic();
  const listeners = new Set<(event: object) => void>();
  const on = (_: string, listener: (event: object) => void) =>
    listeners.add(listener) && (() => listeners.delete(listener));
  const logger = new CollectingLogger();
  const client = { clock: systemClock, settings: { requestTimeoutMs: 3000 }, events: { on }, masterChanges: 0, logger };
  const broker = { answer: async (): Promise<boolean | undefined> => false };
  /** Each request and each loss, with its second. */
  const events: string[] = [];
  const note = (what: string): void =>
    void events.push(`${what} ${Math.round((systemClock.monotonic() - start) / 10) / 100}`);
  for (const name of ['renew', 'ackAll', 'retryLater', 'giveBack'] as const) {
    t.mock.method(PopProtocol.prototype, name, () => {
      note(name);
      return broker.answer();
    });
  }
  const leases = new Leases(client as unknown as ClientInstance, 'G', LEASE_MS, () => note('lost'));
  const lease = leases.hold([MESSAGE])[0]!;
  return { broker, client, events, lease, leases, listeners, warnings: () => logger.texts('warn').join() };
}

test('a lease is renewed after each third, until it is settled, also after an idle time', async (t) => {
  const { events, lease, leases, listeners, warnings } = holder(t);
  await pass(10_000);
  leases.ack(lease);
  await pass(10_000);
  assert.equal(listeners.size, 0);
  const [next] = leases.hold([MESSAGE]);
  await pass(4000);
  leases.retry(next!, 1000, 'failed');
  await pass(10_000);
  assert.deepEqual(events, ['renew 3', 'renew 6', 'renew 9', 'ackAll 10', 'renew 23', 'retryLater 24']);
  assert.equal(warnings(), '');
});

test('a lost connection to a broker, or a new master, causes one renewal at once', async (t) => {
  const { client, events, listeners } = holder(t);
  for (const server of ['nameServer', 'broker']) {
    for (const listener of listeners) listener({ server });
    await pass(600);
  }
  client.masterChanges++;
  await pass(2000);
  assert.deepEqual(events, ['renew 0.75', 'renew 1.25']);
});

test('a request is repeated only while its answer could come within the lease', async (t) => {
  const { broker, events, lease, leases, warnings } = holder(t);
  broker.answer = timeOut;
  leases.giveBack(lease);
  await leases.settled();
  assert.deepEqual([events[1], events.at(-1)], ['giveBack 0.25', 'giveBack 7.75']);
  assert.match(warnings(), /could not be given back/);
});

test('a lease outlasts a broker that is down', async (t) => {
  const { broker, lease, warnings } = holder(t);
  const cause = Object.assign(new Error('ECONNREFUSED'), { code: 'ECONNREFUSED' });
  broker.answer = () => Promise.reject(new GantryError('REMOTING_CONNECT', 'cannot connect: ECONNREFUSED', { cause }));
  await pass(3 * LEASE_MS);
  broker.answer = async () => false;
  await pass(LEASE_MS);
  assert.deepEqual([lease.isLost, warnings()], [false, '']);
});

test('a refused renewal is tried each second, and a lost lease is not settled', async (t) => {
  const { broker, events, lease, leases } = holder(t);
  broker.answer = refuse;
  await pass(20_000);
  leases.retry(lease, 1000, 'failed');
  await leases.settled();
  assert.deepEqual(events, [...[3, 4, 5, 6, 7, 8].map((second) => `renew ${second}`), 'lost 8']);
});

test('a lease is lost when the broker says so, and a late success is named', async (t) => {
  const { broker, events, lease, leases, warnings } = holder(t);
  broker.answer = async () => true;
  await pass(7000);
  leases.ack(lease);
  await leases.settled();
  assert.deepEqual(events, ['renew 3', 'lost 3', 'ackAll 7']);
  assert.match(warnings(), /was done after its lease/);
});

test('a message whose dead letter is refused is neither acknowledged nor renewed', async (t) => {
  const { events, lease, leases, warnings } = holder(t);
  leases.deadLetter(lease, refuse);
  await pass(20_000);
  assert.deepEqual(events, []);
  assert.match(warnings(), /could not be put into the dead letter topic/);
});

test('after the stop nothing is renewed, and a request has one last try', async (t) => {
  const { broker, events, lease, leases, listeners } = holder(t);
  leases.hold([MESSAGE]);
  broker.answer = timeOut;
  leases.giveBack(lease);
  await pass(100);
  leases.stop();
  assert.equal(listeners.size, 0);
  await pass(20_000);
  assert.deepEqual(events, ['giveBack 0', 'giveBack 0.1']);
});

test("a message that is too far from its pop's start for a batch is acknowledged alone", async (t) => {
  const far = { ...MESSAGE, receiptHandle: '0 1 9000 0 0 b 0 65536' } as ReceivedMessage;
  const near = { ...MESSAGE, receiptHandle: '0 1 9000 0 0 b 0 0' } as ReceivedMessage;
  const ack = t.mock.method(PopProtocol.prototype, 'ack', async () => {});
  await new PopProtocol({} as ClientInstance, 'G').ackAll([far, near]);
  assert.deepEqual(
    ack.mock.calls.map((call) => call.arguments[0]),
    [far, near],
  );
});

for (const [outcome, copies] of [
  ['is slow', 1],
  ['loses its connection', 2],
] as const) {
  test(`a dead letter is stored ${copies} time(s) if a renewal ${outcome} before the acknowledgement`, async (t) => {
    const { broker, events, lease, leases } = holder(t);
    broker.answer = async () => {
      broker.answer = async () => false;
      await pass(500);
      if (copies === 2) throw new GantryError('REMOTING_CLOSED', 'the power has failed');
      return false;
    };
    await pass(3100);
    let stored = 0;
    leases.deadLetter(lease, async () => void stored++);
    await leases.settled();
    assert.deepEqual([stored, events.at(-1)!.split(' ')[0]], [copies, 'ackAll']);
  });
}
