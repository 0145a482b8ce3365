// Single requests around a run: how long a person waits from the start of the broker's process to the first message that it has
// accepted; topics; how much a topic holds, and when.

import { setTimeout as delay } from 'node:timers/promises';
import { type Topics, topicNames } from '../../src/cli/bench/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { PROTOCOL_FIELDS } from '../../src/remoting/peer-protocol.ts';
import { call, RawConnection } from '../../test/interop/probe.ts';
import type { RunningBroker, System } from '../../test/interop/system.ts';

const LIMIT_MS = 180_000;

/** Sends to `addr` until a message is accepted; the ms since the call. */
export async function firstAcceptedSend(addr: string): Promise<number> {
  const start = performance.now();
  for (;;) {
    const accepted = await call(
      addr,
      RequestCode.SEND_MESSAGE_V2,
      {
        a: 'PID_bench',
        b: 'FirstSend',
        c: 'TBW102',
        d: '4',
        e: '0',
        f: '0',
        g: String(Date.now()),
        h: '0',
        i: '',
        j: '0',
        k: 'false',
        m: 'false',
      },
      Buffer.from('first'),
    ).then(
      (answer) => answer.code === 0,
      () => false,
    );
    const elapsed = performance.now() - start;
    if (accepted) return elapsed;
    if (elapsed > LIMIT_MS) throw new Error(`${addr} accepted nothing within ${LIMIT_MS / 1000} s`);
    await delay(2);
  }
}

/** Starts a broker on a store as it comes, with no settings but `conf`; and the ms from exec to the first message that it has accepted. */
export async function startTimed(
  system: System,
  storeDir: string,
  conf: Record<string, string> = {},
): Promise<{ broker: RunningBroker; firstSendMs: number }> {
  let first: Promise<number> | undefined;
  const spawned = (addr: string): void => {
    first = firstAcceptedSend(addr);
    first.catch(() => {});
  };
  const broker = await system.startBroker({ storeDir, plain: true, conf, spawned });
  return { broker, firstSendMs: await first! };
}

/** Creates a topic with so many queues, and waits until the broker has it. */
export async function createTopic(addr: string, topic: string, queues: number, attributes = ''): Promise<void> {
  const answer = await call(
    addr,
    RequestCode.UPDATE_AND_CREATE_TOPIC,
    {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: String(queues),
      writeQueueNums: String(queues),
      perm: '6',
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: '0',
      order: 'false',
      attributes,
      force: 'false',
    },
    undefined,
    30_000,
  );
  if (answer.code !== 0) throw new Error(`topic ${topic} was not created: code ${answer.code} ${answer.remark ?? ''}`);
}

export async function setQuota(addr: string, resource: string, limits: Record<string, number | null>): Promise<void> {
  const answer = await call(
    addr,
    RequestCode.GANTRY_SET_QUOTA,
    { ...PROTOCOL_FIELDS, resource },
    Buffer.from(JSON.stringify(limits)),
  );
  if (answer.code !== 0) throw new Error(`the quota of ${resource} was not set: ${answer.remark ?? answer.code}`);
}

export async function createAll(addr: string, topics: Topics): Promise<void> {
  for (const topic of topicNames(topics)) await createTopic(addr, topic, topics.queues);
}

/** Waits until the topics hold `expected` messages; the ms that took. @throws if they hold more, or less for too long. */
export async function untilDispatched(
  addr: string,
  topic: string | string[],
  queues: number,
  expected: number,
): Promise<number> {
  const start = performance.now();
  for (;;) {
    const found = await storedIn(addr, [topic].flat(), queues);
    const elapsed = performance.now() - start;
    if (found === expected) return elapsed;
    if (found > expected || elapsed > LIMIT_MS) {
      throw new Error(`${topic} holds ${found} messages, and ${expected} were accepted`);
    }
    await delay(2);
  }
}

async function storedIn(addr: string, topics: readonly string[], queues: number): Promise<number> {
  const connection = new RawConnection(addr);
  let total = 0;
  try {
    for (const topic of topics) {
      const ends = Array.from({ length: queues }, (_, queueId) =>
        connection.request(RequestCode.GET_MAX_OFFSET, { topic, queueId: String(queueId) }),
      );
      for (const { fields } of await Promise.all(ends)) total += Number(fields['offset']);
    }
    return total;
  } finally {
    connection.close();
  }
}
