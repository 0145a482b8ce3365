// Lists one broker's dead letters that were not replayed, and replays them: to their group alone, or to their original
// topic. It shares the choice of the way, and the record of what was replayed, with `gantry dead-letters replay`.

import { MAX_SINGLE_REPLAYS, replayTarget, replayToPops } from '../../../broker/index.ts';
import { applyReplay, deadLetterTopic, planReplay, ReceivedMessage } from '../../../client/index.ts';
import { GantryError, groupBy, nextTurn } from '../../../common/index.ts';
import { normalTopicOf, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic, matcherOfKind } from '../../../protocol/index.ts';
import type { DeadLetterRow, MessageDetail, Replayed, Sent } from '../api.ts';
import type { Call } from './call.ts';
import { logChange, sendEncoded } from './changes.ts';
import { type Input, missing, Refusal } from './input.ts';
import { messageRow, readFrom, requested } from './records.ts';

/** One request looks at this many of the oldest dead letters. */
const MAX_READ = 2000;
const MAX_READ_BYTES = 32 * 1024 * 1024;
const READS_PER_TURN = 100;
/** One request replays at most this many, for at most this long. The page then asks again. */
const MAX_REPLAYED = 200;
const MAX_REPLAY_MS = 2000;

/** The brokers on which a replay runs. A second one could send the same dead letters. */
const replaying = new WeakSet<object>();

export function deadLetterOrigin({ topic, properties }: StoredMessage): MessageDetail['deadLetter'] {
  const prefix = deadLetterTopic('');
  if (!topic.startsWith(prefix)) return undefined;
  const group = topic.slice(prefix.length);
  const from = properties.get(PropertyName.RETRY_TOPIC);
  return { group, topic: from && normalTopicOf(from, group) };
}

export async function deadLetters(call: Call): Promise<{ now: number; waiting: number; rows: DeadLetterRow[] }> {
  const { clock, replayed, store } = call.context;
  const group = call.input.required('name');
  const part = { now: clock.now(), waiting: 0, rows: [] as DeadLetterRow[] };
  for await (const message of notReplayed(call, group)) part.rows.push(rowOf(message));
  for (const id of queueIdsOf(call, deadLetterTopic(group))) {
    const end = store.maxOffsetInQueue(deadLetterTopic(group), id);
    part.waiting += Math.max(0, end - replayed.start(group, id) - replayed.singles(group, id).size);
  }
  return part;
}

/** Returns whether a dead letter passes the request's `kind` of error and its `filter`. */
export function isChosen(input: Input, row: DeadLetterRow): boolean {
  const filter = input.text('filter')?.trim().toLowerCase() ?? '';
  const texts = [row.error, row.origin, row.id, row.tag, row.keys, row.preview];
  const kind = input.text('kind');
  return (
    (kind === undefined || matcherOfKind(kind)(row.error || '–')) &&
    texts.some((text) => text?.toLowerCase().includes(filter))
  );
}

export async function resend(call: Call): Promise<Sent> {
  const { message } = await requested(call);
  const group = deadLetterOrigin(message)?.group;
  if (group === undefined) throw new Refusal(400, 'This message is not a dead letter.');
  return await recording(call, group, async (done) => {
    const sent = await sendAgain(call, message);
    if (isDurable(sent)) done.push(message);
    return sent;
  });
}

/** Replays the chosen dead letters that were stored by the time `until`, so one that fails again is not taken twice. */
export function replay(call: Call): Promise<Replayed> {
  const { context, input } = call;
  const group = input.required('name');
  const until = input.whole('until') ?? missing('until');
  const endMs = context.peerClock.monotonic() + MAX_REPLAY_MS;
  return recording(call, group, async (done) => {
    for await (const message of notReplayed(call, group)) {
      if (message.storeTimestamp > until || !isChosen(input, rowOf(message))) continue;
      const sent = await sendAgain(call, message);
      if (!isDurable(sent)) throw new Refusal(503, `The copy of ${sent.id} is not durable: ${sent.status}.`);
      if (done.push(message) >= MAX_REPLAYED || context.peerClock.monotonic() > endMs) break;
    }
    return { count: done.length };
  });
}

