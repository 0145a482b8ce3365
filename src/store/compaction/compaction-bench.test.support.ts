// A small store with one compaction topic, on a disk in memory.

import assert from 'node:assert/strict';
import { CollectingLogger, FakeClock, GantryError, SeededRandom, viewOf } from '../../common/index.ts';
import { type FileSystem, MemoryFileSystem } from '../../io/index.ts';
import { parsePropertyBytes, RecordView, readRecord, Verify } from '../../message/index.ts';
import { MessageStore } from '../message-store.ts';
import { GetResult, getStatusName, type TagFilter } from '../read/get.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import { PutMessageStatus, PutResult } from '../write/put/index.ts';
import { putRequest } from '../write/put/put-request.test.support.ts';

export const ROOT = '/s';
export const TOPIC = 'K';
/** Number of records that fit into one segment. */
export const FILE_RECORDS = 9;

/** A record that a pull returned. */
export interface Pulled {
  readonly offset: number;
  readonly key: string;
  readonly body: string;
}

export class CompactionBench {
  readonly fs: MemoryFileSystem;
  clock: FakeClock;
  readonly logger: CollectingLogger = new CollectingLogger();
  store!: MessageStore;
  readonly config: Partial<MessageStoreConfig>;
  /** Whether the topic has cleanup.policy COMPACTION at the moment. */
  isCompacted = true;
  readonly #random: SeededRandom;
  #run = 0;

  constructor(config: Partial<MessageStoreConfig> = {}, seed = 1) {
    this.clock = new FakeClock();
    const now = (): number => this.clock.now();
    const clock = { ...this.clock, now, soon: (fn: () => void) => void setImmediate(fn) } as unknown as FakeClock;
    this.fs = new MemoryFileSystem({ directories: [ROOT], clock });
    this.config = config;
    this.#random = new SeededRandom(seed);
  }

  /** Simulates a new process on the same disk. Whatever the old process still runs loses its clock and its disk. */
  anew(): void {
    this.clock = new FakeClock(this.clock.now());
    this.#run++;
  }

  /** The disk as this process sees it; calls fail once `again` has started the next process. */
  #disk(): FileSystem {
    const run = this.#run;
    return new Proxy(this.fs as FileSystem, {
      get: (fs, name) => {
        const value = Reflect.get(fs, name, fs) as unknown;
        if (typeof value !== 'function') return value;
        return (...args: unknown[]) => {
          if (run === this.#run) return Reflect.apply(value, fs, args) as unknown;
          const error = new GantryError('IO', 'the process is gone');
          const done = args.at(-1);
          // As on a real disk, a call with a callback never throws.
          if (typeof done !== 'function') throw error;
          return void setImmediate(() => done(error));
        };
      },
    });
  }

  async open(config: Partial<MessageStoreConfig> = {}): Promise<MessageStore> {
    const { clock, logger } = this;
    const fs = this.#disk();
    this.store = await MessageStore.open(
      {
        storePathRootDir: ROOT,
        mappedFileSizeCommitLog: 16 * 1024,
        mappedFileSizeConsumeQueue: 2000,
        maxHashSlotNum: 16,
        maxIndexNum: 4000,
        compactionCqMappedFileSize: 460,
        compactionMappedFileSize: 4600,
        ...this.config,
        ...config,
      },
      {
        fs,
        clock,
        logger,
        memoryBytes: 1 << 30,
        random: this.#random,
        isCompactionTopic: (topic) => this.isCompacted && topic === TOPIC,
      },
    );
    return this.store;
  }

  tryPut(key: string, body: string, topic: string = TOPIC): PutResult {
    const request = putRequest(topic, body);
    const properties = key === '' ? 'TAGS\u0001t\u0002' : `KEYS\u0001${key}\u0002TAGS\u0001t\u0002`;
    request.properties = Buffer.from(properties);
    request.propertiesEnd = request.properties.length;
    const result = new PutResult();
    this.store.put(request, result);
    return result;
  }

  /** As `tryPut`, but waits until the message is written and dispatched. */
  async put(key: string, body: string, topic: string = TOPIC): Promise<PutResult> {
    const result = this.tryPut(key, body, topic);
    assert.equal(result.status, PutMessageStatus.PUT_OK, result.reason);
    await this.written(result);
    return result;
  }

  written({ wroteOffset, wroteBytes }: PutResult): Promise<void> {
    return new Promise((resolve, reject) =>
      this.store.whenDurable(wroteOffset + wroteBytes, true, (status, reason) =>
        status === PutMessageStatus.PUT_OK ? resolve() : reject(new Error(reason)),
      ),
    );
  }

  /** Does one pull and returns its status, the offset for the next pull, and the records. */
  async pull(
    offset: number,
    maxMessages = 32,
    filter: TagFilter = MATCH_ALL,
  ): Promise<{ status: string; next: number; records: Pulled[] }> {
    const result = new GetResult();
    const request = { topic: TOPIC, queueId: 0, offset, maxMessages, maxBytes: 1 << 20, filter };
    for (;;) {
      try {
        const cursor = this.store.cursor(result);
        await cursor.select(request);
        const bytes = new Uint8Array(result.totalBytes);
        if (result.count > 0) await cursor.copy(bytes, 0);
        const { status, nextBeginOffset, totalBytes } = result;
        return {
          status: getStatusName(status),
          next: nextBeginOffset,
          records: recordsIn(bytes.subarray(0, totalBytes)),
        };
      } catch (error) {
        if (!(error instanceof Error && 'code' in error && error.code === 'REMOVED')) throw error;
      }
    }
  }

  /** Pulls repeatedly until nothing is left from `offset` on. */
  async drain(offset = 0): Promise<Pulled[]> {
    const all: Pulled[] = [];
    for (let next = offset; ;) {
      const pulled = await this.pull(next);
      if (pulled.status !== 'FOUND' && pulled.status !== 'MESSAGE_WAS_REMOVING') return all;
      assert.ok(pulled.next > next);
      all.push(...pulled.records);
      next = pulled.next;
    }
  }

  /** Awaits a promise while the clock advances, so that retries run. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const end = promise.finally(() => {
      settled = true;
    });
    end.catch(() => {});
    while (!settled) {
      await new Promise((resolve) => setImmediate(resolve));
      if (!settled) this.clock.advance(100);
    }
    return await end;
  }
}

const MATCH_ALL = { all: true, codes: new Set<number>() };

function recordsIn(bytes: Uint8Array): Pulled[] {
  const records: Pulled[] = [];
  const record = new RecordView();
  for (let at = 0; at < bytes.length; at += record.totalSize) {
    readRecord(bytes, viewOf(bytes), at, bytes.length, Verify.BODY_CRC, record);
    const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
    const body = Buffer.from(bytes.subarray(record.bodyStart, record.bodyEnd)).toString();
    records.push({ offset: record.queueOffset, key: properties.get('KEYS') ?? '', body });
  }
  return records;
}
