// The store for programs. Every argument is checked, and every wait is a promise. `MessageStore` does the work.

import {
  bufferOf,
  checkArgument,
  checkFields,
  GantryError,
  guardedLogger,
  is,
  mark,
  type Rules,
  systemClock,
  viewOf,
  type Warn,
  warningLogger,
} from '../../common/index.ts';
import { type FileSystem, nodeFileSystem } from '../../io/index.ts';
import {
  decodeMessages,
  decodeOffsetMessageId,
  PropertyName,
  RecordOutcome,
  RecordView,
  readRecord,
  type StoredMessage,
  Verify,
} from '../../message/index.ts';
import { MATCH_ALL } from '../../protocol/filter/index.ts';
import {
  GetMessageStatus,
  GetResult,
  getStatusName,
  MessageStore,
  type MessageStoreConfig,
  PLACEHOLDER_HOST,
  queryHash,
  refuseHalfChangedStore,
  type StoreDependencies,
} from '../index.ts';
import { type Appended, Appender, MAX_QUEUE_ID, type NewMessage } from './appender.ts';

/** A message that was read from a `Store`. */
export interface StoreMessage extends Appended {
  /** The topic that it is stored in. */
  readonly topic: string;
  /** The number of its queue in the topic. */
  readonly queueId: number;
  /** The bytes as they are stored. A broker's client may have compressed them, which `sysFlag` then says. */
  readonly body: Buffer;
  /** RocketMQ's flag bits, such as that for a compressed body. */
  readonly sysFlag: number;
  /** The keys by which `findByKey` finds it. */
  readonly keys: readonly string[];
  /** Its tag, if it has one. */
  readonly tags: string | undefined;
  /** Its properties, by name. */
  readonly properties: Readonly<Record<string, string>>;
}

/** Chooses the queue of a topic, and the first message to read. */
export interface ReadOptions {
  /** The default is 0. */
  readonly queueId?: number | undefined;
  /** The first offset. By default, and if that message has expired, it is the oldest one. */
  readonly from?: number | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined;
  /** By default the iteration fails at a corrupt message. With `'skip'`, it goes on after a warning. */
  readonly onCorrupt?: 'skip' | 'throw' | undefined;
}

/**
 * Unlike a broker, this store waits for its disk however long that takes, and deletes nothing unless it is told to. It
 * also gives each message a checksum that covers its header and its properties.
 */
const DEFAULTS: Partial<MessageStoreConfig> = {
  syncFlushTimeout: 2 ** 31 - 1,
  osPageCacheBusyTimeOutMills: 2 ** 31 - 1,
  fileReservedTime: 2 ** 31 - 1,
  cleanFileForciblyEnable: false,
  enabledAppendPropCRC: true,
};
const QUEUE_ID = is.whole(0, MAX_QUEUE_ID);
const READ_RULES: Rules<ReadOptions> = {
  queueId: QUEUE_ID,
  // A Date must not be taken for an offset.
  from: { ...is.whole(0), correct: () => undefined },
  signal: is.having('an AbortSignal', 'addEventListener'),
  onCorrupt: is.oneOf('skip', 'throw'),
};
const KEY_RULES: Rules<Pick<ReadOptions, 'onCorrupt' | 'signal'>> = {
  onCorrupt: READ_RULES.onCorrupt,
  signal: READ_RULES.signal,
};
const MAX_FOUND_BYTES = 256 * 1024 * 1024;
const PAGE = { maxMessages: 256, maxBytes: 1 << 20, filter: MATCH_ALL };

/**
 * Durable queues of messages in a directory, in RocketMQ's format.
 *
 * @example
 * const store = await Store.open('./my-store');
 * await store.append({ topic: 'notes', body: 'hello' });
 * for await (const { body } of store.read('notes')) console.log(body.toString()); // → hello
 * await store.close();
 */
export class Store {
  readonly #store: MessageStore;
  readonly #appender: Appender;
  readonly #warn: Warn;
  /** Each follower that waits has a function here, which ends its wait if there is a reason. */
  readonly #followers = new Set<() => void>();
  readonly #reads = new Set<Promise<unknown>>();
  #closing: Promise<void> | undefined;

