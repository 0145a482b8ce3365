// Answers GANTRY_DEAD_LETTER_MESSAGE: an operator moves the message at which a group stands to its dead letters.
//
//   find the queue ─► store the dead letter, durably ─► reset the queue to the next message ─► tell the consumer
//
// A failure in between leaves a dead letter whose message is still to be delivered, and never the reverse. An offset
// can't skip a single message, so one in the middle of a batch takes the unfinished ones before it along.

import { CHANGE_JOBS } from '../../../auth/index.ts';
import { countOf, listText } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { MovedMessage } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { putInternal } from '../../base/internal-put.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import { expectTimelySyncs } from '../../base/requests/timely-syncs.ts';
import { selectLater, splitMessagesOf } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { moveForward } from '../../state/offset/move-forward.ts';
import { findBlocking, unblock } from './blocking-key.ts';
import { deadLetterOf, makeDeadLetterTopic } from './dead-letter-copy.ts';

export type MoveContext = Pick<
  BrokerContext,
  | 'config'
  | 'consumers'
  | 'locks'
  | 'logger'
  | 'offsets'
  | 'unconsumed'
  | 'peerClock'
  | 'pop'
  | 'rights'
  | 'store'
  | 'storeHost'
  | 'topics'
  | 'recordEvent'
>;

/** A message is searched among this many that a consumer holds. Java's batches have at most 1,024. */
const MAX_BATCH = 1024;
const MAX_BATCH_BYTES = 64 * 1024 * 1024;

export function deadLetterHead(context: MoveContext, request: Request): void {
  const { code, header } = request;
  const caller = context.rights.callerOf(request);
  const group = header.required('group');
  const id = header.required('msgId');
  const isPreview = !header.bool('apply', false);
  const by = senderOf(request);
  const withEarlier = header.bool('withEarlier', false);
  answerLater(request, async (responder) => {
    if (context.consumers.find(group)?.isBroadcasting) {
      refuse(ResponseCode.SYSTEM_ERROR, `group ${group} broadcasts, so it has no dead letters`);
    }
    const blocking = await findBlocking(context, group, id);
    const messages =
      (blocking && [blocking.message]) ??
      (await findFromHead(context, group, id, 1)) ??
      (await findFromHead(context, group, id, MAX_BATCH)) ??
      refuse(ResponseCode.QUERY_NOT_FOUND, 'the message blocks no queue of the group');
    for (const message of messages) context.rights.expectMessage(caller, code, message, CHANGE_JOBS, group);
    const { messageId: msgId, queueId, queueOffset, topic } = messages.at(-1)!;
    const earlier = messages.slice(0, -1).map(({ messageId }) => messageId);
    if (earlier.length > 0 && !withEarlier) {
      refuse(
        ResponseCode.SYSTEM_ERROR,
        `message ${msgId} is not the first unfinished one in its queue; --with-earlier also moves the ${countOf(earlier.length, 'message')} before it: ${listText(earlier)}`,
      );
    }
    const deliveredTo = context.offsets.find(group, topic)?.flows?.get(queueId)?.deliveredTo ?? 0;
    const repeated = Math.max(0, deliveredTo - queueOffset - 1);
    const plan = { msgId, topic, queueId, queueOffset, repeated, isOrdered: context.locks.hasLiveLock(group) };
    const moved: MovedMessage = {
      ...plan,
      ...(blocking && { key: blocking.key }),
      ...(earlier.length > 0 && { earlier }),
      outcome: isPreview ? 'preview' : await move(context, group, messages, by, blocking !== undefined),
    };
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(moved)));
  });
}

/** Returns the offset of a queue's first unfinished message. An unordered pop has none that blocks. */
function headOf({ offsets, pop, store }: MoveContext, group: string, topic: string, queueId: number): number {
  const order = pop.pending.queries.orderOf({ group, topic, queueId });
  if (order === 'key' || order === 'none') return -1;
  const flow = offsets.find(group, topic)?.flows?.get(queueId);
  const committed = offsets.query(group, topic, queueId);
  if (flow?.isWaiting) return Math.max(flow.head, committed);
  return committed < 0 ? -1 : Math.max(committed, store.minOffsetInQueue(topic, queueId));
}

