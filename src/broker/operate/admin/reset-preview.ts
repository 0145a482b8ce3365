// Counts what a reset skips and repeats, for its preview and for the history. The counts are those of `gantry lag`: they
// leave out what the group's filter rejects, and know what it has finished beyond its offset.

import { countOf, GantryError, sumBy } from '../../../common/index.ts';
import { EXPECTED_FIELD, type QueueReset } from '../../../protocol/index.ts';
import { type Request, ResponseCode, toJsonBytes } from '../../../remoting/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { FilterScan } from '../../state/unconsumed/filter-scan.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { GroupSource } from '../diagnosis/group-snapshots.ts';
import { stayingRetries } from '../jobs/staying-retries.ts';

export type PreviewContext = GroupSource & Pick<BrokerContext, 'recordEvent'>;
type ScannedKeys = NonNullable<ReturnType<PreviewContext['pop']['pending']['queries']['scannedKeys']>>;

/** A new master usually has rebuilt its job tables within this time. */
const MAX_REBUILD_WAIT_MS = 1000;

const MAX_READ_BYTES = 32 * 1024 * 1024;

/** Answers GANTRY_PREVIEW_RESET, which has the fields of a reset. */
export function previewReset(context: PreviewContext, request: Request): void {
  const { header } = request;
  const { store, topics } = context;
  const group = header.required('group');
  const topic = header.required('topic');
  const onlyId = header.intOr('queueId', -1);
  const offset = header.longOr('offset', -1);
  const ms = header.longOr('timestamp', -1);
  const config = topics.select(topic) ?? refuse(ResponseCode.TOPIC_NOT_EXIST, `Topic ${topic} does not exist`);
  answerLater(request, async (responder) => {
    const steps: QueueReset[] = [];
    for (let queueId = 0; queueId < config.readQueueNums; queueId++) {
      if (onlyId >= 0 && queueId !== onlyId) continue;
      let to = offset >= 0 ? offset : store.maxOffsetInQueue(topic, queueId);
      if (offset < 0 && ms >= 0) to = await store.offsetInQueueByTime(topic, queueId, ms, 'LOWER');
      steps.push(await stepOf(context, { group, topic, queueId }, to));
    }
    await context.pop.pending.queries.rebuilt(context.peerClock, MAX_REBUILD_WAIT_MS);
    const retries = await stayingRetries(context, { group, topic }, steps);
    const body = toJsonBytes(steps.map((step, at) => (at === 0 ? { ...step, retries } : step)));
    responder.respond(ResponseCode.SUCCESS, null, { [EXPECTED_FIELD]: true }, body);
  });
}

/**
 * Counts what a reset does, before the offsets change. The returned function adds the reset to the history, and gets the
 * queues that are really moved.
 */
export async function prepareEvent(
  context: PreviewContext,
  { by, group, topic }: Record<'by' | 'group' | 'topic', string>,
  targets: ReadonlyMap<number, number>,
  isBroadcast: boolean,
): Promise<(moved: ReadonlyMap<number, number>) => void> {
  if (isBroadcast) {
    const text = `Group ${group} is reset in ${topic}. It broadcasts, so what is skipped or repeated differs by member.`;
    return () => context.recordEvent({ kind: 'reset', text, topic, group, by });
  }
  const all: QueueReset[] = [];
  for (const [queueId, to] of targets) all.push(await stepOf(context, { group, topic, queueId }, to));
  return (moved) => {
    const steps = all.filter(({ queueId }) => moved.has(queueId));
    const ranges = steps.filter(({ from, to }) => from < to).map(({ queueId, from, to }) => ({ queueId, from, to }));
    const count = sumBy(steps, (step) => step.skipped);
    const repeated = sumBy(steps, (step) => step.repeated);
    const text = `Group ${group} is reset in ${topic}. It skips ${countOf(count, 'message')}, and gets ${repeated} again.`;
    context.recordEvent({ kind: 'reset', text, topic, group, by, count, ranges });
  };
}

async function stepOf(context: PreviewContext, queue: GroupQueue, to: number): Promise<QueueReset> {
  const { clock, config, offsets, unconsumed, store, subscriptions } = context;
  const { group, queueId, topic } = queue;
  const committed = offsets.query(group, topic, queueId);
  const end = store.maxOffsetInQueue(topic, queueId);
  const from = Math.max(committed, store.minOffsetInQueue(topic, queueId));
  const isSubscribed = subscriptions.isSubscribed(group, topic);
  const scan = isSubscribed && unconsumed.isFiltered(queue) ? new FilterScan(unconsumed.filterOf(queue)) : undefined;
  // A reset is the way past an unreadable message, so that must not fail it. Such a message counts as wanted.
  if (scan !== undefined) {
    await Promise.allSettled([unconsumed.examine(queue), scan.extend(clock, store, topic, queueId, to)]);
  }
  const wanted = (start: number, stop: number): number =>
    start < stop ? (scan?.count(start, stop) ?? stop - start) : 0;
  const lagAfter = wanted(to, end);
  // A group that has not come to this broker yet would get every message.
  const open = isSubscribed ? unconsumed.between(queue, from, end) : { count: wanted(from, end) };
  const keys = context.pop.pending.queries.scannedKeys(queue);
  const cutsKeys = keys !== undefined && from < to && to < keys.scanned;
  const counted = cutsKeys ? await unfinishedBefore(context, queue, keys, from, to) : undefined;
  // A reset forgets all that is known of the messages from its target on, so each of them is delivered.
  const beforeTarget = cutsKeys ? (counted ?? keys.unfinishedBetween(from, to)) : open.count - lagAfter;
  const skipped = from < to ? Math.max(0, beforeTarget) : 0;
  const repeated = from < to && !cutsKeys ? 0 : Math.max(0, lagAfter - (open.count - skipped));
  const isEstimate = (cutsKeys && counted === undefined) || 'isEstimate' in open || scan?.isEstimate(to, end) === true;
  const counts = { skipped, repeated, lagAfter, ...(isEstimate && { isEstimate }) };
  return { brokerName: config.brokerName, queueId, hasOffset: committed >= 0, from, to, ...counts };
}

/**
 * Counts the unfinished messages of a group that is ordered by key, which takes their keys. Returns undefined if they are
 * too many to read, or cannot be read.
 */
async function unfinishedBefore(
  { store, unconsumed }: PreviewContext,
  queue: GroupQueue,
  keys: ScannedKeys,
  from: number,
  to: number,
): Promise<number | undefined> {
  let count = 0;
  let bytes = 0;
  try {
    for await (const batch of batchesFrom(store, queue.topic, queue.queueId, from, to, unconsumed.filterOf(queue))) {
      for (const { properties, queueOffset, storeSize } of batch) {
        const key = keys.find(keys.nameOf(queueOffset, properties));
        if (key !== undefined && queueOffset >= key.offset) count++;
        bytes += storeSize;
      }
      if (bytes > MAX_READ_BYTES) return undefined;
    }
  } catch (error) {
    if (error instanceof GantryError) return undefined;
    throw error;
  }
  return count;
}