/** Runs `work`, and records the dead letters that it has put into `done`, even if it fails. */
async function recording<T>(call: Call, group: string, work: (done: StoredMessage[]) => Promise<T>): Promise<T> {
  const { context } = call;
  const { replayed } = context;
  if (replaying.has(context)) throw new Refusal(409, 'Another replay is running. Try again.');
  if (queueIdsOf(call, deadLetterTopic(group)).some((id) => replayed.singles(group, id).size >= MAX_SINGLE_REPLAYS)) {
    throw new Refusal(
      409,
      `${MAX_SINGLE_REPLAYS} were replayed out of order. Run: gantry dead-letters replay ${group}`,
    );
  }
  const done: StoredMessage[] = [];
  replaying.add(context);
  try {
    return await work(done);
  } finally {
    replaying.delete(context);
    for (const [queueId, letters] of groupBy(done, (one) => one.queueId)) replayed.add(group, queueId, letters);
    if (done.length > 0) await Promise.all([replayed.saved(), context.offsets.saved()]);
  }
}

async function* notReplayed(call: Call, group: string): AsyncGenerator<StoredMessage> {
  const { peerClock, replayed, store } = call.context;
  const topic = deadLetterTopic(group);
  call.visitor.requireMessages(topic);
  let reads = 0;
  let count = 0;
  let bytes = 0;
  for (const queue of queueIdsOf(call, topic)) {
    const singles = replayed.singles(group, queue);
    for (let offset = replayed.start(group, queue); count < MAX_READ && bytes < MAX_READ_BYTES; ) {
      if (++reads % READS_PER_TURN === 0) await nextTurn(peerClock);
      const found = await readFrom(store, { topic, queue, offset });
      if (found === undefined) break;
      const { message } = found;
      offset = found.next;
      if (singles.get(message.queueOffset) === message.physicalOffset) continue;
      count++;
      bytes += message.storeSize;
      yield message;
    }
  }
}

function queueIdsOf({ context }: Call, topic: string): number[] {
  return Array.from({ length: context.topics.select(topic)?.writeQueueNums ?? 0 }, (_, id) => id);
}

function rowOf(message: StoredMessage): DeadLetterRow {
  const error = message.properties.get(PropertyName.LAST_ERROR) ?? '';
  return {
    ...messageRow(message),
    origin: deadLetterOrigin(message)?.topic ?? '',
    error,
    kind: error || '–',
  };
}

function isDurable({ status }: Sent): boolean {
  return !status.endsWith('_TIMEOUT');
}

async function sendAgain(call: Call, message: StoredMessage): Promise<Sent> {
  const { context, input, visitor } = call;
  const { group, topic } = deadLetterOrigin(message)!;
  if (input.oneOf('to', ['group', 'topic']) === 'topic') {
    return await sendTo(call, message, topic ?? missing('The property RETRY_TOPIC'));
  }
  visitor.requireChange('Sub', 'Group', group);
  const target = replayTarget(context, group, topic ?? '');
  const facts = { targetOf: () => target, isOnlyReader: () => target.isOnlyReader === true };
  const way = await planReplay(group, message.properties, facts);
  // Where the broker can't tell how the group reads, the command warns, which a page would hardly show.
  if ('refusal' in way || (target.topic ?? target.isPopped ?? target.refusal) === undefined) {
    throw new Refusal(409, 'This group does not read a retry topic. Send the message to its topic.');
  }
  if ('topic' in way) return await sendTo(call, message, way.topic);
  const stored = await replayToPops(context, group, message);
  if (typeof stored === 'string') throw new Refusal(409, stored);
  logChange(context.logger, visitor, `sent a message to ${stored.topic}`);
  return { id: message.messageId, offsetId: stored.offsetMsgId, status: 'SUCCESS' };
}

async function sendTo(call: Call, message: StoredMessage, topic: string): Promise<Sent> {
  if (!isRetryTopic(topic) || call.input.text('to') === 'topic') call.visitor.requireChange('Pub', 'Topic', topic);
  const queues = queueIdsOf(call, topic).map((queueId) => ({ topic, brokerName: '', queueId }));
  const queue = { topic: message.topic, brokerName: '', queueId: message.queueId };
  const { sent } = await applyReplay(new ReceivedMessage(message, { queue }), topic, async (copy, selector) => {
    const sent = await sendEncoded(call, copy, queues.length === 0 ? undefined : selector?.(queues).queueId);
    return { sent, queue, offsetMsgId: sent.offsetId };
  }).catch((error) => Promise.reject(error instanceof GantryError ? new Refusal(409, `${error.message}.`) : error));
  return sent;
}
