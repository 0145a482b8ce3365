// Plants each trouble in each kind of consumer, on a busy and on an idle topic. `doctor` must name that cause and no
// other, and be silent for a healthy group. Broker and clients are the real ones, on clocks that the test moves.

import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MessagePort } from 'node:worker_threads';
import { brokerSnapshot, diagnose, groupSnapshots } from '../../src/broker/index.ts';
import { ALL_TOPICS } from '../../src/broker/state/unconsumed/subscriptions.ts';
import {
  ClientInstance,
  Producer,
  PullConsumer,
  PushConsumer,
  type ReceivedMessage,
  SimpleConsumer,
} from '../../src/client/index.ts';
import { FakeClock, pause, silentLogger } from '../../src/common/index.ts';
import { startBroker } from '../../src/testing/index.ts';

// A consumer whose handler hangs can't be closed, and its client would keep this process alive.
mock.method(MessagePort.prototype, 'ref', () => {});

const KINDS = ['push', 'orderly', 'pop', 'pull', 'simple', 'fifo'] as const;
type Kind = (typeof KINDS)[number];
type Trouble = keyof typeof EXPECTED;

const STEP_MS = 1000;
const RUN_MS = 130_000;
const FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
const STUCK = 'consumer-stuck';
const NO_ACKS = 'messages-not-acknowledged';

/**
 * What `doctor` says for each kind, as `id cause`. A pair is for a busy and an idle topic. A kind is absent if it can't
 * have the trouble. An application that polls or receives has a single loop here, which a hang stops.
 */
const EXPECTED = {
  healthy: { push: '', orderly: '', pop: '', pull: '', simple: '', fifo: '' },
  longJob: { push: '', orderly: '', pop: '', pull: '', simple: '', fifo: '' },
  hang: {
    push: `${STUCK} hangs`,
    orderly: `${STUCK} hangs`,
    pop: `${STUCK} unacknowledged`,
    pull: [`${STUCK} not-polled`, `${STUCK} not-polled`],
    simple: `${STUCK} unacknowledged`,
    fifo: `${STUCK} unfinished`,
  },
  poison: {
    push: 'message-keeps-failing',
    orderly: `${STUCK} fails`,
    pop: 'message-keeps-failing',
    simple: 'message-keeps-failing',
    fifo: `${STUCK} redelivered`,
  },
  failAll: {
    push: 'messages-failing',
    orderly: `${STUCK} fails`,
    pop: NO_ACKS,
    simple: NO_ACKS,
    fifo: `${STUCK} redelivered`,
  },
  crashLoop: {
    push: `${STUCK} crash-loop`,
    orderly: `${STUCK} crash-loop`,
    pop: `${NO_ACKS} crash-loop`,
    pull: `${STUCK} crash-loop`,
    simple: `${NO_ACKS} crash-loop`,
    fifo: `${STUCK} crash-loop`,
  },
  slow: Object.fromEntries(KINDS.map((kind) => [kind, 'consumers-behind slow'])),
  exit: Object.fromEntries(KINDS.map((kind) => [kind, 'consumers-behind offline'])),
  pause: Object.fromEntries(KINDS.map((kind) => [kind, kind === 'pull' ? `${STUCK} not-polled` : 'queues-not-read'])),
  noCommit: {
    pull: [`${STUCK} not-committed`, `${STUCK} unfinished`],
    simple: NO_ACKS,
    fifo: `${STUCK} redelivered`,
  },
} satisfies Record<string, Partial<Record<Kind, string | [busy: string, idle: string]>>>;

/** A message stays invisible for as long as a handler may have it, as it does where a proxy renews it. */
const INVISIBLE_MS: Partial<Record<Trouble, number>> = {
  hang: 300_000,
  longJob: 300_000,
  slow: 200_000,
  crashLoop: 21_000,
};

