// Copies the records of topics that are kept longer than the log out of the shared log objects, into sections of their own.
// The shared log objects can then expire, and only the topics that are kept take up space in the bucket.

import { GantryError, viewOf } from '../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { atOnce, RecordProperties, SectionBuilder, SpareBuffers, topicSeeds, type Units } from '../../store/index.ts';
import {
  type Catalog,
  type ColdQueue,
  emptyChain,
  extendChain,
  packFolder,
  type Section,
  spanOf,
} from '../cold/index.ts';
import type { Bucket } from '../target/index.ts';

/** When the unfinished sections of all topics together exceed this, the largest is stored. */
const MAX_HELD_BYTES = 8 * 1024 * 1024;
/** Other work gets a turn after this many records. */
const RECORDS_PER_TURN = 2048;

export interface RepackDependencies {
  readonly bucket: Bucket;
  readonly token: string;
  /** Gives other work a turn. It rejects if the work must end. */
  pause(): Promise<void>;
}

interface Part {
  readonly queue: ColdQueue;
  readonly units: Units;
}

export class Repacker {
  readonly #deps: RepackDependencies;
  readonly #pending: Catalog;
  readonly #topics: readonly string[];
  /** The unfinished section of each topic, and where its last record ends in the log. */
  readonly #open = new Map<string, { builder: SectionBuilder; to: number }>();
  readonly #buffers = new SpareBuffers();
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();

  constructor(deps: RepackDependencies, pending: Catalog, topics: readonly string[]) {
    this.#deps = deps;
    this.#pending = pending;
    this.#topics = topics;
  }

  /**
   * Copies the topics' records from a section, up to the physical offset `below`. Each window (a range for one GET) is
   * fetched only once.
   */
  async add(section: Section, below: number = Infinity): Promise<void> {
    const countBelow = (units: Units): number => units.firstWith((i) => units.position(i) >= below);
    const wanted = (units: Units): Units => units.slice(0, countBelow(units));
    const all: Part[][] = [];
    for (const topic of this.#topics) {
      const queues = this.#pending.queuesOf(topic);
      all.push((await section.unitsOf(queues)).map((units, i) => ({ queue: queues[i]!, units: wanted(units) })));
    }
    const { windows } = section.head;
    for (const [w, end] of windows.entries()) {
      const inWindow = ({ queue, units }: Part): Part => ({ queue, units: units.within(windows[w - 1] ?? 0, end) });
      const topics = all
        .map((parts) => parts.map(inWindow).filter(({ units }) => units.length > 0))
        .filter((parts) => parts.length > 0);
      if (topics.length === 0) continue;
      const [from, to] = spanOf(topics.flat().map(({ units }) => units));
      const bytes = this.#buffers.of('window', to - from);
      await section.scanRecords(from, to, (part, at) => bytes.set(part, at - from));
      for (const parts of topics) await this.#copy(parts, bytes, from);
      await this.#storeDownTo(MAX_HELD_BYTES);
    }
  }

  /** Stores what is left. The pending catalog then names all new sections. */
  async finish(): Promise<void> {
    await this.#storeDownTo(0);
  }

  /** Copies one topic's records in the order of the log. `bytes` has them from `base` on. */
  async #copy(parts: readonly Part[], bytes: Uint8Array, base: number): Promise<void> {
    const record = this.#record;
    const properties = this.#properties;
    const view = viewOf(bytes);
    const { topic } = parts[0]!.queue;
    const seeds = topicSeeds(topic);
    const order = parts.flatMap((part) =>
      Array.from({ length: part.units.length }, (_, i) => ({ part, i, at: part.units.at(i) - base })),
    );
    order.sort((a, b) => a.at - b.at);
    for (const [n, { part, i, at }] of order.entries()) {
      if (n % RECORDS_PER_TURN === 0) await this.#deps.pause();
      const { queue, units } = part;
      const outcome = readRecord(bytes, view, at, at + units.size(i), Verify.STRUCTURE, record);
      // The bytes have passed their checksums, but a later master may have replaced the log since it was indexed.
      if (outcome !== RecordOutcome.RECORD) {
        const place = `${this.#deps.bucket.url} has no record at ${units.position(i)}`;
        throw new GantryError('BUCKET', `the log in ${place}, where its index has one`);
      }
      properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
      const open = this.#open.get(topic) ?? { builder: new SectionBuilder(record.physicalOffset, true), to: 0 };
      this.#open.set(topic, open);
      open.builder.add(queue.id, units.queueOffset(i), units.count(i), bytes, at, record, properties);
      open.builder.addKeys(seeds, bytes, properties);
      open.to = record.physicalOffset + record.totalSize;
      queue.packedEnd = units.end(i);
    }
  }

  async #storeDownTo(limit: number): Promise<void> {
    const pending = this.#pending;
    const largestFirst = [...this.#open].sort(([, a], [, b]) => b.builder.byteLength - a.builder.byteLength);
    let held = largestFirst.reduce((sum, [, { builder }]) => sum + builder.byteLength, 0);
    for (const [topic, { builder, to }] of largestFirst) {
      if (held <= limit) return;
      held -= builder.byteLength;
      this.#open.delete(topic);
      const chain = pending.packs.getOrInsertComputed(topic, () =>
        emptyChain(packFolder(topic), builder.from, pending.nextPack),
      );
      const name = (newest: number): string => extendChain(chain, this.#deps.token, to, newest);
      const steps = builder.finishInSteps(name, chain.newest, to, pending.queuesOf(topic), (q) => q.packedEnd);
      const [key, object] = atOnce(steps);
      await this.#deps.bucket.put(key, object);
    }
  }
}
