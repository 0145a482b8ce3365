// Serves the kept files to the store's readers, as a source of older messages. A kept queue has gaps where nobody
// needed anything, and readers pass over them.

import { errorText, firstReached, GantryError, newList, newMap, sumBy, viewOf } from '../../common/index.ts';
import { type IndexType, queryHash } from '../derived/index-file/index.ts';
import { storeTimeIn } from '../log/scan/index.ts';
import {
  type GetRequest,
  hasKey,
  type KeptSource,
  type KeyQuery,
  type OlderRecord,
  type OlderRun,
} from '../read/index.ts';
import { positionHash, type Units } from '../sections/index.ts';
import type { DeletedTopics } from '../state-files/index.ts';
import { IndexDamage, type KeptFile, type KeptSection, type Run } from './kept-file.ts';
import type { KeptFiles } from './kept-files.ts';

const MAX_READ_UNITS = 256;
const MAX_READ_BYTES = 1024 * 1024;
/** A read begins again if its file is replaced, or its index is corrupt. A disk that keeps corrupting it ends that. */
const MAX_ATTEMPTS = 4;
const NO_RUNS: readonly Run[] = [];

export class KeptReads implements KeptSource {
  readonly #files: KeptFiles;
  readonly #deleted: DeletedTopics;
  /** The runs of each queue, in the order of the log, by topic and queueId. */
  readonly #runs = new Map<string, Map<number, Run[]>>();

  constructor(files: KeptFiles, deleted: DeletedTopics) {
    this.#files = files;
    this.#deleted = deleted;
    files.whenChanged((added, removed) => {
      for (const file of removed) this.#unlist(file);
      for (const run of added?.runs ?? []) this.#list(run);
    });
  }

