// Short forms of the store's reads, for rare requests.

import { sumBy } from '../../common/index.ts';
import { decodeMessages, type StoredMessage } from '../../message/index.ts';
import { MATCH_ALL } from '../../protocol/filter/index.ts';
import { GetMessageStatus, GetResult, MAX_QUERY_BYTES, type MessageStore, type TagFilter } from '../../store/index.ts';
import { splitBatches, type Wanted } from './batch-members.ts';

/** Returns the message at a physical offset, or undefined if no record starts there. */
export async function messageAt(store: MessageStore, offset: number): Promise<StoredMessage | undefined> {
  const record = await store.recordAt(offset);
  return record === undefined ? undefined : decodeMessages(record)[0];
}

/** Selects records like `MessageStore.select`, loading data from disk if necessary. Rejects if that fails. */
export async function selectLater(
  store: MessageStore,
  topic: string,
  queueId: number,
  offset: number,
  maxMessages: number,
  maxBytes: number,
  filter: TagFilter = MATCH_ALL,
): Promise<GetResult> {
  const result = new GetResult();
  const request = { topic, queueId, offset, maxMessages, maxBytes, filter };
  await store.cursor(result).select(request);
  return result;
}

/** Whether the first message of a queue is so recent that it is in memory. If so, a new group starts there. */
export async function isYoungQueue(store: MessageStore, topic: string, queueId: number): Promise<boolean> {
  const first = await selectLater(store, topic, queueId, 0, 1, 1);
  return first.status === GetMessageStatus.FOUND && !first.suggestPullingFromSlave;
}

/** Copies selected records like `Cursor.copy`, loading data from disk if necessary. Rejects if that fails. */
export async function copyLater(store: MessageStore, result: GetResult, target: Uint8Array): Promise<void> {
  await store.cursor(result).copy(target, 0);
}

/** Returns the selected records, without damaged ones. Rejects if they can't be read. */
export async function recordsOf(store: MessageStore, result: GetResult): Promise<Uint8Array> {
  const bytes = new Uint8Array(result.totalBytes);
  await store.cursor(result).copy(bytes, 0);
  return bytes.subarray(0, result.totalBytes);
}

/** Decodes the selected messages. Rejects if they can't be read. */
export async function messagesOf(store: MessageStore, result: GetResult): Promise<StoredMessage[]> {
  if (result.status !== GetMessageStatus.FOUND) return [];
  return decodeMessages(await recordsOf(store, result));
}

/** Works like `messagesOf`, but returns the wanted members of a batch record. `result` then describes those. */
export async function splitMessagesOf(
  store: MessageStore,
  result: GetResult,
  wanted: Wanted,
): Promise<StoredMessage[]> {
  if (result.status !== GetMessageStatus.FOUND) return [];
  const records = await recordsOf(store, result);
  return decodeMessages(splitBatches(result, records, 0, wanted) ?? records);
}

/** Looks up a message id in the index, whenever its records were stored. */
export async function recordsWithId(
  store: MessageStore,
  topic: string,
  id: string,
  max: number,
): Promise<Uint8Array[]> {
  return (await store.queryMessage(topic, id, max, 0, Number.MAX_SAFE_INTEGER, 'U')).records;
}

/** Tells whether a look-up by key for `maxMessages` has ended at a limit, so that the index may have older records. */
export function isFullPage({ config }: MessageStore, records: readonly Uint8Array[], maxMessages: number): boolean {
  return (
    records.length >= Math.min(maxMessages, config.maxMsgsNumBatch) ||
    sumBy(records, ({ length }) => length) > MAX_QUERY_BYTES
  );
}
