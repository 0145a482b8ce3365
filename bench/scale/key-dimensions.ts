// The dimensions of a group that is ordered by key.

import assert from 'node:assert/strict';
import { decodeMessages } from '../../src/message/index.ts';
import { createTopics, type Dimension, deleteGroup, GROUP, type Target, TOPIC } from './dimension.ts';
import { each } from './peer.ts';

/** In each round, this many messages of other keys must get past the stuck ones. */
const FLOWING = 1000;
const QUEUES = 16;
const MAX_GROWTH_BYTES = 128_000_000;

const keyed = (key: string): string => `__SHARDINGKEY\x01${key}\x02`;

/** Acknowledges all but the stuck messages, which stay out for an hour. */
async function flowPast({ admin }: Target, round: number, flowing: number, keys: number): Promise<void> {
  const open = new Set<string>();
  await each(flowing, 100, (i) => {
    open.add(`${round} ${i}`);
    return admin.send(TOPIC, i % QUEUES, keyed(`flowing-${round}-${i % keys}`), `${round} ${i}`);
  });
  const common = { consumerGroup: GROUP, topic: TOPIC };
  const wants = {
    queueId: -1,
    maxMsgNums: 32,
    pollTime: 1000,
    invisibleTime: 3_600_000,
    order: true,
    gantryOrder: 'key',
  };
  for (const endMs = Date.now() + 600_000; open.size > 0; assert.ok(Date.now() < endMs, 'other keys are stopped')) {
    const { body, extFields: ext = {} } = await admin.ask('POP_MESSAGE', { ...common, ...wants });
    const acks: Array<Promise<unknown>> = [];
    for (const { body: text, queueId, queueOffset: offset } of decodeMessages(body)) {
      if (!open.delete(Buffer.from(text).toString())) continue;
      const extraInfo = `${offset} ${ext['popTime']} ${ext['invisibleTime']} ${ext['reviveQid']} 0 broker-a ${queueId}`;
      acks.push(admin.must('ACK_MESSAGE', { ...common, queueId, offset, extraInfo }));
    }
    await Promise.all(acks);
  }
  await admin.must('GET_BROKER_RUNTIME_INFO', { gantryReport: true });
}

/** `keyOf` gives the number of each stuck message's key. */
function stuck(name: string, count: number, keyOf: (i: number) => number): Dimension {
  return {
    name,
    count,
    maxGrowthBytes: MAX_GROWTH_BYTES,
    async create(target) {
      await createTopics(target, [TOPIC], {}, QUEUES);
      await each(target.count, 500, (i) => target.admin.send(TOPIC, keyOf(i) % QUEUES, keyed(`order-${keyOf(i)}`)));
    },
    use: (target, round) => flowPast(target, round, FLOWING, 8 * QUEUES),
    remove: (target) => deleteGroup(target, GROUP),
  };
}

export const KEY_DIMENSIONS: readonly Dimension[] = [
  stuck('stuck-key', 1_000_000, () => 0),
  {
    ...stuck('flowing-keys', 100_000, () => 0),
    use: (target, round) => flowPast(target, round, target.count, target.count),
  },
  stuck('open-keys', 100_000, (i) => i),
];
