// Builds the index of a kept file from its records, one section at a time. Only the filter of a finished section stays
// in memory. A record is listed in the same queues as by dispatch (../derived/dispatch).
//
//   NAME.index   [ section ][ section ] … [ key filter ][ directory, JSON ][ its length, u32 ][ its CRC, u32 ]

import { ByteTable, copyBytes, crc32, viewOf } from '../../common/index.ts';
import { type FileHandle, writeAt } from '../../io/index.ts';
import { parsePropertyBytes, RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { furtherPlaces, innerRange, mayGoFurther, RecordProperties } from '../derived/dispatch/index.ts';
import { type TopicSeeds, topicSeeds } from '../derived/index-file/index.ts';
import { addChecksums, SectionBuilder, SpareBuffers, withPauses } from '../sections/index.ts';
import { endOfFrame, type Frame } from './frames.ts';
import { filterOf, interleave } from './key-filter.ts';
import type { KeptName } from './names.ts';

export const INDEX_VERSION = 1;
export const INDEX_TRAILER_BYTES = 8;

/** What one section has of one queue: its units [first, first + count), with offsets in [from, to). */
export interface SavedRun {
  readonly topic: string;
  readonly queueId: number;
  first: number;
  count: number;
  readonly from: number;
  to: number;
  /** The number of messages, which is below `to - from` if the queue has gaps. */
  messages: number;
  bytes: number;
  /** The physical offset of its first record. */
  readonly position: number;
  newestMs: number;
}

/** Where a part lies in the index, with its checksums. */
export interface SavedPart {
  readonly at: number;
  readonly length: number;
}

export interface SavedSection extends SavedPart {
  /** Its records begin at physical offsets in [from, to). */
  readonly from: number;
  readonly to: number;
  readonly runs: readonly SavedRun[];
}

export interface SavedDirectory {
  readonly version: number;
  readonly name: string;
  /** The length of the frames that were intact. */
  readonly intactBytes: number;
  readonly sections: readonly SavedSection[];
  /** A file of one section has none. */
  readonly filter?: SavedPart | undefined;
}

export interface IndexRules {
  readonly hasLightQueues: boolean;
  isBatch(topic: string): boolean;
  /** Gives other work a turn. It rejects if the work must end. */
  pause(): Promise<void> | undefined;
}

interface Topic {
  readonly name: string;
  readonly seeds: TopicSeeds;
  readonly isBatch: boolean;
}

type OpenRun = SavedRun & { readonly id: number };

/** Returns the name with which the checksums of a section, or those of the key filter, begin. */
export function partName(file: KeptName, part: number | 'filter'): string {
  return `${file.name}/${part}`;
}

export class IndexBuilder {
  readonly #file: KeptName;
  readonly #target: FileHandle;
  readonly #rules: IndexRules;
  readonly #buffers = new SpareBuffers();
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();
  readonly #topics = new ByteTable<Topic>();
  readonly #sections: SavedSection[] = [];
  readonly #filters: Uint8Array[] = [];
  #builder: SectionBuilder;
  #runs: OpenRun[] = [];
  #runsByTopic = new Map<string, Map<number, OpenRun>>();
  #length = 0;
  #intactBytes = 0;
  #lastPosition = 0;

  constructor(file: KeptName, target: FileHandle, rules: IndexRules) {
    this.#file = file;
    this.#target = target;
    this.#rules = rules;
    this.#builder = new SectionBuilder(file.start, false, this.#buffers);
  }

  async add(frames: readonly Frame[]): Promise<void> {
    if (this.#builder.isFull) {
      this.#filters.push(filterOf(this.#builder));
      await this.#endSection(this.#lastPosition + 1);
    }
    for (const frame of frames) this.#take(frame);
    this.#intactBytes += endOfFrame(frames.at(-1)!) - frames[0]!.at;
    await this.#rules.pause();
  }

  /** Writes the rest of the index. It does not sync it. */
  async finish(): Promise<SavedDirectory> {
    if (this.#filters.length > 0) this.#filters.push(filterOf(this.#builder));
    await this.#endSection(this.#file.end);
    const directory = {
      version: INDEX_VERSION,
      name: this.#file.name,
      intactBytes: this.#intactBytes,
      sections: this.#sections,
      filter: this.#filters.length > 0 ? await this.#writeFilter() : undefined,
    };
    const json = Buffer.from(JSON.stringify(directory));
    const trailer = Buffer.alloc(INDEX_TRAILER_BYTES);
    trailer.writeUInt32BE(crc32(json), trailer.writeUInt32BE(json.length));
    await writeAt(this.#target, Buffer.concat([json, trailer]), this.#length);
    return directory;
  }

  #take({ at, record: bytes }: Frame): void {
    const record = this.#record;
    const properties = this.#properties;
    if (readRecord(bytes, viewOf(bytes), 0, bytes.length, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) return;
    this.#lastPosition = record.physicalOffset;
    const topic = this.#topicOf(bytes);
    properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    const named = properties.hasInner
      ? parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd)
      : undefined;
    const batch = named !== undefined && topic.isBatch ? innerRange(named, record.queueOffset) : undefined;
    if (this.#list(topic.name, record.queueId, batch?.base ?? record.queueOffset, batch?.count ?? 1, bytes, at)) {
      this.#builder.addKeys(topic.seeds, bytes, properties);
    }
    if (named === undefined || batch !== undefined || !this.#rules.hasLightQueues || !mayGoFurther(topic.name)) return;
    for (const { name, queueId, ordinal } of furtherPlaces(named, record.queueId)?.places ?? []) {
      if (ordinal >= 0) this.#list(name, queueId, ordinal, 1, bytes, at);
    }
  }

  /** Gives the current record a unit in one queue. Returns false if the queue has passed that offset. */
  #list(topic: string, queueId: number, offset: number, count: number, bytes: Uint8Array, at: number): boolean {
    const record = this.#record;
    const run = this.#runsByTopic.get(topic)?.get(queueId) ?? this.#beginRun(topic, queueId, offset);
    if (offset < run.to) return false;
    run.count++;
    run.to = offset + count;
    run.messages += count;
    run.bytes += record.totalSize;
    run.newestMs = Math.max(run.newestMs, record.storeTimestamp);
    this.#builder.add(run.id, offset, count, bytes, 0, record, this.#properties, at);
    return true;
  }

  #beginRun(topic: string, queueId: number, from: number): OpenRun {
    const position = this.#record.physicalOffset;
    const counts = { first: 0, count: 0, messages: 0, bytes: 0, newestMs: 0 };
    const run = { id: this.#runs.length, topic, queueId, from, to: from, position, ...counts };
    this.#runs.push(run);
    this.#runsByTopic.getOrInsertComputed(topic, () => new Map()).set(queueId, run);
    return run;
  }

  #topicOf(bytes: Uint8Array): Topic {
    const { topicEnd, topicStart } = this.#record;
    const known = this.#topics.find(bytes, topicStart, topicEnd);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, topicStart, topicEnd);
    const name = Buffer.from(own).toString('utf8');
    const topic = { name, seeds: topicSeeds(name), isBatch: this.#rules.isBatch(name) };
    this.#topics.add(topic, own);
    return topic;
  }

  async #endSection(to: number): Promise<void> {
    const name = partName(this.#file, this.#sections.length);
    const steps = this.#builder.finishInSteps(
      () => name,
      0,
      to,
      this.#runs,
      (run) => run.to,
    );
    const [, bytes] = await withPauses(steps, () => this.#rules.pause());
    const part = await this.#append(bytes);
    let units = 0;
    const runs = this.#runs.map(({ id: _, ...run }) => {
      units += run.count;
      return { ...run, first: units - run.count };
    });
    this.#sections.push({ ...part, from: this.#builder.from, to, runs });
    this.#builder = new SectionBuilder(to, false, this.#buffers);
    this.#runs = [];
    this.#runsByTopic = new Map();
  }

  async #writeFilter(): Promise<SavedPart> {
    const pause = (): Promise<void> | undefined => this.#rules.pause();
    const { buffer, length } = await withPauses(interleave(this.#filters), pause);
    return await this.#append(await withPauses(addChecksums(partName(this.#file, 'filter'), buffer, length), pause));
  }

  async #append(bytes: Uint8Array): Promise<SavedPart> {
    const part = { at: this.#length, length: bytes.length };
    await writeAt(this.#target, bytes, part.at);
    this.#length += part.length;
    return part;
  }
}
