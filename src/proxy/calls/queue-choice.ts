// Which queue a message goes to, and which broker is asked for messages. RocketMQ: MessageQueueSelector.

import { javaStringHash, type Random } from '../../common/index.ts';
import type { TopicQueues } from '../brokers/brokers.ts';

const READ = 4;
const WRITE = 2;

export function readable({ perm }: TopicQueues): boolean {
  return (perm & READ) !== 0;
}

export function writable({ perm }: TopicQueues): boolean {
  return (perm & WRITE) !== 0;
}

function isNear(data: TopicQueues): boolean {
  return writable(data) && data.isAway !== true;
}

export interface Queue {
  readonly brokerName: string;
  readonly queueId: number;
}

/** A queue to send to: always the same one for a key, as long as the queues are the same. Undefined if none can be written. */
export function queueToWrite(queues: readonly TopicQueues[], key: string, random: Random): Queue | undefined {
  const isOpen = key === '' && queues.some(isNear) ? isNear : writable;
  let count = 0;
  for (const data of queues) if (isOpen(data)) count += data.writeQueueNums;
  if (count === 0) return undefined;
  let index = key === '' ? random.int(count) : consistentHash(javaStringHash(key), count);
  for (const data of queues) {
    if (!isOpen(data)) continue;
    const { brokerName, writeQueueNums } = data;
    if (index < writeQueueNums) return { brokerName, queueId: index };
    index -= writeQueueNums;
  }
  return undefined;
}

/** A broker to receive from: the one that is named, if it can be read, else another one. */
export function brokerToRead(queues: readonly TopicQueues[], name: string, random: Random): string | undefined {
  const open = queues.filter((data) => readable(data) && data.readQueueNums > 0);
  if (open.some(({ brokerName }) => brokerName === name)) return name;
  return open.length === 0 ? undefined : open[random.int(open.length)]!.brokerName;
}

const MULTIPLIER = 2862933555777941757n;
const TWO_31 = 2 ** 31;

/** Guava's jump hash, as in Java's proxy. So a message group gets the same queue through either proxy. */
export function consistentHash(key: number, buckets: number): number {
  let state = BigInt.asIntN(64, BigInt(key));
  for (let candidate = 0; ; ) {
    state = BigInt.asIntN(64, MULTIPLIER * state + 1n);
    const fraction = (Number(BigInt.asUintN(64, state) >> 33n) + 1) / TWO_31;
    const next = Math.trunc((candidate + 1) / fraction);
    if (next < 0 || next >= buckets) return candidate;
    candidate = next;
  }
}