  private constructor(store: MessageStore, appender: Appender, warn: Warn) {
    this.#store = store;
    this.#appender = appender;
    this.#warn = warn;
    store.onProgress(() => this.#wake());
    store.watchLog({ cut: () => this.#wake() });
    void store.failed.then(() => this.#wake());
  }

  /**
   * Opens or creates a directory, takes its lock, and recovers it after a crash. `settings` have RocketMQ's names. By
   * default, appends are synced and no message expires. Without `deps.logger`, warnings go to `process.emitWarning`.
   * @throws GantryError STORE_LOCKED if the directory is open elsewhere, and the others of `MessageStore.open`.
   */
  static async open(
    directory: string,
    settings: Partial<Omit<MessageStoreConfig, 'storePathRootDir'>> = {},
    deps: StoreDependencies = {},
  ): Promise<Store> {
    checkArgument('the directory', directory, is.text);
    const given = Object.entries(checkArgument('the settings', settings, is.object));
    const set = Object.fromEntries(given.filter(([, value]) => value !== undefined && value !== null));
    const logger = guardedLogger(deps.logger ?? warningLogger);
    const fs = (deps.fs as FileSystem | undefined) ?? nodeFileSystem;
    refuseHalfChangedStore(fs, directory);
    const store = await MessageStore.open(
      { ...DEFAULTS, ...set, storePathRootDir: directory },
      { ...deps, fs, logger },
    );
    return new Store(store, new Appender(store, deps.clock ?? systemClock), logger.warn);
  }

  /**
   * Appends one message or several, in the order of the calls. The bytes are copied during the call.
   *
   * When the promise resolves, these messages and all before them are in the log, and the log is synced to disk. So
   * they survive a power failure, and every later read finds them. Queues and index are not synced then, but `open`
   * rebuilds them from the log. With `flushDiskType: 'ASYNC_FLUSH'` the log is only written: that survives the end of
   * the process, but not a power failure. With `transientStorePoolEnable` as well, it survives neither.
   *
   * Concurrent calls share one sync. A list is checked as a whole, but is not atomic: a crash before the promise has
   * resolved may keep only its first messages. No message is ever kept in part.
   * @throws GantryError MESSAGE, STORE_CLOSED or STORE_UNWRITABLE if nothing was stored. The last stands for a full or
   * failed disk, or for 256 MiB that wait for it. After IO, the messages may or may not be stored.
   */
  append(message: NewMessage): Promise<Appended>;
  append(messages: readonly NewMessage[]): Promise<Appended[]>;
  append(given: NewMessage | readonly NewMessage[]): Promise<Appended | Appended[]> {
    try {
      this.#requireOpen();
      return Array.isArray(given) ? this.#appender.many(given) : this.#appender.one(given as NewMessage);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Yields the messages that a queue has when the iteration begins. Those that expire meanwhile are skipped with a
   * warning.
   * @throws GantryError STORE_CLOSED if the store closes before the end, and STORE_DAMAGED as `onCorrupt` says.
   */
  read(topic: string, options: ReadOptions = {}): AsyncGenerator<StoreMessage, void> {
    return this.#messages(topic, options, false);
  }

  /**
   * Works like `read`, but then waits for new messages, until the store closes or `signal` is aborted. The wait does
   * not keep the process alive.
   */
  follow(topic: string, options: ReadOptions = {}): AsyncGenerator<StoreMessage, void> {
    return this.#messages(topic, options, true);
  }

  /**
   * Yields all messages that have a key when the iteration begins, oldest first.
   * @throws GantryError as `read` does, and if the index is turned off or is known to lack keys.
   */
  async *readByKey(
    topic: string,
    key: string,
    options: Pick<ReadOptions, 'onCorrupt' | 'signal'> = {},
  ): AsyncGenerator<StoreMessage, void> {
    checkArgument('topic', topic, is.text);
    const stored = storedKey(key);
    const { onCorrupt, signal } = checkFields(options, KEY_RULES, { what: 'the options of a read', warn: this.#warn });
    const positions = await this.#reading(() => this.#candidates(topic, stored));
    let expired = 0;
    for (const position of positions.sort((a, b) => a - b)) {
      if (signal?.aborted) return;
      const record = await this.#reading((store) => store.recordAt(position).catch(unlessRemoved));
      const [message] = record === undefined ? [] : this.#decode(record).map(messageOf);
      if (message?.topic === topic && message.keys.includes(stored)) yield message;
      else if (message !== undefined && hasHash(message, queryHash(topic, stored, 'K'))) continue;
      else if (position < this.#store.watermarks.minimum) expired++;
      else {
        const text = `a message of ${topic} with the key ${key} is corrupt, at offset ${position} of the log`;
        if (onCorrupt !== 'skip') throw new GantryError('STORE_DAMAGED', text);
        this.#warn(text);
      }
    }
    if (expired > 0) this.#warn(`${expired} messages of ${topic} with the key ${key} have expired during their read`);
  }

  /**
   * Returns all that `readByKey` yields.
   * @throws GantryError as `readByKey` does, and MESSAGE if the bodies have more than 256 MiB together.
   */
  async findByKey(topic: string, key: string): Promise<StoreMessage[]> {
    const messages: StoreMessage[] = [];
    let bytes = 0;
    for await (const message of this.readByKey(topic, key)) {
      messages.push(message);
      bytes += message.body.length;
      if (bytes <= MAX_FOUND_BYTES) continue;
      throw new GantryError('MESSAGE', `the messages of ${topic} with the key ${key} exceed 256 MiB; use readByKey`);
    }
    return messages;
  }

  /**
   * Returns the message with an id of this store, or undefined. @throws GantryError MESSAGE for a text that is no id.
   */
  findById(id: string): Promise<StoreMessage | undefined> {
    return this.#reading(async (store) => {
      const { offset } = decodeOffsetMessageId(id);
      const record = offset < store.watermarks.confirmed ? await store.recordAt(offset) : undefined;
      const message = record && this.#decode(record)[0];
      return message?.offsetMessageId === id.toUpperCase() ? messageOf(message) : undefined;
    });
  }

  /** Returns the first message of a queue that was stored at `time` or later, or undefined. */
  async findByTime(topic: string, time: Date | number, queueId = 0): Promise<StoreMessage | undefined> {
    checkArgument('topic', topic, is.text);
    checkArgument('queueId', queueId, QUEUE_ID);
    const ms = checkArgument('time', time?.valueOf(), is.finite);
    const from = await this.#reading((store) => store.offsetInQueueByTime(topic, queueId, ms, 'LOWER'));
    for await (const message of this.read(topic, { queueId, from })) if (message.storeTimestamp >= ms) return message;
    return undefined;
  }

  /**
   * Ends all followers, finishes the appends under way, syncs everything and releases the lock. It is safe to repeat.
   * @throws GantryError if the log could not be synced.
   */
  close(): Promise<void> {
    this.#closing ??= Promise.allSettled(this.#reads).then(async () => {
      await this.#store.close();
      if (this.#store.failure !== undefined) throw this.#store.failure;
    });
    this.#wake();
    return this.#closing;
  }

  #requireOpen(): void {
    if (this.#closing !== undefined) throw new GantryError('STORE_CLOSED', 'the store is closed');
  }

  /** Runs a read once all acknowledged messages are in their queues. `close` waits for it. */
  async #reading<T>(read: (store: MessageStore) => Promise<T> | T): Promise<T> {
    this.#requireOpen();
    const store = this.#store;
    const work = store.whenDispatched(store.watermarks.confirmed).then(() => read(store));
    this.#reads.add(work);
    return work.finally(() => this.#reads.delete(work));
  }

  async #candidates(topic: string, key: string): Promise<number[]> {
    const first = Math.max(this.#store.watermarks.minimum, this.#store.deletedBelow(topic));
    const positions: number[] = [];
    for await (const position of this.#store.keyCandidates(topic, key)) if (position >= first) positions.push(position);
    return positions;
  }

  async *#messages(topic: string, options: ReadOptions, follows: boolean): AsyncGenerator<StoreMessage, void> {
    checkArgument('topic', topic, is.text);
    const {
      from = 0,
      onCorrupt,
      queueId = 0,
      signal,
    } = checkFields(options, READ_RULES, { what: 'the options of a read', warn: this.#warn });
    const store = this.#store;
    const end = await this.#reading(() => (follows ? Infinity : store.maxOffsetInQueue(topic, queueId)));
    const result = new GetResult();
    let offset = Math.max(from, store.minOffsetInQueue(topic, queueId));
    /** Moves on to `next`. The messages in between have expired or are corrupt. */
    const skipTo = (next: number): void => {
      if (next <= offset) return;
      const kept = Math.min(next, Math.max(offset, store.minOffsetInQueue(topic, queueId)));
      const queue = `queue ${queueId} of ${topic}`;
      if (kept > offset) this.#warn(`the offsets ${offset} to ${kept - 1} of ${queue} have expired during their read`);
      if (kept < next && onCorrupt !== 'skip') {
        throw new GantryError('STORE_DAMAGED', `the message at offset ${kept} of ${queue} is corrupt`);
      }
      offset = next;
    };
    const hasMore = (): boolean => offset < store.maxOffsetInQueue(topic, queueId);
    const isOver = (): boolean => signal?.aborted === true || (follows && this.#closing !== undefined);
    while (offset < end && !isOver()) {
      if (follows && !hasMore()) {
        if (store.failure !== undefined) throw store.failure;
        await this.#until(() => isOver() || hasMore() || store.failure !== undefined, signal);
        continue;
      }
      const page = await this.#reading(() => this.#page(topic, queueId, offset, result).catch(unlessRemoved));
      if (page === undefined) continue;
      for (const [unitOffset, message] of page) {
        if (isOver()) return;
        if (unitOffset >= end) break;
        // A light queue lists the records of another topic, which have that topic's offsets.
        const isSuspect =
          message.storeHost === PLACEHOLDER_HOST ||
          (message.topic === topic && message.queueOffset !== unitOffset) ||
          this.#mayBeCorrupt(message);
        if (onCorrupt !== 'skip' && isSuspect) continue;
        skipTo(unitOffset);
        offset = unitOffset + Number(message.properties.get(PropertyName.INNER_NUM) ?? 1);
        yield messageOf(message);
      }
      if (!isOver()) skipTo(Math.min(end, result.nextBeginOffset));
      offset = result.nextBeginOffset;
    }
  }

  /** Returns messages by the offsets of their queue units. No checksum covers the offset in the record itself. */
  async #page(topic: string, queueId: number, offset: number, result: GetResult): Promise<Map<number, StoredMessage>> {
    const cursor = this.#store.cursor(result);
    await cursor.select({ ...PAGE, topic, queueId, offset });
    if (result.nextBeginOffset <= offset) {
      const place = `queue ${queueId} of ${topic} at offset ${offset}`;
      throw new GantryError('STORE_DAMAGED', `cannot read ${place}: ${getStatusName(result.status)}`);
    }
    const page = new Map<number, StoredMessage>();
    if (result.status !== GetMessageStatus.FOUND) return page;
    const bytes = new Uint8Array(result.totalBytes);
    await cursor.copy(bytes, 0);
    for (let i = 0, at = 0; i < result.count; at += result.sizes[i++]!) {
      const [message] = this.#decode(bytes.subarray(at, at + result.sizes[i]!));
      if (message !== undefined) page.set(result.queueOffsets[i]!, message);
    }
    return page;
  }

  /** Returns the message of one record, or none if it has a checksum of its properties and fails it. */
  #decode(record: Uint8Array): StoredMessage[] {
    const messages = decodeMessages(record);
    if (!messages[0]?.properties.has(PropertyName.CRC32)) return messages;
    const outcome = readRecord(record, viewOf(record), 0, record.length, Verify.PROPERTY_CRC, new RecordView());
    if (outcome === RecordOutcome.RECORD) return messages;
    this.#warn(`the message at offset ${messages[0].physicalOffset} of the log is corrupt: its property CRC is wrong`);
    return [];
  }

  /** Only the checksum of its block covers the properties of a message that a broker or an earlier version has stored. */
  #mayBeCorrupt({ physicalOffset, properties, storeSize }: StoredMessage): boolean {
    return !properties.has(PropertyName.CRC32) && this.#store.isKnownCorrupt(physicalOffset, storeSize);
  }

  #until(isMet: () => boolean, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (!isMet()) return;
        this.#followers.delete(check);
        signal?.removeEventListener('abort', check);
        resolve();
      };
      this.#followers.add(check);
      signal?.addEventListener('abort', check);
    });
  }

  #wake(): void {
    for (const check of this.#followers) check();
  }
}

function unlessRemoved(error: unknown): undefined {
  if (!(error instanceof GantryError) || error.code !== 'REMOVED') throw error;
  mark("retention removes a file under a Store's read");
}

/**
 * No CRC covers topic and properties. If the index names a message that has no key with its hash, one of the two is
 * corrupt.
 */
function hasHash({ keys, properties, tags, topic }: StoreMessage, hash: number): boolean {
  if (tags !== undefined && queryHash(topic, tags, 'T') === hash) return true;
  return [...keys, properties[PropertyName.UNIQ_KEY]].some((key) => key && queryHash(topic, key, 'K') === hash);
}

/** UTF-8 cannot hold a lone surrogate, so an append has replaced it. */
function storedKey(key: string): string {
  checkArgument('key', key, is.text);
  return Buffer.from(key).toString();
}

function messageOf(message: StoredMessage): StoreMessage {
  const { offsetMessageId: id, queueId, queueOffset: offset, storeTimestamp, sysFlag, topic } = message;
  const {
    [PropertyName.KEYS]: keys,
    [PropertyName.TAGS]: tags,
    [PropertyName.CRC32]: _,
    ...properties
  } = Object.fromEntries(message.properties);
  const body = bufferOf(message.body);
  return {
    id,
    topic,
    queueId,
    offset,
    storeTimestamp,
    body,
    sysFlag,
    keys: keys?.match(/[^ ]+/g) ?? [],
    tags,
    properties,
  };
}
