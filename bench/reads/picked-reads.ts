// The workloads of shared-log.ts in which the broker chooses the records: filters, look-ups and timers that fall due.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { RawConnection } from '../../test/interop/probe.ts';
import { createTopic, untilDispatched } from '../load/requests.ts';
import type { Figures, Target } from '../throughput/workloads.ts';
import type { SharedLogWorkload } from './shared-log.ts';

const TOPIC = 'BenchPicked';
const QUEUES = 8;
const KINDS = 20;
const BODY = Buffer.alloc(256, 'x');
/** One such message follows each timed one. It stands for 19 messages of other topics. */
const OTHER_BODY = Buffer.alloc(8192, 'x');
const TIMER_LEAD_MS = 6000;

type Fields = Record<string, string | number>;
/** Makes one request or several, and returns how many operations that was. */
type Step = (connection: RawConnection, lane: number, addr: string) => Promise<number>;

const random = (below: number): number => Math.floor(Math.random() * below);

function ask(connection: RawConnection, code: number, fields: Fields, body?: Buffer) {
  const texts: Record<string, string> = {};
  for (const name in fields) texts[name] = String(fields[name]);
  return connection.request(code, texts, body);
}

/** Returns the record's physical offset. */
async function send(connection: RawConnection, topic: string, n: number, more: Fields, body = BODY): Promise<number> {
  const properties = Object.entries({ ...more, UNIQ_KEY: String(n).padStart(32, '0'), WAIT: 'true' });
  const i = properties.map(([name, value]) => `${name}\u0001${value}\u0002`).join('');
  const header = { a: 'PID_bench', b: topic, c: 'TBW102', d: 4, e: n % QUEUES, f: 0, g: Date.now(), h: 0, i };
  for (; ; await delay(20)) {
    const { code, fields, remark } = await ask(connection, RequestCode.SEND_MESSAGE_V2, header, body);
    if (code === ResponseCode.SUCCESS) return Number.parseInt(fields['msgId']!.slice(16), 16);
    assert.equal(code, ResponseCode.SYSTEM_BUSY, remark);
  }
}

async function inLanes(addr: string, lanes: number, work: (connection: RawConnection, lane: number) => Promise<void>) {
  const connection = new RawConnection(addr);
  await Promise.all(Array.from({ length: lanes }, (_, lane) => work(connection, lane))).finally(() =>
    connection.close(),
  );
}

async function measured({ pid }: Target, work: () => Promise<number>): Promise<Figures> {
  const began = performance.now();
  const cpuBefore = cpuMicros(pid);
  const done = await work();
  return {
    'done/s': (1000 * done) / (performance.now() - began),
    'broker CPU µs/msg': (cpuMicros(pid) - cpuBefore) / done,
  };
}

function repeating(name: string, title: string, step: Step): SharedLogWorkload {
  const run: SharedLogWorkload['run'] = (target, { seconds }) =>
    measured(target, async () => {
      const end = performance.now() + 1000 * seconds;
      let done = 0;
      await inLanes(target.addr, QUEUES, async (connection, lane) => {
        while (performance.now() < end) {
          const operations = await step(connection, lane, target.addr);
          done += operations;
        }
      });
      return done;
    });
  return { name, title, run };
}

/** Reads a queue once, and counts the messages that were examined. */
function filtering(perQueue: number, expressionType: string, subscription: string): Step {
  const pull = { consumerGroup: 'GID_picked', topic: TOPIC, maxMsgNums: 32, sysFlag: 4, expressionType, subscription };
  return async (connection, queueId) => {
    let found = 0;
    for (let queueOffset = 0; queueOffset < perQueue;) {
      const header = { ...pull, queueId, queueOffset, commitOffset: 0, suspendTimeoutMillis: 0, subVersion: 1 };
      const { body, fields } = await ask(connection, RequestCode.PULL_MESSAGE, header);
      for (let at = 0; at < body.length; at += body.readInt32BE(at)) found++;
      queueOffset = Number(fields['nextBeginOffset']);
    }
    assert.equal(found, Math.ceil(perQueue / KINDS));
    return perQueue;
  };
}

export function dueTimers(count: number): SharedLogWorkload {
  let rounds = 0;
  return {
    name: 'timers',
    title: `${count} timed messages fall due in one second; they are a twentieth of the log`,
    async run(target) {
      const { addr } = target;
      const topic = `BenchDue${rounds++}`;
      for (const name of [topic, 'BenchBetween']) await createTopic(addr, name, QUEUES);
      const dueMs = 1000 * Math.ceil((Date.now() + TIMER_LEAD_MS) / 1000);
      await inLanes(addr, 64, async (connection, lane) => {
        for (let n = lane; n < count; n += 64) {
          await send(connection, topic, n, { TIMER_DELIVER_MS: dueMs });
          await send(connection, 'BenchBetween', n, {}, OTHER_BODY);
        }
      });
      // A broker may deliver up to one step of its wheel early.
      await delay(Math.max(0, dueMs - 1000 - Date.now()));
      return await measured(target, () => untilDispatched(addr, topic, QUEUES, count).then(() => count));
    },
  };
}

/** The first workload stores the `count` messages that the others read too. */
export function pickedReads(count: number): SharedLogWorkload[] {
  const stored = new Map<string, { positions: number[]; fromMs: number; toMs: number }>();
  const prepare = async ({ addr }: Target): Promise<void> => {
    await createTopic(addr, TOPIC, QUEUES);
    const positions = new Array<number>(count);
    const fromMs = Date.now();
    await inLanes(addr, 64, async (connection, lane) => {
      for (let n = lane; n < count; n += 64) {
        const amount = Math.floor(n / QUEUES) % KINDS;
        positions[n] = await send(connection, TOPIC, n, { KEYS: `order-${n}`, TAGS: `kind${amount}`, amount });
      }
    });
    stored.set(addr, { positions, fromMs, toMs: Date.now() });
    await untilDispatched(addr, TOPIC, QUEUES, count);
  };
  return [
    { ...repeating('tag', 'a tag filter takes 1 of 20', filtering(count / QUEUES, 'TAG', 'kind0')), prepare },
    repeating('sql', 'an SQL filter takes 1 of 20', filtering(count / QUEUES, 'SQL92', 'amount < 1')),
    repeating('key', 'look-ups by key', async (connection) => {
      const key = `order-${random(count)}`;
      const query = { topic: TOPIC, key, maxNum: 32, beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER };
      assert.ok((await ask(connection, RequestCode.QUERY_MESSAGE, query)).body.includes(key));
      return 1;
    }),
    repeating('id', 'look-ups by id', async (connection, _lane, addr) => {
      const n = random(count);
      const query = { topic: TOPIC, offset: stored.get(addr)!.positions[n]! };
      assert.ok((await ask(connection, RequestCode.VIEW_MESSAGE_BY_ID, query)).body.includes(`order-${n}`));
      return 1;
    }),
    repeating('time', 'look-ups by time', async (connection, queueId, addr) => {
      const { fromMs, toMs } = stored.get(addr)!;
      const query = { topic: TOPIC, queueId, timestamp: fromMs + random(toMs - fromMs) };
      assert.equal((await ask(connection, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, query)).code, ResponseCode.SUCCESS);
      return 1;
    }),
  ];
}