const WORDS: ReadonlyArray<[RegExp, string]> = [
  [/crash loop/, 'crash-loop'],
  [/too slow/, 'slow'],
  [/no consumer is connected/, 'offline'],
];

/** One process of an application. Its clock stops when it is killed. */
class Application {
  readonly clock: FakeClock;
  readonly client: ClientInstance;
  isPaused = false;
  isKilled = false;
  onPause = (): void => {};

  constructor(namesrvAddr: string, instanceName: string, nowMs: number) {
    this.clock = new FakeClock(nowMs);
    this.client = new ClientInstance({ namesrvAddr, instanceName, clock: this.clock, logger: silentLogger });
  }

  kill(): void {
    this.isKilled = true;
    this.client.connections.destroy();
  }

  async consume(kind: Kind, trouble: Trouble, name: string): Promise<void> {
    const { client, clock } = this;
    const handler = async (message: ReceivedMessage): Promise<void> => {
      const isOdd = message.text() === 'odd';
      if (trouble === 'crashLoop' || (trouble === 'hang' && isOdd)) await new Promise(() => {});
      if (trouble === 'failAll' || (trouble === 'poison' && isOdd)) throw new Error('planted');
      if (trouble === 'longJob' && isOdd) await pause(clock, 200_000);
      if (trouble === 'slow') await pause(clock, 4000);
    };
    const own = { client, group: name, ...FIRST };
    const invisibleMs = INVISIBLE_MS[trouble] ?? 10_000;
    if (kind === 'pull') {
      const consumer = new PullConsumer({ ...own, autoCommit: trouble !== 'noCommit' });
      await consumer.subscribe(name);
      await consumer.start();
      while (!this.isPaused) for (const message of await consumer.poll(1000, 1)) await handler(message);
    } else if (kind === 'simple' || kind === 'fifo') {
      const consumer = new SimpleConsumer({ ...own, fifo: kind === 'fifo' });
      await consumer.subscribe(name);
      await consumer.start();
      while (!this.isPaused) {
        for (const message of await consumer.receive({ maxMessages: 1, invisibleDurationMs: invisibleMs })) {
          const acknowledge = () => (trouble === 'noCommit' ? undefined : consumer.ack(message));
          await handler(message).then(acknowledge, () => {});
        }
      }
    } else {
      const calls = kind === 'orderly' ? { orderlyHandler: handler } : { handler };
      const pops = kind === 'pop' && { clientRebalance: false, popInvisibleTime: invisibleMs };
      const consumer = new PushConsumer({ ...own, ...calls, ...pops, ...(trouble === 'slow' && { concurrency: 1 }) });
      consumer.subscribe(name);
      await consumer.start();
      this.onPause = () => consumer.pause();
    }
  }
}

