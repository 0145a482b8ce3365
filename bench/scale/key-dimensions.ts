// The dimensions of a group that is ordered by key.

import assert from 'node:assert/strict';
import { decodeMessages } from '../../src/message/index.ts';
import { createTopics, type Dimension, deleteGroup, GROUP, type Target, TOPIC } from './dimension.ts';
import { each } from './peer.ts';

/** In each round, this many messages of other keys must get past the stuck ones. */
const FLOWING = 1000;
const QUEUES = 16;
const MAX_GROWTH_BYTES = 32_000_000;

const keyed = (key: string): string => `__SHARDINGKEY\x01${key}\x02`;

function sendFlowing({ admin }: Target, round: number, flowing: number): Promise<void> {
  return each(flowing, 100, (i) => admin.send(TOPIC, i % QUEUES, keyed(`flowing-${round}-${i}`), `${round} ${i}`));
}

/** Acknowledges all but the stuck messages, which stay out for an hour. The creation has sent those of round 0. */
async function flowPast(target: Target, round: number, flowing: number): Promise<void> {
  const { admin } = target;
  if (round > 0) await sendFlowing(target, round, flowing);
  const open = new Set(Array.from({ length: flowing }, (_, i) => `${round} ${i}`));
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

/** Any reader of a backlog fills the read cache. This does so beforehand, so that the growth is that of the keys. */
async function pullFirstQueue({ admin }: Target): Promise<void> {
  const fields = { consumerGroup: 'readers', topic: TOPIC, queueId: 0, maxMsgNums: 32, subscription: '*', sysFlag: 4 };
  const pulls = Math.floor((await admin.end(TOPIC)) / 32);
  await each(pulls, 16, (i) => admin.must('PULL_MESSAGE', { ...fields, queueOffset: 32 * i }));
}

/** `keyOf` gives the number of each stuck message's key. */
function stuck(
  name: string,
  count: number,
  keyOf: (i: number) => number,
  flowingOf = (_: Target) => FLOWING,
): Dimension {
  return {
    name,
    count,
    async create(target) {
      await createTopics(target, [TOPIC], {}, QUEUES);
      await each(target.count, 500, (i) => target.admin.send(TOPIC, keyOf(i) % QUEUES, keyed(`order-${keyOf(i)}`)));
      await sendFlowing(target, 0, flowingOf(target));
      await pullFirstQueue(target);
    },
    use: (target, round) => flowPast(target, round, flowingOf(target)),
    remove: (target) => deleteGroup(target, GROUP),
  };
}

export const KEY_DIMENSIONS: readonly Dimension[] = [
  { ...stuck('stuck-key', 1_000_000, () => 0), maxGrowthBytes: MAX_GROWTH_BYTES },
  {
    ...stuck(
      'flowing-keys',
      100_000,
      () => 0,
      ({ count }) => count,
    ),
    maxGrowthBytes: MAX_GROWTH_BYTES,
  },
  { ...stuck('open-keys', 100_000, (i) => i), maxGrowthBytes: MAX_GROWTH_BYTES },
];