  /** Returns the runs of a file whose topics have not been deleted since. */
  liveRuns(file: KeptFile): Run[] {
    return file.runs.filter(({ position, topic }) => position >= this.#deleted.endOf(topic));
  }

  /** Yields each queue that has kept messages, with the offset behind the last one. */
  *ends(): Generator<{ topic: string; queueId: number; maxOffset: number }> {
    for (const [topic, queues] of this.#runs) {
      for (const queueId of queues.keys()) {
        const last = this.#runsOf(topic, queueId).at(-1);
        if (last !== undefined) yield { topic, queueId, maxOffset: last.to };
      }
    }
  }

  firstPosition(topic?: string): number | undefined {
    if (topic === undefined) return this.#files.all[0]?.start;
    const firsts = [...(this.#runs.get(topic)?.values() ?? [])].map((runs) => runs[0]!.position);
    return firsts.length === 0 ? undefined : Math.min(...firsts);
  }

  firstOffset(topic: string, queueId: number): number | undefined {
    return this.#runsOf(topic, queueId)[0]?.from;
  }

  /** It is exact for whole runs. In a part of a run with gaps, it takes each offset for a message, up to their number. */
  countIn(topic: string, queueId: number, from: number, to: number): number {
    return sumBy(this.#runsOf(topic, queueId), (run) =>
      Math.min(run.messages, Math.max(0, Math.min(to, run.to) - Math.max(from, run.from))),
    );
  }

  bytesIn(topic: string, queueId: number, from: number, to: number): Promise<number> {
    return this.#reading(async () => {
      let bytes = 0;
      for (const run of this.#runsOf(topic, queueId)) {
        if (run.from >= from && run.to <= to) bytes += run.bytes;
        else if (run.from < to && run.to > from) {
          const units = await (await run.section.index()).units(run.first, run.first + run.count);
          for (let i = 0; i < units.length; i++) {
            if (units.end(i) > from && units.end(i) <= to) bytes += units.size(i);
          }
        }
      }
      return bytes;
    });
  }

  read({ maxBytes, maxMessages, offset, queueId, topic }: Readonly<GetRequest>): Promise<OlderRun> {
    return this.#reading(async () => {
      const runs = this.#runsOf(topic, queueId);
      const run = runs[firstReached(0, runs.length, (i) => runs[i]!.to > offset)];
      if (run === undefined) return { records: [], next: Number.POSITIVE_INFINITY };
      const first = await this.#unitOfOffset(run, offset);
      const count = Math.min(Math.max(1, maxMessages), MAX_READ_UNITS, run.first + run.count - first);
      const units = upToBytes(await (await run.section.index()).units(first, first + count), maxBytes);
      const records: OlderRecord[] = [];
      for (const [i, bytes] of (await run.section.file.records(units)).entries()) {
        if (bytes !== undefined) records.push({ bytes, queueOffset: units.queueOffset(i), count: units.count(i) });
      }
      return { records, next: units.end(units.length - 1) };
    });
  }

  firstSince(topic: string, queueId: number, time: number): Promise<number | undefined> {
    return this.#reading(async () => {
      const run = this.#runsOf(topic, queueId).find(({ newestMs }) => newestMs >= time);
      if (run === undefined) return undefined;
      const number = await firstUnit(run, run.first, run.first + run.count - 1, (unit) => unit.time(0) >= time);
      return (await unitAt(run.section, number)).queueOffset(0);
    });
  }

  recordAt(position: number): Promise<Uint8Array | undefined> {
    return this.#reading(async () => {
      const { all } = this.#files;
      const file = all[firstReached(0, all.length, (i) => all[i]!.end > position)];
      const section = file?.sections.find(({ from, to }) => from <= position && position < to);
      if (section === undefined) return undefined;
      for (const number of await (await section.index()).candidates(positionHash(position))) {
        const unit = await unitAt(section, number);
        if (unit.position(0) === position) return (await section.file.records(unit))[0];
      }
      return undefined;
    });
  }

  query({ begin, below, end, key, maxCount, topic, type }: KeyQuery): Promise<Uint8Array[]> {
    return this.#reading(async () => {
      const found: Uint8Array[] = [];
      for await (const [section, unit] of this.#candidates(topic, key, type, below, begin)) {
        const [bytes] = unit.time(0) < begin ? [] : await section.file.records(unit);
        const time = bytes === undefined ? -1 : storeTimeIn(viewOf(bytes), 0);
        if (bytes === undefined || time < begin || time > end || !hasKey(bytes, topic, key, type)) continue;
        if (found.push(bytes) >= maxCount || type === 'U') break;
      }
      return found.reverse();
    });
  }

  /** Returns the physical offsets below `below` of the newest records that may have a key, the newest first. */
  candidatesOfKey(topic: string, key: string, below: number, limit: number): Promise<number[]> {
    return this.#reading(async () => {
      const positions: number[] = [];
      for await (const [, unit] of this.#candidates(topic, key, 'K', below, 0)) {
        if (positions.push(unit.position(0)) >= limit) break;
      }
      return positions;
    });
  }

  /** Yields the units of a topic that have the hash of a key, the newest first. */
  async *#candidates(
    topic: string,
    key: string,
    type: IndexType,
    below: number,
    sinceMs: number,
  ): AsyncGenerator<[KeptSection, Units]> {
    const runs = [...(this.#runs.get(topic)?.keys() ?? [])].flatMap((queueId) => this.#runsOf(topic, queueId));
    const wanted = runs.filter(({ newestMs, position }) => newestMs >= sinceMs && position < below);
    const bySection = [...Map.groupBy(wanted, ({ section }) => section)].sort(([a], [b]) => b.from - a.from);
    const hash = queryHash(topic, key, type);
    const suspects = new Map<KeptFile, Promise<readonly KeptSection[]>>();
    for (const [section, own] of bySection) {
      const ofFile = await suspects.getOrInsertComputed(section.file, (file) => file.sectionsWith(hash));
      if (!ofFile.includes(section)) continue;
      for (const number of await (await section.index()).candidates(hash)) {
        if (!own.some(({ count, first }) => number >= first && number < first + count)) continue;
        const unit = await unitAt(section, number);
        if (unit.position(0) < below) yield [section, unit];
      }
    }
  }

  /** Returns the number of the run's first unit that ends after a queue offset. */
  async #unitOfOffset(run: Run, offset: number): Promise<number> {
    const latest = run.first + Math.min(run.count - 1, Math.max(0, offset - run.from));
    if (run.count === run.to - run.from) return latest;
    return await firstUnit(run, run.first, latest, (unit) => unit.end(0) > offset);
  }

  #runsOf(topic: string, queueId: number): readonly Run[] {
    const runs = this.#runs.get(topic)?.get(queueId);
    if (runs === undefined) return NO_RUNS;
    const deletedBelow = this.#deleted.endOf(topic);
    return runs[0]!.position >= deletedBelow ? runs : runs.filter(({ position }) => position >= deletedBelow);
  }

  #list(run: Run): void {
    const runs = this.#runs.getOrInsertComputed(run.topic, newMap).getOrInsertComputed(run.queueId, newList);
    runs.splice(runs.findLastIndex(({ position }) => position < run.position) + 1, 0, run);
  }

  #unlist(file: KeptFile): void {
    for (const { queueId, topic } of file.runs) {
      const queues = this.#runs.get(topic);
      const others = queues?.get(queueId)?.filter(({ section }) => section.file !== file) ?? [];
      if (others.length > 0) queues!.set(queueId, others);
      else if (queues?.delete(queueId) && queues.size === 0) this.#runs.delete(topic);
    }
  }

  async #reading<T>(read: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await read();
      } catch (error) {
        if (attempt === MAX_ATTEMPTS) throw error;
        if (error instanceof IndexDamage) await this.#files.reindex(error.file, errorText(error)).catch(unlessRemoved);
        else unlessRemoved(error);
      }
    }
  }
}

function unlessRemoved(error: unknown): void {
  if (!(error instanceof GantryError && error.code === 'REMOVED')) throw error;
}

async function unitAt(section: KeptSection, number: number): Promise<Units> {
  return await (await section.index()).units(number, number + 1);
}

/** Returns the first unit in [low, high] that passes. The last one must pass, and so must all after the result. */
async function firstUnit(run: Run, low: number, high: number, passes: (unit: Units) => boolean): Promise<number> {
  let [from, to] = [low, high];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (passes(await unitAt(run.section, middle))) to = middle;
    else from = middle + 1;
  }
  return from;
}

/** The first unit stays, however long its record is. */
function upToBytes(units: Units, maxBytes: number): Units {
  let count = 1;
  for (let bytes = units.size(0); count < units.length; count++) {
    bytes += units.size(count);
    if (bytes > Math.min(maxBytes, MAX_READ_BYTES)) break;
  }
  return units.slice(0, count);
}
