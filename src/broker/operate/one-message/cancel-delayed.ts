// Answers GANTRY_CANCEL_MESSAGE: an operator cancels a delayed message by its id, without a recall handle. A timed
// message gets the same cancellation as from a recall. A delay level has no such thing, so its message is noted in a
// table (schedule/cancelled-messages.ts).

import { crc32, listText, timeText } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { type CancelledMessage, isWaitingTopic, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { type Request, ResponseCode, refuseOutdated } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { cancellationOf } from '../../produce/send/cancellation.ts';
import { storeCancellation } from '../../produce/send/recall-message.ts';
import type { SendDeduplication } from '../../produce/send/send-deduplication.ts';
import { deleteKey } from '../../produce/timer/timer-put.ts';
import { type Copy, isRecall, Search, type SearchContext } from '../trace/copies.ts';

export type CancelContext = SearchContext &
  Pick<BrokerContext, 'clock' | 'config' | 'logger' | 'rights' | 'schedule' | 'storeHost' | 'timer' | 'recordEvent'>;

/** A message that is due within this time may already be on its way. */
const MIN_LEFT_MS = 1000;
const MAX_NAMED = 32;
const TELLING_PROPERTIES = [
  PropertyName.KEYS,
  PropertyName.TAGS,
  PropertyName.DELAY,
  PropertyName.TIMER_DELAY_SEC,
  PropertyName.TIMER_DELAY_MS,
  PropertyName.TIMER_DELIVER_MS,
];

const fail = (text: string): never => refuse(ResponseCode.SYSTEM_ERROR, text);
const tooLate = (reason: string): never => refuseOutdated(`it is too late to cancel, because ${reason}`);

export function cancelDelayed(
  context: CancelContext,
  request: Request,
  deduplication: SendDeduplication | undefined,
): void {
  const { code, header } = request;
  const caller = context.rights.callerOf(request);
  const topic = header.required('topic');
  const id = header.required('msgId');
  const isPreview = !header.bool('apply', false);
  const by = senderOf(request);
  answerLater(request, async (responder) => {
    const search = new Search(context);
    const found = (await search.copies(id, topic)).filter(({ group }) => group === undefined);
    if (!search.isComplete) fail([...search.notes].join(' '));
    // A key finds messages too, but may name several.
    const named = found.find((copy) => copy.messageId === id || copy.offsetMessageId === id.toUpperCase());
    if (named === undefined) refuse(ResponseCode.QUERY_NOT_FOUND, 'there is no such message');
    // The request may name the topic in which the message waits, and not the topic to which it was sent.
    const withId = found.filter(({ messageId }) => messageId === named.messageId);
    for (const copy of withId) context.rights.expectMessage(caller, code, copy, ['Update']);
    const copies = copiesOf(context, named, id, withId);
    if (copies.some((copy) => !isWaitingTopic(copy.topic))) tooLate('the message is in its topic already');
    // A producer that has repeated its send may have stored the message twice, and the timer rolls one with a long delay.
    const waiting = copies.filter((copy) => [SCHEDULE_TOPIC, TIMER_TOPIC].includes(copy.topic) && !isRecall(copy));
    if (waiting.length === 0) fail('the message is not delayed');
    const open = waiting.filter((copy) => !isCancelled(context, copy, copies));
    const dueMs = Math.min(...waiting.map((copy) => dueOf(context, copy)));
    if (open.length > 0 && dueMs < context.clock.now() + MIN_LEFT_MS)
      tooLate(`the message is due at ${timeText(dueMs)}`);
    const { messageId: msgId } = named;
    // An earlier attempt may have failed to make its cancellation durable, so all of them are repeated.
    if (!isPreview) await cancelAll(context, waiting, deduplication);
    if (!isPreview && open.length > 0) {
      const text = `Message ${msgId} of ${topic}, which was due at ${timeText(dueMs)}, is cancelled.`;
      context.logger.warn(`${text} Requested by ${by}`);
      context.recordEvent({ kind: 'cancelled', text, topic, by, count: 1, msgIds: [msgId] });
    }
    const offsetMsgIds = waiting.map((copy) => copy.offsetMessageId);
    const answer: CancelledMessage = { msgId, topic, dueMs, wasCancelled: open.length === 0, offsetMsgIds };
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(answer)));
  });
}

