// Collects the units and keys of records in the order of the log, and sorts them into the bytes of a section.

import { javaHashUtf8, viewOf } from '../../common/index.ts';
import type { RecordView } from '../../message/index.ts';
import type { RecordProperties } from '../derived/dispatch/index.ts';
import { keyHash, type TopicSeeds } from '../derived/index-file/index.ts';
import { addChecksums, objectBytes } from './blocks.ts';
import {
  DIRECTORY_ENTRY_BYTES,
  KEY_BYTES,
  layoutOf,
  positionHash,
  SECTION_VERSION,
  type SectionHead,
  type SectionQueue,
  SLOTS,
  slotOf,
  UNIT_BYTES,
  UnitField,
  WIDE,
} from './section-format.ts';
import { SpareBuffers } from './spare-buffers.ts';
import type { PausableWork } from './steps.ts';

/** A section ends once it has this many units or keys. That bounds the memory for making and reading it. */
const MAX_UNITS = 128 * 1024;
const MAX_KEYS = 512 * 1024;
/** Log objects that are smaller than this share a window, so that the section's head stays short. */
const MIN_WINDOW_BYTES = 1024 * 1024;
/** The records of a repacked topic are fetched this many bytes at a time. */
const PACKED_WINDOW_BYTES = 2 * 1024 * 1024;
/** This many units or keys are sorted in one step. */
const STEP_ENTRIES = 4096;
const MAX_WIDE = 2 ** 48 - 1;
const SPACE = 0x20;

/** A list of bytes that grows at its end. */
class Pile {
  bytes: Buffer = Buffer.alloc(0);
  view: DataView = viewOf(this.bytes);
  length = 0;
  readonly #allocate: (length: number) => Buffer;

  constructor(buffers: SpareBuffers, purpose: string) {
    this.#allocate = (length) => buffers.of(purpose, length);
  }

  /** Makes room for this many bytes, and returns where they begin. */
  grow(count: number): number {
    if (this.length + count > this.bytes.length) {
      const larger = this.#allocate(Math.ceil(1.5 * (this.length + count)));
      if (larger.buffer !== this.bytes.buffer) this.bytes.copy(larger, 0, 0, this.length);
      this.bytes = larger;
      this.view = viewOf(larger);
    }
    this.length += count;
    return this.length - count;
  }
}

/** What the section has of one queue. `next` is the place of its next unit while the units are sorted. */
interface Run {
  readonly number: number;
  count: number;
  time: number;
  next: number;
}

export class SectionBuilder {
  readonly from: number;
  readonly #holdsRecords: boolean;
  readonly #buffers: SpareBuffers;
  readonly #units: Pile;
  /** For each unit, the number of its run. */
  readonly #owners: Pile;
  readonly #keys: Pile;
  readonly #records: Pile;
  /** The key is the queue's id. */
  readonly #runs = new Map<number, Run>();
  readonly #windows: number[] = [];
  #end = 0;
  #oldest = MAX_WIDE;
  #newest = 0;

  /**
   * With `holdsRecords` the records go into the section. Otherwise they stay in the log objects. Builders that are used
   * one after the other may share `buffers`. The bytes that one builder returns are then overwritten when the next
   * builder finishes.
   */
  constructor(from: number, holdsRecords: boolean, buffers: SpareBuffers = new SpareBuffers()) {
    this.#buffers = buffers;
    this.#units = new Pile(buffers, 'units');
    this.#owners = new Pile(buffers, 'owners');
    this.#keys = new Pile(buffers, 'keys');
    this.#records = new Pile(buffers, 'records');
    this.from = from;
    this.#holdsRecords = holdsRecords;
  }

  get isFull(): boolean {
    return this.#units.length >= MAX_UNITS * UNIT_BYTES || this.#keys.length >= MAX_KEYS * KEY_BYTES;
  }

  get byteLength(): number {
    return this.#units.length + this.#keys.length + this.#records.length;
  }

