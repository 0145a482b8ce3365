// The store for programs. Every argument is checked, and every wait is a promise. `MessageStore` does the work.

import {
  bufferOf,
  type Clock,
  checkArgument,
  checkFields,
  errorText,
  GantryError,
  guardedLogger,
  is,
  isRecord,
  type Rules,
  systemClock,
  type Warn,
  warningLogger,
} from '../../common/index.ts';
import { type FileSystem, nodeFileSystem } from '../../io/index.ts';
import { FOR_EVER_HOURS, isInternalTopic, isLightQueue } from '../../protocol/index.ts';
import { MessageStore, type MessageStoreConfig, refuseHalfChangedStore, type StoreDependencies } from '../index.ts';
import { type Appended, Appender } from './appender.ts';
import { BrokerTables } from './broker-tables.ts';
import { type CommitOptions, Commits } from './commits.ts';
import { KeyHeads, positionOf } from './key-heads.ts';
import { MAX_QUEUE_ID, type NewMessage } from './new-message.ts';
import { PagedIterator, type Pages } from './paged-iterator.ts';
import {
  decodeOrWarn,
  KeyRead,
  type KeyReadOptions,
  PAGE_LIMITS,
  QueueRead,
  type ReadOptions,
  type ReadSource,
} from './reads.ts';
import { PageDecoder, type StoreMessage } from './store-message.ts';

/** The offsets that a queue has. It is empty if they are equal. */
export interface QueueRange {
  /** The number of the queue in its topic. */
  readonly queueId: number;
  /** The offset of the oldest message that has not expired, and that no broker has purged. */
  readonly firstOffset: number;
  /** The offset after the last acknowledged message. */
  readonly nextOffset: number;
}

/** A topic of a `Store`. */
export interface StoreTopic {
  /** Its name. */
  readonly topic: string;
  /** Those of its queues that have ever had a message, by their numbers. */
  readonly queues: readonly QueueRange[];
}

/**
 * Unlike a broker, this store waits for its disk however long that takes, and deletes nothing unless it is told to, but
 * then at any hour. It also gives each message a checksum that covers its header and its properties.
 */
const DEFAULTS: Partial<MessageStoreConfig> = {
  syncFlushTimeout: 2 ** 31 - 1,
  osPageCacheBusyTimeOutMills: 2 ** 31 - 1,
  deleteWhen: Array.from({ length: 24 }, (_, hour) => hour).join(';'),
  cleanFileForciblyEnable: false,
  enabledAppendPropCRC: true,
  ...PAGE_LIMITS,
};
const QUEUE_ID = is.whole(0, MAX_QUEUE_ID);
const READ_RULES: Rules<ReadOptions> = {
  queueId: QUEUE_ID,
  // A Date must not be taken for an offset.
  from: { ...is.whole(0), correct: () => undefined },
  signal: is.having('an AbortSignal', 'addEventListener'),
  onCorrupt: is.oneOf('skip', 'throw'),
};
const KEY_RULES: Rules<KeyReadOptions> = {
  onCorrupt: READ_RULES.onCorrupt,
  signal: READ_RULES.signal,
};
const MAX_FOUND_BYTES = 256 * 1024 * 1024;

/**
 * Durable queues of messages in a directory, in RocketMQ's format.
 *
 * @example
 * await using store = await Store.open('./my-store');
 * await store.append({ topic: 'notes', body: 'hello' });
 * for await (const { body } of store.read('notes')) console.log(body.toString()); // → hello
 */
export class Store {
  readonly #store: MessageStore;
  readonly #tables: BrokerTables;
  readonly #appender: Appender;
  readonly #commits: Commits;
  readonly #source: ReadSource;
  /** Each follower that waits has a function here, which ends its wait if there is a reason. */
  readonly #followers = new Set<() => void>();
  /** `close` waits for these reads and commits. */
  readonly #calls = new Set<Promise<unknown>>();
  #closing: Promise<void> | undefined;

