// Moves one store from Java to Gantry and back while delayed messages, timers, transactions, retries and pops are
// pending. Each step compares all content with the previous step, and consumers must resume where they were.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Row } from '../child.ts';
import { assertAcknowledged, assertContains, assertSame, type Drained, drained, ofTopic } from '../drained.ts';
import { call, splitAddress, storedMessages } from '../probe.ts';
import { indexesOf, indexOf, propertiesOf, range, received, sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { JavaSession } from '../steps.ts';
import type { BrokerOptions, RunningBroker, SystemKind } from '../system.ts';
import { until } from '../wait.ts';
import { all, Hand } from './pop.ts';

export const CONF: NonNullable<BrokerOptions['conf']> = {
  enableConsumeQueueExt: true,
  mappedFileSizeConsumeQueueExt: 4096,
  mapperFileSizeBatchConsumeQueue: 460,
  enableLmq: true,
  enableMultiDispatch: true,
  enablePropertyFilter: true,
  enableCalcFilterBitMap: true,
  mappedFileSizeTimerLog: 52 * 10 + 20,
  compactionMappedFileSize: 20_240,
  compactionCqMappedFileSize: 460,
  compactionScheduleInternal: 1000,
  flushConsumerOffsetInterval: 500,
  timerFlushIntervalMs: 1000,
  transactionCheckInterval: 1000,
  transactionTimeOut: 3000,
  transactionOpBatchInterval: 300,
  transactionCheckMax: 1000,
  // Level 2 is for delayed messages, level 3 and 4 for what a consumer refuses: all lasts until the next broker is there.
  messageDelayLevel: '1s 8s 8s 8s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s',
};
const TOPICS = [
  'topic AllFifo',
  'topic AllBatch +queue.type=BatchCQ',
  'topic AllCompact +cleanup.policy=COMPACTION',
  'topic AllLite +message.type=LITE +lite.topic.expiration=60',
  'group G-Lite +lite.bind.topic=AllLite',
];
/** What lies still: it is compared field by field. */
const STILL = { topics: 'AllPlain,AllBatch,AllLight', light: '%LMQ%a,%LMQ%b' };
const KEYS = 5;
const LONG_MS = 300_000;
const PATIENCE_MS = 60_000;
const GET_ALL_CONSUMER_OFFSET = 43;

/** Indexes of the messages of a round begin there. */
const firstOf = (round: number): number => round * 100;

export class Journey {
  readonly #env: Env;
  readonly #session: JavaSession;
  readonly #isKilled: boolean;
  #hand: Hand | undefined;
  #still: Drained = new Map();
  readonly #sends: Row[] = [];
  /** What is to be delivered in each topic where things are under way. */
  readonly #due = { AllDelay: [] as number[], AllTimer: [] as number[], AllTrans: [] as number[] };
  /** Transactions that nobody has ended. */
  readonly #open: number[] = [];
  #popped: Row[] = [];
  #lite: string[] = [];

  constructor(env: Env, isKilled: boolean) {
    this.#env = env;
    this.#isKilled = isKilled;
    this.#session = new JavaSession(env.java);
  }

  async close(): Promise<void> {
    await this.#hand?.close();
    await this.#session.close();
  }

  /** What a broker does with what the one before left, and takes itself. */
  async round(broker: RunningBroker, round: number, isLast: boolean): Promise<void> {
    const { namesrvAddr: namesrv, kind } = broker;
    if (round === 0) await this.#lites(broker, TOPICS);
    else assertSame(await this.#drainStill(namesrv), this.#still, `${kind} reads what was there`);
    await this.#arrived(broker);
    await this.#send(namesrv, round);
    await this.#consume(namesrv, round);
    await this.#pop(broker, round, isLast);
    await this.#popLite(broker, round);
    await this.#compacted(namesrv, round);
    if (isLast) await this.#endTransactions(broker);
    const still = await this.#drainStill(namesrv);
    assertContains(still, this.#still, `${kind} appends`);
    assertAcknowledged(still, this.#sends);
    assert.equal(ofTopic(still, '%LMQ%a').length, 6 * (round + 1));
    this.#still = still;
  }

  /** A broker ends what the first round has left under way, and takes nearly nothing new. */
  async end(broker: RunningBroker): Promise<void> {
    assertSame(await this.#drainStill(broker.namesrvAddr), this.#still, `${broker.kind} reads what was there`);
    await this.#compacted(broker.namesrvAddr, 0);
    const held = this.#popped;
    assert.deepEqual(await this.#hand!.change('AllPop', held, 1000), all(held.length));
    await this.#popLite(broker, 1);
    await this.#endTransactions(broker);
    assert.deepEqual(indexesOf(await this.#hand!.pop('AllPop', held.length, PATIENCE_MS, LONG_MS)), indexesOf(held));
  }

  async #drainStill(namesrv: string): Promise<Drained> {
    return drained(await this.#session.run('drain', { namesrv, ...STILL }));
  }

  async #lites(broker: RunningBroker, steps: readonly string[]): Promise<Row[]> {
    const { namesrvAddr: namesrv, brokerAddr, brokerName } = broker;
    const all = [`on ${brokerAddr} ${brokerName}`, ...steps].join(';');
    return await this.#session.run('lite', { namesrv, broker: brokerAddr, topic: 'AllLite', steps: all });
  }

  async #send(namesrv: string, round: number): Promise<void> {
    const start = firstOf(round);
    const produce = async (topic: string, count: number, more: Record<string, string | number | boolean> = {}) => {
      const options = { namesrv, topic, prefix: `r${round}`, start, count, keys: true, tags: 'TagA,TagB', ...more };
      const rows = sent(await this.#session.run('produce', options));
      for (const row of rows) assert.equal(row['status'], 'SEND_OK');
      return rows;
    };
    this.#sends.push(...(await produce('AllPlain', 20, { unicode: true })));
    for (const [i, type] of ['ZLIB', 'LZ4', 'ZSTD'].entries()) {
      const large = { size: 8000, 'compress-type': type, start: start + 20 + 2 * i };
      this.#sends.push(...(await produce('AllPlain', 2, large)));
    }
    await produce('AllPlain', 8, { mode: 'batch', batch: 4, start: start + 26 });
    // One batch for each queue: RocketMQ has no minimum for an empty batch queue.
    await produce('AllBatch', 16, { mode: 'batch', batch: 4 });
    this.#sends.push(...(await produce('AllLight', 6, { 'multi-dispatch': '%LMQ%a;%LMQ%a,%LMQ%b' })));
    await produce('AllCompact', 20, { keys: false, 'key-count': KEYS, queue: 0 });
    await produce('AllRetry', 3);
    await produce('AllPop', 6);
    await produce('AllFifo', 3, { queue: 0 });
    await produce('AllDelay', 5, { 'delay-level': 2 });
    await produce('AllTimer', 5, { 'timer-ms': 10_000, 'timer-step-ms': 200 });
    await produce('AllTimer', 2, { 'timer-ms': 3_600_000, start: start + 50 });
    this.#due.AllDelay.push(...range(start, start + 5));
    this.#due.AllTimer.push(...range(start, start + 5));
    const transactions = {
      namesrv,
      topic: 'AllTrans',
      group: 'T-All',
      count: 6,
      start,
      local: 'commit,rollback,unknown',
    };
    await this.#session.run('transact', { ...transactions, leave: true });
    for (const i of range(start, start + 6)) {
      if (i % 3 === 0) this.#due.AllTrans.push(i);
      if (i % 3 === 2) this.#open.push(i);
    }
  }

  /** Waits for what is due, and looks that nothing else came. */
  async #arrived(broker: RunningBroker): Promise<void> {
    for (const [topic, due] of Object.entries(this.#due)) {
      if (due.length === 0) continue;
      let repeats = 0;
      const rows = await until(`${due.length} different messages in ${topic}`, async () => {
        if ((await storedMessages(broker.brokerAddr, topic)) < due.length + repeats) return false;
        const all = received(await this.#session.run('drain', { namesrv: broker.namesrvAddr, topics: topic }));
        repeats = all.length - new Set(indexesOf(all)).size;
        return all.length >= due.length + repeats && all;
      });
      // RocketMQ may ask once more about a transaction that has just been ended, and then delivers it twice.
      const isOnce = topic !== 'AllTrans' || broker.kind !== 'java';
      const indexes = isOnce ? this.#delivered(rows) : [...new Set(indexesOf(rows))];
      assert.deepEqual(
        indexes,
        due.toSorted((a, b) => a - b),
        `${topic} at ${broker.kind}`,
      );
    }
  }

  /** Which messages came; deliveries of the last seconds before a kill may be done again. */
  #delivered(rows: readonly Row[]): number[] {
    return this.#isKilled ? [...new Set(indexesOf(rows))] : indexesOf(rows);
  }

  /** A group with an SQL92 filter, broadcasting, and one that refuses everything once, then for good. */
  async #consume(namesrv: string, round: number): Promise<void> {
    const start = firstOf(round);
    const sql = "TAGS = 'TagA' AND index >= 0";
    const filtered = { namesrv, topic: 'AllPlain', group: 'G-Filter', sql, count: 17 };
    const own = range(start, start + 34).filter((i) => i % 2 === 0);
    assert.deepEqual(indexesOf(received(await this.#session.run('lite-pull', filtered))), own);
    const broadcast = { namesrv, topic: 'AllLight', group: 'G-Broadcast', model: 'broadcast', count: 6 };
    assert.deepEqual(indexesOf(received(await this.#session.run('consume', broadcast))), range(start, start + 6));
    const refusing = { namesrv, topic: 'AllRetry', group: 'G-Retry', 'fail-first': 99, 'max-reconsume': 1 };
    const again = round === 0 ? [] : range(start - 100, start - 97);
    const rows = received(await this.#session.run('consume', { ...refusing, count: 3 + again.length }));
    assert.deepEqual(this.#delivered(rows), [...again, ...range(start, start + 3)]);
    for (const row of rows) assert.equal(row['reconsumeTimes'], indexOf(row) < start ? 1 : 0);
    if (round === 0) return;
    const dead = received(await this.#session.run('drain', { namesrv, topics: '%DLQ%G-Retry' }));
    assert.deepEqual(
      this.#delivered(dead),
      range(0, round).flatMap((i) => range(firstOf(i), firstOf(i) + 3)),
    );
  }

  /** Half of what was popped is still under way when the broker goes; in order, the first of three is acknowledged. */
  async #pop(broker: RunningBroker, round: number, isLast: boolean): Promise<void> {
    this.#hand ??= new Hand(this.#env, broker);
    const hand = this.#hand;
    const start = firstOf(round);
    const before = this.#popped;
    if (before.length > 0) {
      assert.deepEqual(
        await hand.change('AllPop', before, 1000),
        before.map(() => 'OK'),
      );
    }
    const rows = await hand.pop('AllPop', 6 + before.length, PATIENCE_MS, LONG_MS);
    assert.deepEqual(indexesOf(rows), [...indexesOf(before), ...range(start, start + 6)]);
    this.#popped = isLast ? [] : rows.filter((row) => indexOf(row) >= start + 3);
    const ended = rows.filter((row) => !this.#popped.includes(row));
    assert.deepEqual(
      await hand.acknowledge('ack', 'AllPop', ended),
      ended.map(() => 'OK'),
    );

    // After a kill the committed offset alone tells.
    if (round > 0 && !this.#isKilled) {
      assert.deepEqual(await hand.pop('AllFifo', 1, 0, 1000, { attempt: 'another' }), [], 'the queue is closed');
    }
    const inOrder = await hand.pop('AllFifo', 3, PATIENCE_MS, LONG_MS, { attempt: 'mine' });
    assert.deepEqual(indexesOf(inOrder), fifo(round).slice(0, 3));
    assert.deepEqual(await hand.acknowledge('ack', 'AllFifo', inOrder.slice(0, 1)), ['OK']);
  }

  async #popLite(broker: RunningBroker, round: number): Promise<void> {
    const bodies = ['x', 'y', 'z'].map((name) => `${name}${round}`);
    const count = this.#lite.length + bodies.length;
    const rows = await this.#lites(broker, [
      `ctl COMPLETE_ADD c${round} a`,
      `send a ${bodies.join(' ')}`,
      `pop c${round} ${count} 60000 5000`,
      `ack ${[...this.#lite, ...bodies.slice(0, 2)].join(' ')}`,
    ]);
    const popped = rows.flatMap((row) => (row['popped'] === undefined ? [] : [String(row['popped'])]));
    assert.deepEqual(popped, [...this.#lite, ...bodies]);
    this.#lite = bodies.slice(2);
  }

  async #compacted(namesrv: string, round: number): Promise<void> {
    const rows = received(await this.#session.run('drain', { namesrv, topics: 'AllCompact' }));
    const newest = new Map(rows.map((row) => [propertiesOf(row)['KEYS'], indexOf(row)]));
    const last = firstOf(round) + 20;
    assert.deepEqual([...newest.values()].sort(), range(last - KEYS, last), 'the newest of each key');
  }

  /** A producer of the group comes back and says that all is to be committed. */
  async #endTransactions(broker: RunningBroker): Promise<void> {
    this.#due.AllTrans.push(...this.#open);
    const options = { namesrv: broker.namesrvAddr, topic: 'AllTrans', group: 'T-All', check: 'commit' };
    const producer = this.#env.java.start('transact', options);
    await this.#arrived(broker);
    await producer.close();
  }
}

/** The ordered messages left at a round's pop. Each earlier round has added three and acknowledged one. */
function fifo(round: number): number[] {
  return range(0, round + 1)
    .flatMap((i) => range(firstOf(i), firstOf(i) + 3))
    .slice(round);
}

/** Offsets are saved now and then: what a kill would take is waited for. */
export async function offsetsSaved(broker: RunningBroker): Promise<void> {
  await until('all offsets are saved', async () => {
    const { body } = await call(broker.brokerAddr, GET_ALL_CONSUMER_OFFSET);
    // The file is missing for a moment during each save, between two renames.
    const file = await readFile(join(broker.storeDir, 'config/lmqConsumerOffset.json'), 'utf8').catch(() => '');
    const saved = offsetsIn(file);
    return saved !== '' && saved === offsetsIn(body.toString('utf8'));
  });
}

/** Returns the offsets of the groups that pull, one line for each topic. */
export async function offsetsOfGroups(broker: RunningBroker): Promise<string[]> {
  const { body } = await call(broker.brokerAddr, GET_ALL_CONSUMER_OFFSET);
  return offsetsIn(body.toString('utf8'))
    .split('\n')
    .filter((line) => /^All\w+@G-(Filter|Retry) /.test(line));
}

function offsetsIn(text: string): string {
  const table = /"offsetTable":\{([\s\S]*?\})\s*\}/.exec(text)?.[1] ?? '';
  return [...table.matchAll(/"([^"]+@[^"]+)":\{([^}]*)\}/g)]
    .map(([, key, offsets]) => `${key} ${offsets!.replaceAll(/["\s]/g, '').split(',').sort()}`)
    .sort()
    .join('\n');
}

async function travel(env: Env, order: readonly SystemKind[], isKilled: boolean): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv(env.sutKind);
  const options = {
    storeDir: join(env.dir, 'store'),
    smallFiles: true,
    brokerName: 'all-broker',
    conf: CONF,
    namesrvAddr,
  };
  const journey = new Journey(env, isKilled);
  let port: number | undefined;
  for (const [round, kind] of order.entries()) {
    const broker = await env.startBroker(kind, port === undefined ? options : { ...options, port });
    port = splitAddress(broker.brokerAddr)[1];
    await journey.round(broker, round, round === order.length - 1);
    if (isKilled) {
      await offsetsSaved(broker);
      await broker.kill();
    } else await broker.stop();
  }
  await journey.close();
}

export const allKinds: Suite = {
  name: 'all-kinds',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    {
      name: 'every kind of message goes from Java to Gantry and back, each stopped',
      run: async (env) => await travel(env, ['java', env.sutKind, 'java'], false),
    },
    {
      name: 'every kind of message goes from Gantry to Java and back, each killed',
      run: async (env) => await travel(env, [env.sutKind, 'java', env.sutKind], true),
    },
  ],
};