  /**
   * Adds a record's unit for one queue. The record begins at `bytes[start]`, and `properties` has scanned it.
   * `placeInFile` is where it lies in a kept file.
   */
  add(
    id: number,
    offset: number,
    count: number,
    bytes: Uint8Array,
    start: number,
    record: RecordView,
    properties: RecordProperties,
    placeInFile?: number,
  ): void {
    let run = this.#runs.get(id);
    if (run === undefined) {
      run = { number: this.#runs.size, count: 0, time: 0, next: 0 };
      this.#runs.set(id, run);
    }
    run.time = Math.max(run.time, this.noteTime(record));
    run.count++;
    const owner = this.#owners.grow(4);
    this.#owners.view.setUint32(owner, run.number);
    const unit = this.#units.grow(UNIT_BYTES);
    const { view } = this.#units;
    const place = this.#holdsRecords ? this.#keep(bytes, start, record) : placeInFile;
    if (place !== undefined) this.#addKey(positionHash(record.physicalOffset));
    const at = place ?? record.physicalOffset - this.from;
    this.#end = at + record.totalSize;
    setWide(view, unit + UnitField.QUEUE_OFFSET, offset);
    setWide(view, unit + UnitField.POSITION, record.physicalOffset);
    setWide(view, unit + UnitField.TIME, run.time);
    view.setUint16(unit + UnitField.COUNT, count);
    view.setUint32(unit + UnitField.SIZE, record.totalSize);
    view.setInt32(unit + UnitField.TAG, javaHashUtf8(bytes, properties.tagsStart, properties.tagsEnd));
    view.setUint32(unit + UnitField.AT, at);
  }

  /** Lets a record count for the section's times, and so for its expiry, even without a unit. Returns its time. */
  noteTime({ storeTimestamp }: RecordView): number {
    const time = Math.min(Math.max(storeTimestamp, 0), MAX_WIDE);
    this.#oldest = Math.min(this.#oldest, time);
    this.#newest = Math.max(this.#newest, time);
    return time;
  }

  #keep(bytes: Uint8Array, start: number, record: RecordView): number {
    this.#endWindow(this.#records.length, PACKED_WINDOW_BYTES);
    const at = this.#records.grow(record.totalSize);
    this.#records.bytes.set(bytes.subarray(start, start + record.totalSize), at);
    return at;
  }

  /** Adds the record's keys for the unit that was added last. They are the keys that the store's own index has. */
  addKeys(seeds: TopicSeeds, bytes: Uint8Array, p: RecordProperties): void {
    if (p.uniqKeyEnd > p.uniqKeyStart) this.#addKey(keyHash(seeds.key, bytes, p.uniqKeyStart, p.uniqKeyEnd));
    for (let start = p.keysStart, end = start; start < p.keysEnd; start = ++end) {
      while (end < p.keysEnd && bytes[end] !== SPACE) end++;
      if (end > start) this.#addKey(keyHash(seeds.key, bytes, start, end));
    }
    if (p.tagsEnd > p.tagsStart) this.#addKey(keyHash(seeds.tag, bytes, p.tagsStart, p.tagsEnd));
  }

  /** Call this before the section is finished. */
  forEachKeyHash(visit: (hash: number) => void): void {
    const { length, view } = this.#keys;
    for (let at = 0; at < length; at += KEY_BYTES) visit(view.getUint32(at));
  }

