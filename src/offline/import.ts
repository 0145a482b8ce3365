// Appends messages to the log of a stopped or new store, then builds its queues and index again.

import { GantryError, viewOf } from '../common/index.ts';
import {
  BLANK_BYTES,
  CRC_PROPERTY_NAME,
  isCounted,
  MAX_PROPERTIES_BYTES,
  PropertyName,
  propertiesBytes,
  propertiesText,
  RecordSource,
  recordBytes,
  recordVersion,
  SysFlag,
  sysFlagWithHosts,
  writeRecord,
} from '../message/index.ts';
import { isInternalTopic } from '../protocol/index.ts';
import { furtherPlaces, isLightQueue, mayNameLightQueues } from '../store/index.ts';
import { checkStore } from './check.ts';
import { topicsWith } from './config-files.ts';
import { changeFile } from './file-changes.ts';
import { type Journal, journaled } from './journal.ts';
import { type CopiedMessage, hostBytes, offsetsTaken } from './message-json.ts';
import type { MessageSource } from './message-sources.ts';
import { checkCanBuild, dropOwnMarks, type Part, rebuild } from './rebuild.ts';
import { type StoreSettings, settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { fillerBytes } from './verify/index.ts';

const WRITE_BYTES = 8 * 1024 * 1024;

export interface Imported {
  readonly messages: number;
  /** The offsets [from, to) that the messages get. */
  readonly queues: ReadonlyArray<{ topic: string; queueId: number; isBatch: boolean; from: number; to: number }>;
  readonly notes: readonly string[];
  readonly journal?: string;
}

/** Checks all messages before it writes one. @throws GantryError MESSAGE, STORE_DAMAGED, IO, DISK_FULL. */
export async function importMessages(
  store: StoreDirectory,
  source: MessageSource,
  write: boolean,
  progress: Progress = () => {},
): Promise<Imported> {
  const { root, log, tables } = store;
  const settings = { ...settingsOf(store), mappedFileSizeCommitLog: log.fileBytes };
  const parts: Part[] = settings.messageIndexEnable ? ['queues', 'index'] : ['queues'];
  if (store.isReplicated) {
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `other brokers have the log of ${root}; send the messages to the master instead`,
    );
  }
  checkCanBuild(store, parts);
  const trial = new Encoder(store, settings);
  source.each((message) => trial.encode(message, () => 0));
  const result = {
    messages: trial.messages,
    queues: [...trial.queues.values()],
    notes: trial.messages > 0 ? tables.advice : [],
  };
  const { faults, lag, end } = await checkStore(store, { progress, thorough: true });
  if (faults.length > 0 || lag > 0) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${root} is corrupt, or its queues lag; run gantry store repair --dry-run first`,
    );
  }
  if (!write || result.messages === 0) return result;

  const journal = await journaled(store, 'import', async (changes) => {
    // A broker accepts a queue that begins above offset 0 only if the log looks as if older files had expired. So a new
    // log with such a queue begins with its second file.
    const beginsLater = log.files.length === 0 && result.queues.some(({ from }) => from > 0);
    const writer = new LogAppender(store, changes, beginsLater ? log.fileBytes : end);
    const encoder = new Encoder(store, settings);
    source.each((message) => writer.add(encoder.encode(message, (size) => writer.placeFor(size))));
    writer.flush();
    const listed = result.queues.filter(({ topic }) => !isLightQueue(topic) && !isInternalTopic(topic));
    tables.replace(changes, { topics: topicsWith(tables.json('topics'), listed, source.topics) });
    const enableMultiDispatch = settings.enableMultiDispatch || result.queues.some(({ topic }) => isLightQueue(topic));
    await rebuild(store.reread({ ...settings, enableMultiDispatch }), changes, { parts, progress });
    dropOwnMarks(store, changes);
  });
  return { ...result, journal };
}

/** Gives each message its queue offsets and its store time in the target. */
class Encoder {
  messages = 0;
  readonly queues = new Map<string, Imported['queues'][number]>();
  readonly #store: StoreDirectory;
  readonly #settings: StoreSettings;
  readonly #ends: ReadonlyMap<string, number>;
  readonly #now: number;
  #time: number;

  constructor(store: StoreDirectory, settings: StoreSettings) {
    this.#store = store;
    this.#settings = settings;
    this.#ends = new Map(store.queues.map((queue) => [`${queue.queueId} ${queue.topic}`, queue.maxOffset]));
    this.#time = store.logEnd().time ?? 1;
    this.#now = store.clock.now();
  }

  encode(message: CopiedMessage, placeFor: (size: number) => number): Uint8Array {
    const { enabledAppendPropCRC, maxMessageSize, mappedFileSizeCommitLog } = this.#settings;
    const { topic, queueId, flag, sysFlag, bornTimestamp, reconsumeTimes, preparedTransactionOffset, body } = message;
    const properties = new Map(message.properties);
    const hasCrc = properties.delete(CRC_PROPERTY_NAME) || enabledAppendPropCRC;
    const queueOffset = isCounted(sysFlag) ? this.#number(message, properties) : 0;
    const text = Buffer.from(propertiesText(properties));
    const source = Object.assign(
      new RecordSource(),
      { topic, queueId, flag, sysFlag, bornTimestamp, reconsumeTimes, preparedTransactionOffset, body },
      { topicBytes: Buffer.from(topic), bodyEnd: body.length, properties: text, propertiesEnd: text.length },
      { bornHost: hostBytes(message.bornHost), storeHost: hostBytes(message.storeHost) },
    );
    const version = recordVersion(topic, true);
    const block = propertiesBytes(source, hasCrc, true);
    const size = recordBytes(source, version, block);
    checkLimit('body', body.length, maxMessageSize);
    checkLimit('property text', block, MAX_PROPERTIES_BYTES);
    checkLimit('record', size, mappedFileSizeCommitLog - BLANK_BYTES);
    // Searches by time need store times that never decrease, either during the import or when a broker appends later.
    this.#time = Math.max(this.#time, Math.min(this.#now, message.storeTimestamp));
    const bytes = Buffer.allocUnsafe(size);
    writeRecord(
      bytes,
      viewOf(bytes),
      0,
      source,
      sysFlagWithHosts(source),
      version,
      size,
      block,
      hasCrc,
      queueOffset,
      placeFor(size),
      this.#time,
    );
    this.messages += offsetsTaken(message);
    return bytes;
  }

  /** Returns the message's queue offset, and puts its other offsets into `properties`. */
  #number(message: CopiedMessage, properties: Map<string, string>): number {
    const { topic, queueId, sysFlag } = message;
    const isBatch = (sysFlag & SysFlag.INNER_BATCH) !== 0;
    if (isBatch && this.#store.isBatchTopic(topic) === false) {
      throw new GantryError('MESSAGE', `it is a batch, and ${topic} has no batch queues in this store`);
    }
    const offset = this.#take({ topic, queueId, isBatch }, message.queueOffset, offsetsTaken(message));
    if (isBatch) properties.set(PropertyName.INNER_BASE, String(offset));
    if (isBatch || !mayNameLightQueues(topic)) return offset;
    const further = furtherPlaces(properties, queueId)?.places.map(({ name, ordinal: offset }) =>
      isLightQueue(name) && offset >= 0 ? this.#take({ topic: name, queueId: 0, isBatch: false }, offset, 1) : '',
    );
    if (further?.length) properties.set(PropertyName.INNER_MULTI_QUEUE_OFFSET, further.join());
    return offset;
  }

  /** In a new store a queue begins at the offset that its first message had. */
  #take(of: { topic: string; queueId: number; isBatch: boolean }, original: number, count: number): number {
    const key = `${of.queueId} ${of.topic}`;
    const from = this.#ends.get(key) ?? (this.#store.log.files.length === 0 ? original : 0);
    const queue = this.queues.getOrInsertComputed(key, () => ({ ...of, from, to: from }));
    queue.isBatch ||= of.isBatch;
    queue.to += count;
    return queue.to - count;
  }
}

function checkLimit(what: string, bytes: number, limit: number): void {
  if (bytes > limit) throw new GantryError('MESSAGE', `the ${what} has ${bytes} bytes, and the limit is ${limit}`);
}

/** Writes behind the end of a plain log. */
export class LogAppender {
  readonly #store: StoreDirectory;
  readonly #journal: Journal;
  /** The bytes of [#written, #end) wait in memory. They all belong to one file. */
  #waiting: Uint8Array[] = [];
  #written: number;
  #end: number;

  constructor(store: StoreDirectory, journal: Journal, end: number) {
    this.#store = store;
    this.#journal = journal;
    this.#written = this.#end = end;
    if (end % store.log.fileBytes > 0) journal.append(store.log.pathOf(end), end % store.log.fileBytes);
  }

  /** Returns the physical offset of the next record. */
  placeFor(size: number): number {
    const { log } = this.#store;
    const fileEnd = log.baseOf(this.#end) + log.fileBytes;
    if (this.#end + size + BLANK_BYTES > fileEnd) {
      this.add(fillerBytes(fileEnd - this.#end));
      this.flush();
      this.#written = this.#end = fileEnd;
    }
    if (this.#end % log.fileBytes === 0) this.#journal.create(log.pathOf(this.#end), log.fileBytes);
    return this.#end;
  }

  add(bytes: Uint8Array): void {
    if (this.#end - this.#written >= WRITE_BYTES) this.flush();
    this.#waiting.push(bytes);
    this.#end += bytes.length;
  }

  flush(): void {
    const { log, writableFs } = this.#store;
    const bytes = Buffer.concat(this.#waiting);
    changeFile(writableFs, log.pathOf(this.#written), (file) =>
      file.writeSync(bytes, 0, bytes.length, this.#written % log.fileBytes),
    );
    this.#waiting = [];
    this.#written = this.#end;
  }
}