async function diagnoses(trouble: Trouble, isBusy: boolean): Promise<Record<string, string>> {
  const clock = new FakeClock(Date.UTC(2030, 0, 1));
  const kinds = KINDS.filter((kind) => kind in EXPECTED[trouble]);
  const server = await startBroker({
    clock,
    topics: Object.fromEntries(kinds.map((kind) => [kind, { readQueueNums: 1, writeQueueNums: 1 }])),
  });
  const context = server.broker.internals;
  context.requestModes.set({ topic: 'pop', consumerGroup: 'pop', mode: 'POP', popShareQueueNum: 0 });
  for (const kind of kinds) {
    // Only pops declare a time. An operator's comes first, so a hang is reported within a long invisible time too.
    const pops = kind === 'pop' || kind === 'simple' || kind === 'fifo';
    if (trouble === 'longJob' && !pops) context.subscriptions.change(kind, ALL_TOPICS, { handlerMs: 300_000 });
    if ((trouble === 'hang' || trouble === 'slow') && pops) {
      context.subscriptions.change(kind, ALL_TOPICS, { handlerMs: 60_000 });
    }
  }
  const all: Application[] = [];
  const launch = (): Application => {
    all.push(new Application(server.namesrvAddress, `process${all.length}`, clock.now()));
    return all.at(-1)!;
  };
  const start = (kind: Kind): Application => {
    const application = launch();
    application.consume(kind, trouble, kind).catch((error) => assert.ok(application.isKilled, error));
    return application;
  };
  const step = async (): Promise<void> => {
    for (const one of [clock, ...all.filter(({ isKilled }) => !isKilled).map((running) => running.clock)]) {
      one.advance(STEP_MS);
    }
    // A request and its answer each take a turn of the event loop.
    for (let turn = 0; turn < 12; turn++) await setImmediate();
  };
  const stepping = async <T>(work: Promise<T>): Promise<T> => {
    let isOver = false;
    const result = work.finally(() => {
      isOver = true;
    });
    for (let turn = 0; turn < 16 && !isOver; turn++) await setImmediate();
    while (!isOver) await step();
    return await result;
  };
  try {
    const producer = new Producer({ client: launch().client, group: 'PID' });
    await stepping(producer.start());
    const send = (body: string) => Promise.all(kinds.map((topic) => producer.send({ topic, body })));
    let running = kinds.map(start);
    for (let ms = 0; ms < RUN_MS; ms += STEP_MS) {
      const sent: string[] = [];
      if (ms === 5000) sent.push('first', 'odd', 'third', ...Array(trouble === 'slow' ? 40 : 0).fill('more'));
      // A request that waits when its consumer pauses takes one more batch.
      if (ms === 30_000 && (trouble === 'exit' || trouble === 'pause')) sent.push('late');
      if (ms === 40_000 && (trouble === 'exit' || trouble === 'pause')) sent.push('later');
      if (ms > 5000 && ms % 2000 === 0 && isBusy) sent.push('more');
      for (const body of sent) await stepping(send(body));
      for (const application of ms === 20_000 ? running : []) {
        if (trouble === 'exit') application.kill();
        application.isPaused = trouble === 'pause';
        if (application.isPaused) application.onPause();
      }
      // An ordered consumer gets its queue only when the lock of the last one has expired, unless that is released.
      if (trouble === 'crashLoop' && ms > 0 && ms % 20_000 === 0) {
        for (const application of running) application.kill();
        context.locks.removeGroup('orderly');
        running = kinds.map(start);
      }
      await step();
    }
    const found: Record<string, string> = {};
    const [broker, groups] = await stepping(Promise.all([brokerSnapshot(context), groupSnapshots(context)]));
    for (const kind of kinds) {
      const about = diagnose(broker, groups).filter(({ figures }) => {
        return figures['group'] === kind || figures['subject'] === `${kind}@${kind}`;
      });
      const named = about.map(({ figures, id, text }) => {
        return `${id} ${figures['cause'] ?? WORDS.find(([words]) => words.test(text))?.[1] ?? ''}`.trim();
      });
      found[kind] = [...new Set(named)].join(', ');
      const { msgId } = about.find(({ figures }) => figures['msgId'])?.figures ?? {};
      if (msgId === undefined || (trouble !== 'hang' && trouble !== 'poison')) continue;
      const odd = (await server.messages(kind)).find((message) => message.text() === 'odd');
      if (msgId !== odd?.msgId && kind !== 'pop') found[kind] += ' at another message';
    }
    return found;
  } finally {
    for (const application of all) application.kill();
    await stepping(server.stop());
  }
}

for (const [trouble, byKind] of Object.entries(EXPECTED)) {
  for (const isBusy of [true, false]) {
    test(`doctor names the trouble "${trouble}" in each kind of consumer, on ${isBusy ? 'a busy' : 'an idle'} topic`, async () => {
      const expected = Object.entries(byKind).map(([kind, says]) => [
        kind,
        Array.isArray(says) ? says[isBusy ? 0 : 1] : says,
      ]);
      assert.deepEqual(await diagnoses(trouble as Trouble, isBusy), Object.fromEntries(expected));
    });
  }
}