  #addKey(hash: number): void {
    const at = this.#keys.grow(KEY_BYTES);
    this.#keys.view.setUint32(at, hash);
    this.#keys.view.setUint32(at + 4, this.#units.length / UNIT_BYTES - 1);
  }

  /** Notes that a log object ends at this physical offset. */
  endLogObject(position: number): void {
    this.#endWindow(position - this.from, MIN_WINDOW_BYTES);
  }

  #endWindow(at: number, minBytes: number): void {
    if (at - (this.#windows.at(-1) ?? 0) >= minBytes) this.#windows.push(at);
  }

  /**
   * Returns the object to store. The directory lists all `queues` with their `endOf`, including those that
   * have no unit here. The units are sorted by queue, in the order of `queues`. Units of other queues come last, and
   * the directory does not point to them. `name` gets the section's newest time, and returns its key. Searches by time
   * need times that rise from section to section, so an empty section takes `previousMs`.
   */
  *finishInSteps<Queue extends SectionQueue>(
    name: (newestMs: number) => string,
    previousMs: number,
    to: number,
    queues: readonly Queue[],
    endOf: (queue: Queue) => number,
  ): PausableWork<[key: string, object: Uint8Array]> {
    if (this.#oldest > this.#newest) this.#oldest = this.#newest = previousMs;
    const key = name(this.#newest);
    const head: SectionHead = {
      version: SECTION_VERSION,
      from: this.from,
      to,
      oldest: this.#oldest,
      newest: this.#newest,
      queues: queues.length,
      keys: this.#keys.length / KEY_BYTES,
      units: this.#units.length / UNIT_BYTES,
      recordBytes: this.#records.length,
      windows: [...this.#windows.filter((end) => end < this.#end), this.#end],
    };
    const json = Buffer.from(JSON.stringify(head));
    const layout = layoutOf(head, json.length);
    const object = this.#buffers.of('section', objectBytes(layout.end)).fill(0);
    object.writeUInt32BE(json.length, 0);
    json.copy(object, 4);
    this.#writeDirectory(object.subarray(layout.directory), queues, endOf);
    const places = yield* this.#writeUnits(viewOf(object.subarray(layout.units)));
    yield* this.#writeKeys(viewOf(object.subarray(layout.slots)), viewOf(object.subarray(layout.keys)), places);
    this.#records.bytes.copy(object, layout.records, 0, this.#records.length);
    return [key, yield* addChecksums(key, object, layout.end)];
  }

  #writeDirectory<Queue extends SectionQueue>(
    target: Buffer,
    queues: readonly Queue[],
    endOf: (queue: Queue) => number,
  ): void {
    const listed = new Set(queues.map(({ id }) => id));
    const unlisted = [...this.#runs.keys()].filter((id) => !listed.has(id));
    let next = 0;
    for (const id of [...listed, ...unlisted]) {
      const run = this.#runs.get(id);
      if (run === undefined) continue;
      run.next = next;
      next += run.count;
    }
    for (const [i, queue] of queues.toSorted((a, b) => a.id - b.id).entries()) {
      const run = this.#runs.get(queue.id);
      let at = target.writeUInt32BE(queue.id, i * DIRECTORY_ENTRY_BYTES);
      at = target.writeUInt32BE(run?.next ?? 0, at);
      target.writeUIntBE(endOf(queue), target.writeUInt32BE(run?.count ?? 0, at), WIDE);
    }
  }

  /** Returns the new place of each unit. */
  *#writeUnits(target: DataView): PausableWork<Uint32Array> {
    const runs = [...this.#runs.values()];
    const source = this.#units.view;
    const places = new Uint32Array(this.#units.length / UNIT_BYTES);
    yield* inRanges(places.length, (from, to) => {
      for (let i = from; i < to; i++) {
        const place = runs[this.#owners.view.getUint32(4 * i)]!.next++;
        places[i] = place;
        for (let k = 0; k < UNIT_BYTES; k += 4) {
          target.setInt32(place * UNIT_BYTES + k, source.getInt32(i * UNIT_BYTES + k));
        }
      }
    });
    return places;
  }

  /** Sorts the keys by slot. Within a slot they stay in the order of the log. */
  *#writeKeys(slots: DataView, target: DataView, places: Uint32Array): PausableWork<void> {
    const { view } = this.#keys;
    const count = this.#keys.length / KEY_BYTES;
    const next = new Uint32Array(SLOTS + 1);
    yield* inRanges(count, (from, to) => {
      for (let i = from; i < to; i++) next[slotOf(view.getUint32(i * KEY_BYTES)) + 1]!++;
    });
    for (let slot = 1; slot <= SLOTS; slot++) {
      next[slot]! += next[slot - 1]!;
      slots.setUint32(4 * slot, next[slot]!);
    }
    yield* inRanges(count, (from, to) => {
      for (let i = from; i < to; i++) {
        const hash = view.getUint32(i * KEY_BYTES);
        const at = next[slotOf(hash)]!++ * KEY_BYTES;
        target.setUint32(at, hash);
        target.setUint32(at + 4, places[view.getUint32(i * KEY_BYTES + 4)]!);
      }
    });
  }
}

/** Goes through the numbers below `count`, with one call of `work` in each step. */
function* inRanges(count: number, work: (from: number, to: number) => void): PausableWork<void> {
  for (let from = 0; from < count; from += STEP_ENTRIES) {
    if (from > 0) yield;
    work(from, Math.min(count, from + STEP_ENTRIES));
  }
}

function setWide(view: DataView, at: number, value: number): void {
  view.setUint16(at, value / 2 ** 32);
  view.setUint32(at + 2, value >>> 0);
}