/**
 * Returns the copies of one message, and the recalls of its id. A producer that fills one object several times gives
 * different messages the same id. Only an offset id tells those apart.
 */
function copiesOf(context: CancelContext, named: Copy, id: string, withId: Copy[]): Copy[] {
  const messages = Map.groupBy(
    withId.filter((copy) => isWaitingTopic(copy.topic) && !isRecall(copy)),
    contentOf,
  );
  if (messages.size < 2 || (named.messageId !== id && !isWaitingTopic(named.topic))) return withId;
  const namesOf = (lists: readonly Copy[][]): string =>
    listText(
      lists.map(([copy]) => describe(context, copy!)),
      MAX_NAMED,
    );
  if (named.messageId === id || isRecall(named)) {
    fail(
      `${messages.size} different messages have this id, so name one by its offset id: ${namesOf([...messages.values()])}`,
    );
  }
  const own = messages.get(contentOf(named))!;
  const alike = [...messages.values()].filter((other) => other !== own && mayShareSlot(context, own[0]!, other[0]!));
  if (alike.length > 0) fail(`the timer could also cancel these messages, which have the same id: ${namesOf(alike)}`);
  return withId.filter((copy) => isRecall(copy) || own.includes(copy));
}

/** It is the same for a repeated send, and for a copy that the timer has rolled. */
function contentOf({ body, properties }: Copy): string {
  return JSON.stringify([body.length, crc32(body), ...TELLING_PROPERTIES.map((name) => properties.get(name))]);
}

function describe(context: CancelContext, copy: Copy): string {
  const isDelayed = [SCHEDULE_TOPIC, TIMER_TOPIC].includes(copy.topic);
  return `${copy.offsetMessageId} (${isDelayed ? `due at ${timeText(dueOf(context, copy))}` : 'not waiting'})`;
}

/**
 * A cancellation takes every message with its id in its slot. One for a long delay also passes through earlier slots.
 */
function mayShareSlot({ clock, config, timer }: CancelContext, own: Copy, other: Copy): boolean {
  if (own.topic !== TIMER_TOPIC || other.topic !== TIMER_TOPIC) return false;
  const isRolled = slotOf(own) - clock.now() >= config.timerRollWindowSlot * timer.precisionMs;
  return slotOf(own) === slotOf(other) || (isRolled && slotOf(other) > clock.now());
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

async function cancelAll(
  context: CancelContext,
  copies: readonly Copy[],
  deduplication: SendDeduplication | undefined,
): Promise<void> {
  const { schedule } = context;
  const timed = new Map(copies.filter(({ topic }) => topic === TIMER_TOPIC).map((copy) => [slotOf(copy), copy]));
  for (const copy of copies) if (copy.topic === SCHEDULE_TOPIC) schedule.cancelled.add(copy, dueOf(context, copy));
  for (const copy of timed.values()) await recall(context, copy, deduplication);
}

async function recall(context: CancelContext, copy: Copy, deduplication: SendDeduplication | undefined): Promise<void> {
  const { config, storeHost, timer } = context;
  const slotMs = slotOf(copy);
  const { messageId, sentTo: topic } = copy;
  const key = deleteKey(config, topic, messageId);
  if (!timer.mayRecall(slotMs)) fail('the timer is off, or is delivering the message');
  const handle = { topic, brokerName: config.brokerName, timestamp: String(slotMs + 1), messageId };
  const failure = await new Promise<string | undefined>((resolve) => {
    const cancellation = cancellationOf(context, handle, key, slotMs, '', storeHost);
    storeCancellation(context, cancellation, slotMs, deduplication, (status, reason) =>
      resolve(status === PutMessageStatus.PUT_OK ? undefined : reason),
    );
  });
  if (failure !== undefined) fail(`the cancellation is not stored safely: ${failure}`);
}
