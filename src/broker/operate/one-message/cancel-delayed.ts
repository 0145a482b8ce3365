// Answers GANTRY_CANCEL_MESSAGE: an operator cancels a delayed message by its id, without a recall handle. A timed
// message gets the same delete order as from a recall. A delay level has no such thing, so its message is noted in a table
// (schedule/cancelled-messages.ts).

import { timeText } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { type CancelledMessage, isWaitingTopic, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { isLost, PutMessageStatus } from '../../../store/index.ts';
import { putInternal } from '../../base/internal-put.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { orderOf } from '../../produce/send/recall-message.ts';
import { deleteKey } from '../../produce/timer/timer-put.ts';
import { type Copy, isRecall, Search, type SearchContext } from '../trace/copies.ts';

export type CancelContext = SearchContext &
  Pick<BrokerContext, 'clock' | 'config' | 'logger' | 'schedule' | 'storeHost' | 'timer' | 'recordEvent'>;

/** A message that is due within this time may already be on its way. */
const MIN_LEFT_MS = 1000;

const fail = (text: string): never => refuse(ResponseCode.SYSTEM_ERROR, text);

export function cancelDelayed(context: CancelContext, request: Request): void {
  const { header } = request;
  const [topic, id, isPreview] = [header.required('topic'), header.required('msgId'), !header.bool('apply', false)];
  const by = senderOf(request);
  answerLater(request, async (responder) => {
    const search = new Search(context);
    const found = (await search.copies(id, topic)).filter(({ group }) => group === undefined);
    if (!search.isComplete) fail([...search.notes].join(' '));
    // A key finds messages too, but may name several.
    const named = found.find((copy) => copy.messageId === id || copy.offsetMessageId === id.toUpperCase());
    const copies = found.filter(({ messageId }) => messageId === named?.messageId);
    if (named === undefined) refuse(ResponseCode.QUERY_NOT_FOUND, 'there is no such message');
    if (copies.some((copy) => !isWaitingTopic(copy.topic))) fail('the message is in its topic already');
    // A producer that has repeated its send may have stored the message twice, and the timer rolls one with a long delay.
    const waiting = copies.filter((copy) => [SCHEDULE_TOPIC, TIMER_TOPIC].includes(copy.topic) && !isRecall(copy));
    if (waiting.length === 0) fail('the message is not delayed');
    const open = waiting.filter((copy) => !isCancelled(context, copy, copies));
    const dueMs = Math.min(...waiting.map((copy) => dueOf(context, copy)));
    if (open.length > 0 && dueMs < context.clock.now() + MIN_LEFT_MS) fail(`the message is due at ${timeText(dueMs)}`);
    const { messageId: msgId } = named;
    // An earlier attempt may have failed to make its cancellation durable, so all of them are repeated.
    if (!isPreview) await cancelAll(context, waiting);
    if (!isPreview && open.length > 0) {
      const text = `Message ${msgId} of ${topic}, which was due at ${timeText(dueMs)}, is cancelled.`;
      context.logger.warn(`${text} ${by} has asked for it`);
      context.recordEvent({ kind: 'cancelled', text, topic, by, count: 1, msgIds: [msgId] });
    }
    const answer: CancelledMessage = { msgId, topic, dueMs, wasCancelled: open.length === 0 };
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(answer)));
  });
}

const slotOf = ({ properties }: Copy): number => Number(properties.get(PropertyName.TIMER_OUT_MS));

function dueOf({ schedule }: CancelContext, copy: Copy): number {
  if (copy.topic === SCHEDULE_TOPIC) return copy.storeTimestamp + schedule.delayOf(copy.queueId + 1);
  return slotOf(copy);
}

function isCancelled({ schedule }: CancelContext, copy: Copy, all: readonly Copy[]): boolean {
  if (copy.topic === SCHEDULE_TOPIC) return schedule.cancelled.atMs(copy) !== undefined;
  return all.some((other) => isRecall(other) && slotOf(other) === slotOf(copy));
}

async function cancelAll(context: CancelContext, copies: readonly Copy[]): Promise<void> {
  const { schedule } = context;
  const timed = new Map(copies.filter(({ topic }) => topic === TIMER_TOPIC).map((copy) => [slotOf(copy), copy]));
  for (const copy of copies) if (copy.topic === SCHEDULE_TOPIC) schedule.cancelled.add(copy, dueOf(context, copy));
  for (const copy of timed.values()) await recall(context, copy);
}

async function recall(context: CancelContext, copy: Copy): Promise<void> {
  const { config, store, storeHost, timer } = context;
  const [slotMs, { messageId, sentTo: topic }] = [slotOf(copy), copy];
  const key = deleteKey(config, topic, messageId);
  if (!timer.cancel(slotMs, key)) fail('the timer is off, or is delivering the message');
  const handle = { topic, brokerName: config.brokerName, timestamp: String(slotMs + 1), messageId };
  const failure = await new Promise<string | undefined>((resolve) => {
    putInternal(store, orderOf(context, handle, key, slotMs, '', storeHost), storeHost, (status, result, reason) => {
      if (isLost(status, result)) timer.uncancel(slotMs, key);
      resolve(status === PutMessageStatus.PUT_OK ? undefined : reason);
    });
    timer.noted();
  });
  if (failure !== undefined) fail(`the cancellation is not stored safely: ${failure}`);
}
