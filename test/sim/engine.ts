// Opens the store under test as the broker does, and has small helpers to read through its API.

import { type FailStop, type Logger, silentLogger } from '../../src/common/index.ts';
import type { MemoryFileSystem } from '../../src/io/index.ts';
import {
  defaultStoreConfig,
  GetMessageStatus,
  GetResult,
  MessageStore,
  type MessageStoreConfig,
  type TagFilter,
} from '../../src/store/index.ts';
import { type LogRecord, parseRecord } from './store-files.ts';
import type { StoreHost } from './store-host.ts';

export const ROOT: string = '/store';
export const LOG_FILE_BYTES: number = 16 * 1024;
export const QUEUE_FILE_BYTES: number = 1000;
export const INDEX_SLOTS: number = 16;
export const INDEX_ENTRIES: number = 64;

const ALL: TagFilter = { all: true, codes: new Set() };

/** These files are so small that a few hundred messages fill several of each kind. */
export function smallConfig(settings: Partial<MessageStoreConfig> = {}): MessageStoreConfig {
  return {
    ...defaultStoreConfig(ROOT),
    mappedFileSizeCommitLog: LOG_FILE_BYTES,
    mappedFileSizeConsumeQueue: QUEUE_FILE_BYTES,
    maxHashSlotNum: INDEX_SLOTS,
    maxIndexNum: INDEX_ENTRIES,
    gantryReadCacheBytes: 16 * 1024 * 1024,
    ...settings,
  };
}

interface OpenOptions {
  fs?: MemoryFileSystem;
  logger?: Logger;
  failStop?: FailStop;
  recoverySaveMs?: number;
  selfRepair?: boolean;
}

/** Opens a store in `world`; completions and time move on until it is open or the power goes. */
export async function openStore(
  world: StoreHost,
  config: MessageStoreConfig,
  options: OpenOptions = {},
): Promise<MessageStore> {
  const opening = MessageStore.open(config, {
    fs: options.fs ?? world.diskOfThisProcess(),
    clock: world.clock,
    logger: options.logger ?? silentLogger,
    memoryBytes: 64 * 1024 * 1024,
    processId: 1,
    recoverySaveMs: options.recoverySaveMs ?? 1000,
    ...(options.failStop === undefined ? {} : { failStop: options.failStop }),
    ...(options.selfRepair ? { repair: {} } : {}),
  });
  return await world.settle(opening, 'the store opens');
}

/** Waits until all that may be dispatched is. */
export async function dispatched(world: StoreHost, store: MessageStore): Promise<void> {
  await world.until(
    () => store.watermarks.dispatched >= store.watermarks.confirmed,
    'dispatch reaches the confirm offset',
  );
}

export interface Pull {
  status: GetMessageStatus;
  nextBeginOffset: number;
  records: LogRecord[];
  /** The records as they lie in the log. */
  bytes: Buffer;
}

/** Pulls once, through a cursor. */
export async function pull(
  world: StoreHost,
  store: MessageStore,
  topic: string,
  queueId: number,
  offset: number,
  options: { maxMessages?: number; maxBytes?: number; filter?: TagFilter } = {},
): Promise<Pull> {
  const result = new GetResult();
  const { maxMessages = 32, maxBytes = 1 << 20, filter = ALL } = options;
  const cursor = store.cursor(result);
  const selecting = cursor.select({ topic, queueId, offset, maxMessages, maxBytes, filter });
  if (selecting !== undefined) await world.settle(selecting, 'a pull selects its records');
  const bytes = Buffer.alloc(result.totalBytes);
  const copying = result.status === GetMessageStatus.FOUND ? cursor.copy(bytes, 0) : undefined;
  if (copying !== undefined) await world.settle(copying, 'a pull copies its records');
  const records: LogRecord[] = [];
  let at = 0;
  if (result.status === GetMessageStatus.FOUND) {
    for (let i = 0; i < result.count; i++) {
      const record = parseRecord(bytes, at, result.positions[i]!);
      if (typeof record === 'string') throw new Error(`record ${i} of a pull at ${offset} cannot be read: ${record}`);
      records.push(record);
      at += record.size;
    }
  }
  return { status: result.status, nextBeginOffset: result.nextBeginOffset, records, bytes };
}

/** Reads the whole queue from `offset`, or from its minimum. */
export async function drain(
  world: StoreHost,
  store: MessageStore,
  topic: string,
  queueId: number,
  from?: number,
): Promise<LogRecord[]> {
  const records: LogRecord[] = [];
  let offset = from ?? store.minOffsetInQueue(topic, queueId);
  while (offset < store.maxOffsetInQueue(topic, queueId)) {
    const got = await pull(world, store, topic, queueId, offset);
    records.push(...got.records);
    if (got.nextBeginOffset <= offset) {
      throw new Error(`a pull at ${offset} of ${topic}/${queueId} answers status ${got.status} and does not lead on`);
    }
    offset = got.nextBeginOffset;
  }
  return records;
}

/** Returns the records that a key leads to. `type` is K for keys and T for tags. */
export async function query(
  world: StoreHost,
  store: MessageStore,
  topic: string,
  key: string,
  type = 'K',
): Promise<LogRecord[]> {
  const found = await world.settle(
    store.queryMessage(topic, key, 64, 0, Number.MAX_SAFE_INTEGER, type),
    'a key query ends',
  );
  return found.records.map((bytes) => {
    const buffer = Buffer.from(bytes);
    const record = parseRecord(buffer, 0, Number(buffer.readBigInt64BE(28)));
    if (typeof record === 'string') throw new Error(`a record found by key ${key} cannot be read: ${record}`);
    return record;
  });
}