/** Returns the unfinished messages of a queue up to the one with this id, if that is among the first `depth` of them. */
async function findFromHead(
  context: MoveContext,
  group: string,
  id: string,
  depth: number,
): Promise<StoredMessage[] | undefined> {
  const { consumers, offsets, unconsumed, store } = context;
  for (const topic of new Set([...offsets.topicsOf(group), ...(consumers.find(group)?.subscriptions.keys() ?? [])])) {
    const { committed, flows } = offsets.find(group, topic) ?? {};
    for (const queueId of new Set([...(committed?.keys() ?? []), ...(flows?.keys() ?? [])])) {
      const head = headOf(context, group, topic, queueId);
      if (head < 0 || head >= store.maxOffsetInQueue(topic, queueId)) continue;
      const filter = unconsumed.filterOf({ group, topic, queueId });
      const end = Math.max(head + 1, flows?.get(queueId)?.deliveredTo ?? 0);
      const held: StoredMessage[] = [];
      for (let offset = head, bytes = 0; offset < end && held.length < depth && bytes < MAX_BATCH_BYTES;) {
        const maxMessages = depth - held.length;
        const selected = await selectLater(store, topic, queueId, offset, maxMessages, MAX_BATCH_BYTES, filter);
        for (const message of await splitMessagesOf(store, selected, { offset, maxMessages })) {
          if (held.length > 0 && message.queueOffset >= end) break;
          held.push(message);
          if (message.messageId === id || message.offsetMessageId === id.toUpperCase()) return held;
        }
        offset = Math.max(offset + 1, selected.nextBeginOffset);
        bytes += selected.totalBytes;
      }
    }
  }
  return undefined;
}

async function move(
  context: MoveContext,
  group: string,
  messages: readonly StoredMessage[],
  by: string,
  blocksKey: boolean,
): Promise<MovedMessage['outcome']> {
  const { logger, recordEvent } = context;
  const message = messages.at(-1)!;
  const { messageId, queueId, queueOffset, topic } = message;
  for (const one of messages) await storeDeadLetter(context, group, one);
  const msgIds = messages.map((one) => one.messageId);
  const more = messages.length > 1 ? ` So is each unfinished message before it (${messages.length - 1}).` : '';
  const text = `Message ${messageId} of ${topic} is moved to the dead letters of ${group}.${more}`;
  const ranges = [{ queueId, from: messages[0]!.queueOffset, to: queueOffset + 1 }];
  logger.warn(`${text} Requested by ${by}`);
  recordEvent({ kind: 'dead-lettered', text, topic, group, by, count: msgIds.length, ranges, msgIds });
  if (blocksKey) return (await unblock(context, group, message)) ? 'fetched' : 'finished-meanwhile';
  if (headOf(context, group, topic, queueId) > queueOffset) return 'finished-meanwhile';
  return (await moveForward(context, group, topic, new Map([[queueId, queueOffset + 1]]))) ? 'fetched' : 'pending';
}

async function storeDeadLetter(context: MoveContext, group: string, message: StoredMessage): Promise<void> {
  const { store, storeHost } = context;
  expectTimelySyncs(store);
  const copy = deadLetterOf(group, message, 1);
  await makeDeadLetterTopic(context, group);
  const failure = await new Promise<string | undefined>((resolve) => {
    putInternal(store, copy, storeHost, (status, _, reason) =>
      resolve(status === PutMessageStatus.PUT_OK ? undefined : reason),
    );
  });
  if (failure !== undefined) {
    refuse(ResponseCode.SYSTEM_ERROR, `the dead letter is not stored safely, so the message stays: ${failure}`);
  }
}
