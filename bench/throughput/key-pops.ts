// Compares pops in order by key with unordered pops of the same messages.

import { drivePops } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';
import { each, Peer } from '../scale/peer.ts';

const KEYS = 10_000;
const MESSAGES = 300_000;

const topicOf = (queues: number): string => `BenchPopKeys${queues}`;

export async function fillKeys(addr: string, queues: number): Promise<void> {
  const topic = topicOf(queues);
  await createTopic(addr, topic, queues);
  const peer = await Peer.open(Number(addr.split(':').at(-1)));
  const body = Buffer.alloc(128, 'x');
  const send = (i: number) => peer.send(topic, (i % KEYS) % queues, `__SHARDINGKEY\x01order-${i % KEYS}\x02`, body);
  await each(MESSAGES, 256, send).finally(() => peer.close());
}

/** A Java broker ignores the wish for order by key, and orders by queue. */
export async function compareKeyPops(
  run: { addr: string; broker: string } & Record<'pid' | 'seconds' | 'warmup', number>,
  queues: number,
): Promise<Record<string, number>> {
  const shape = {
    ...run,
    topic: topicOf(queues),
    conns: 4,
    window: 64,
    batch: 32,
    invisibleMs: 60_000,
    ack: true,
    count: 0,
  };
  const ordered = await drivePops({ ...shape, byKey: true });
  const unordered = await drivePops(shape);
  return {
    'ordered msg/s': ordered.perSecond,
    'unordered msg/s': unordered.perSecond,
    'ordered in % of unordered': (100 * ordered.perSecond) / unordered.perSecond,
    'broker CPU µs/msg': ordered.serverCpuMicros / ordered.messages,
    'unordered broker CPU µs/msg': unordered.serverCpuMicros / unordered.messages,
  };
}
