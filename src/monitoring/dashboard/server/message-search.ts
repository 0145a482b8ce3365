// Finds messages on one broker. cluster-messages.ts joins the results of all.

import { attempt } from '../../../common/index.ts';
import { decodeMessages, decodeOffsetMessageId, type StoredMessage } from '../../../message/index.ts';
import type { MessageRow, Place } from '../api.ts';
import type { Call } from './call.ts';
import { missing, Refusal } from './input.ts';
import type { MessageSource, MessageSourceCall } from './message-source.ts';
import { messageRow, placeOf, readBefore } from './records.ts';

export const PAGE_MESSAGES = 25;
export const MAX_MATCHES = 64;
const MAX_MERGED_QUEUES = 256;
const MAX_CURSOR_LENGTH = 16 * MAX_MERGED_QUEUES;

export interface MessagePart {
  readonly rows: MessageRow[];
  readonly hasMore: boolean;
  /**
   * `cursors[n]` continues the list after its first n rows, since the page may have room for only some of them. Only a
   * list that reads the queues of a single topic has cursors.
   */
  readonly cursors?: string[] | undefined;
  /** Whether only the busiest topics were looked at. */
  readonly someTopics?: boolean;
}

export function messages(call: Call): Promise<MessagePart> {
  const { input } = call;
  const isOfAll =
    (input.text('by') ?? 'newest') === 'newest' && (input.text('topic') ?? input.text('queue')) === undefined;
  return isOfAll ? newestOfAll(call) : search(call);
}

export async function search(call: MessageSourceCall): Promise<MessagePart> {
  const { input, messageSource, user } = call;
  const by = input.oneOf('by', ['newest', 'time', 'offset', 'key', 'id']);
  if (by === 'id') {
    const message = await byOffsetId(messageSource, input.required('id').toUpperCase());
    if (message !== undefined && user.reads(message)) return { rows: [messageRow(message)], hasMore: false };
    if (input.text('topic') === undefined) {
      throw new Refusal(404, 'No message has this offset id. For the id that a producer gave, name the topic too.');
    }
  }
  const topic = input.required('topic');
  user.requireMessages(topic);
  const ends = await messageSource.endsOf(topic);
  if (ends === undefined) throw new Refusal(404, 'There is no such topic.');
  if (by === 'id' || by === 'key') return byIndex(call, topic, by);
  const starts = await startsOf(call, topic, ends, by);
  return merged(call, starts, by === 'newest');
}

async function newestOfAll(call: Call): Promise<MessagePart> {
  const {
    context: { store, topics },
    snapshots,
    user,
  } = call;
  const places: Place[] = [];
  for (const { name: topic, queues, system } of await snapshots.topics.get()) {
    if (places.length > MAX_MERGED_QUEUES) break;
    if (system || !topics.has(topic) || !user.readsTopic(topic)) continue;
    for (let queue = 0; queue < queues; queue++) {
      const offset = store.maxOffsetInQueue(topic, queue);
      if (offset > store.minOffsetInQueue(topic, queue)) places.push({ topic, queue, offset });
    }
  }
  const { rows } = await merged(call, places.slice(0, MAX_MERGED_QUEUES), true);
  return { rows, hasMore: false, someTopics: places.length > MAX_MERGED_QUEUES };
}

async function byOffsetId(messageSource: MessageSource, id: string): Promise<StoredMessage | undefined> {
  const place = attempt(() => decodeOffsetMessageId(id));
  if (place === undefined) return undefined;
  const [candidate] = decodeMessages((await messageSource.recordAt(place)) ?? new Uint8Array());
  // The bytes at that offset may be a body that looks like a record, or a message of a deleted topic. So the message is
  // accepted only if its queue points to it.
  const found = candidate && (await messageSource.readFrom(placeOf(candidate)));
  return found?.message.offsetMessageId === id ? found.message : undefined;
}

async function byIndex(
  { input, messageSource, user }: MessageSourceCall,
  topic: string,
  by: 'id' | 'key',
): Promise<MessagePart> {
  const { isCut, messages: found } = await messageSource.indexed(topic, by, input.required(by), MAX_MATCHES);
  const rows = found.filter((message) => user.reads(message)).map(messageRow);
  return { rows: rows.reverse(), hasMore: isCut };
}

/** Returns the offset at which reading starts in each queue. A cursor is these offsets, with dots between them. */
async function startsOf(
  { input, messageSource }: MessageSourceCall,
  topic: string,
  ends: readonly number[],
  by: 'newest' | 'time' | 'offset',
): Promise<Place[]> {
  const queueCount = ends.length;
  const only = input.whole('queue', queueCount - 1);
  if (only === undefined && queueCount > MAX_MERGED_QUEUES) {
    throw new Refusal(400, `This topic has more than ${MAX_MERGED_QUEUES} queues. Choose one.`);
  }
  const queues = only === undefined ? [...Array(queueCount).keys()] : [only];
  const cursor = input.text('cursor', MAX_CURSOR_LENGTH)?.split('.');
  if (cursor !== undefined && (cursor.length !== queues.length || cursor.some((text) => !/^\d{1,15}$/.test(text)))) {
    throw new Refusal(400, 'The cursor does not fit this topic. Search again.');
  }
  const offsetIn = (queue: number, i: number): number | Promise<number> => {
    if (cursor !== undefined) return Number(cursor[i]);
    if (by === 'newest') return ends[queue]!;
    const value = input.whole(by) ?? missing(by);
    return by === 'offset' ? value : messageSource.offsetAt(topic, queue, value);
  };
  return Promise.all(queues.map(async (queue, i) => ({ topic, queue, offset: await offsetIn(queue, i) })));
}

/** The next message of a queue, without its body, which may be large. */
interface Head {
  readonly place: Place;
  readonly rank: number;
  readonly row: MessageRow | undefined;
  readonly next: number;
}

/** Reads one page from several queues, in the order of the log, and advances `places`. */
async function merged(
  { messageSource, user }: MessageSourceCall,
  places: Place[],
  backwards: boolean,
): Promise<MessagePart> {
  const heads: Head[] = [];
  const readHead = async (place: Place): Promise<void> => {
    const found = await (backwards ? readBefore(messageSource, place) : messageSource.readFrom(place));
    if (found === undefined) return;
    const { message } = found;
    const row = user.reads(message) ? messageRow(message) : undefined;
    if (backwards) heads.push({ place, row, rank: -message.physicalOffset, next: message.queueOffset });
    else heads.push({ place, row, rank: message.physicalOffset, next: found.next });
  };
  for (const place of places) await readHead(place);
  const cursor = (): string => places.map((place) => place.offset).join('.');
  const rows: MessageRow[] = [];
  const cursors = [cursor()];
  for (let taken = 0; taken < PAGE_MESSAGES && heads.length > 0; taken++) {
    const { place, row, next } = heads.sort((a, b) => a.rank - b.rank).shift()!;
    if (row !== undefined) rows.push(row);
    place.offset = next;
    cursors[rows.length] = cursor();
    await readHead(place);
  }
  return { rows, hasMore: heads.length > 0, cursors };
}