  private constructor(store: MessageStore, tables: BrokerTables, clock: Clock, warn: Warn) {
    this.#store = store;
    this.#tables = tables;
    this.#source = { store, clock, warn, hidden: tables.hideMarked(), reading: (step) => this.#reading(step) };
    const heads = new KeyHeads(async (topic, key) => {
      await store.whenDispatched(store.watermarks.wrote);
      return await new KeyRead(this.#source, topic, key).lastId();
    });
    this.#appender = new Appender(store, clock, heads, tables);
    this.#commits = new Commits(store, this.#appender, heads);
    // When a key's last message expires, an older one in a kept file takes its place.
    store.retention.onDropped = () => store.kept.all.length > 0 && heads.forget();
    store.onProgress(() => this.#wake());
    store.watchLog({ truncated: () => this.#wake() });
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
    const forEver = 'fileReservedTime' in set ? {} : { gantryKeepConsumedHours: FOR_EVER_HOURS };
    const store = await MessageStore.open(
      { ...DEFAULTS, ...forEver, ...set, storePathRootDir: directory },
      { ...deps, fs, logger },
    );
    const { clock = systemClock } = deps;
    try {
      const tables = new BrokerTables(store, { fs, clock, logger });
      // A store on a full disk must still open, so that it can be read.
      await tables
        .recordAtStart()
        .catch((error) => logger.warn(`a broker's tables are not updated: ${errorText(error)}`));
      return new Store(store, tables, clock, logger.warn);
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  /**
   * Appends one message or several, in the order of the calls. The bytes are copied during the call.
   *
   * When the promise resolves, these messages and all before them are in the log, and the log is synced to disk. So
   * they survive a power failure, and every later read finds them. Queues and index are not synced then, but `open`
   * rebuilds them from the log. With `flushDiskType: 'ASYNC_FLUSH'` the log is only written: that survives the end of
   * the process, but not a power failure. With `transientStorePoolEnable` as well, it survives neither.
   *
   * Concurrent calls share one sync. A list is checked as a whole, but only `commit` makes it atomic: here a crash
   * before the promise has resolved may keep only its first messages. No message is ever kept in part.
   * @throws GantryError MESSAGE, STORE_CLOSED or STORE_UNWRITABLE if nothing was stored. The last stands for a full or
   * failed disk, or for 256 MiB that wait for it. After IO, the messages may or may not be stored.
   */
  append(message: NewMessage): Promise<Appended>;
  append(messages: readonly NewMessage[]): Promise<Appended[]>;
  append(given: NewMessage | readonly NewMessage[], options?: unknown): Promise<Appended | Appended[]> {
    try {
      this.#requireOpen();
      if (isRecord(options)) throw new GantryError('MESSAGE', 'append takes no options; use commit for a condition');
      return Array.isArray(given) ? this.#appender.many(given) : this.#appender.one(given as NewMessage);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Works like `append`, but all of the messages survive a crash or none does, and a read that ends yields all that it
   * covers or none. They may belong to any topics and queues, and must fit into one file of the log together.
   *
   * With `ifLast`, nothing is stored unless each named message is still the last one with its key. The first commit
   * that names a key looks it up in the index, so calls that are made meanwhile may be stored before it.
   * @throws GantryError CONFLICT once the message that has won can be read, and the errors of `append` and `readByKey`.
   * @example
   * await using store = await Store.open('./my-ledger');
   * const last = (await store.findByKey('ledger', 'account-1')).at(-1);
   * const ifLast = [{ topic: 'ledger', key: 'account-1', id: last?.id ?? null }];
   * const debit = { topic: 'ledger', keys: 'account-1', body: '-10' };
   * const credit = { topic: 'ledger', keys: 'account-2', body: '+10' };
   * await store.commit([debit, credit], { ifLast });
   */
  async commit(messages: readonly NewMessage[], options: CommitOptions = {}): Promise<Appended[]> {
    this.#requireOpen();
    return await this.#untilClose(this.#commits.commit(messages, options));
  }

  /**
   * Yields the messages that a queue has when the iteration begins, without a gap. Only where a broker has kept some
   * messages of an expired file aside, it passes over the others.
   * @throws GantryError OFFSET_RANGE if the queue does not have `from`, or messages expire before their turn;
   * STORE_CLOSED if the store closes before the end, and STORE_DAMAGED as `onCorrupt` says.
   */
  read(topic: string, options: ReadOptions = {}): AsyncGenerator<StoreMessage, void> {
    return this.#iterate(topic, options, READ_RULES, (checked) => new QueueRead(this.#source, topic, checked).pages());
  }

  /**
   * Works like `read`, but then waits for new messages, until the store closes or `signal` is aborted. The wait does
   * not keep the process alive.
   */
  follow(topic: string, options: ReadOptions = {}): AsyncGenerator<StoreMessage, void> {
    return this.#iterate(topic, options, READ_RULES, (checked) => {
      const { signal } = checked;
      const isOver = (): boolean => this.#closing !== undefined || signal?.aborted === true;
      const until = (isMet: () => boolean): Promise<void> => this.#until(() => isOver() || isMet(), signal);
      return new QueueRead(this.#source, topic, checked, { isOver, until }).pages();
    });
  }

  /**
   * Yields all messages that have a key when the iteration begins, oldest first.
   * @throws GantryError as `read` does, and if the index is turned off or is known to lack keys.
   */
  readByKey(
    topic: string,
    key: string,
    options: Pick<ReadOptions, 'onCorrupt' | 'signal'> = {},
  ): AsyncGenerator<StoreMessage, void> {
    return this.#iterate(topic, options, KEY_RULES, (checked) =>
      new KeyRead(this.#source, topic, checkArgument('key', key, is.text), checked).pages(),
    );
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
    return this.#reading(async () => {
      const position = positionOf(id);
      if (position >= this.#store.watermarks.confirmed) return undefined;
      const { bytes, starts } = await this.#store.recordsAt([position], MAX_FOUND_BYTES);
      if (starts[0]! < 0) return undefined;
      const decoder = new PageDecoder(bufferOf(bytes));
      const message = decodeOrWarn(decoder, starts[0]!, this.#source.warn);
      return message?.id === id.toUpperCase() && !this.#source.hidden.has(message, decoder.record)
        ? message
        : undefined;
    });
  }

  /** Returns the first message of a queue that was stored at `time` or later, or undefined. */
  async findByTime(topic: string, time: Date | number, queueId = 0): Promise<StoreMessage | undefined> {
    checkArgument('topic', topic, is.text);
    checkArgument('queueId', queueId, QUEUE_ID);
    const ms = checkArgument('time', time?.valueOf(), is.finite);
    const from = await this.#reading(() => this.#store.offsetInQueueByTime(topic, queueId, ms, 'LOWER'));
    const messages = new PagedIterator(new QueueRead(this.#source, topic, { queueId }).pages(from, 1));
    for await (const message of messages) if (message.storeTimestamp >= ms) return message;
    return undefined;
  }

  /** Returns the topics that have had a message, by their names. A broker's own topics are left out. */
  topics(): Promise<StoreTopic[]> {
    return this.#reading(() => {
      const names = new Set(this.#store.queues().map(({ topic }) => topic));
      return [...names].sort().flatMap((topic) => {
        if (isInternalTopic(topic) || isLightQueue(topic)) return [];
        const queueIds = this.#store.queueIdsOf(topic).sort((a, b) => a - b);
        const queues = queueIds.map((id) => this.#rangeOf(topic, id)).filter(({ nextOffset }) => nextOffset > 0);
        return queues.length === 0 ? [] : { topic, queues };
      });
    });
  }

  /** Returns the first and the next offset of a queue. Both are 0 if it has never had a message. */
  async offsets(topic: string, queueId = 0): Promise<QueueRange> {
    checkArgument('topic', topic, is.text);
    checkArgument('queueId', queueId, QUEUE_ID);
    return await this.#reading(() => this.#rangeOf(topic, queueId));
  }

  /**
   * Ends all followers, finishes the appends under way, syncs everything and releases the lock. It is safe to repeat.
   * @throws GantryError if the log could not be synced.
   */
  close(): Promise<void> {
    this.#closing ??= Promise.allSettled(this.#calls).then(async () => {
      await this.#tables.settled;
      await this.#store.close();
      if (this.#store.failure !== undefined) throw this.#store.failure;
    });
    this.#wake();
    return this.#closing;
  }

  /** Closes the store at the end of an `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #requireOpen(): void {
    if (this.#closing !== undefined) throw new GantryError('STORE_CLOSED', 'the store is closed');
  }

  #rangeOf(topic: string, queueId: number): QueueRange {
    const firstOffset = this.#store.minOffsetInQueue(topic, queueId);
    return { queueId, firstOffset, nextOffset: this.#store.maxOffsetInQueue(topic, queueId) };
  }

  async #reading<T>(step: () => Promise<T> | T): Promise<T> {
    this.#requireOpen();
    return await this.#untilClose(this.#store.whenDispatched(this.#store.watermarks.confirmed).then(step));
  }

  #untilClose<T>(call: Promise<T>): Promise<T> {
    this.#calls.add(call);
    return call.finally(() => this.#calls.delete(call));
  }

  /** As with an async generator, nothing happens before the first step, not even the checks of the arguments. */
  #iterate<T extends object>(
    topic: string,
    options: T,
    rules: Rules<T>,
    begin: (checked: T) => Pages<StoreMessage>,
  ): AsyncGenerator<StoreMessage, void> {
    const { warn } = this.#source;
    async function* pages(): Pages<StoreMessage> {
      checkArgument('topic', topic, is.text);
      yield* begin(checkFields(options, rules, { what: 'the options of a read', warn }));
    }
    return new PagedIterator(pages());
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
