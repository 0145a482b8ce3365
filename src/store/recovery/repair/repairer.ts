// Replaces damaged bytes of the log with bytes from another copy, which is called a source. Both a start and the
// running store use it.
//
//   what is damaged       the fetched bytes are used if                              after a power failure in the
//   middle a checksummed block   they have that checksum                                    the checksum still fails
//   a block that was truncated  they are a replica's, and provably of our history          the block is still doubtful
//   records without one   they are intact, and provably of our history (history.ts)   the records are still invalid
//
// So a repair needs no journal: an interrupted one leaves damage that is found and repaired again. Repairs run one at a
// time. The log may be truncated or lose files while a repair waits for a source. So each write is preceded by
// `currentFile`, which returns the file, or throws OVERTAKEN if the log has changed.
//
// If the index lacks keys, the broker keeps up to 100,000 of those keys in memory only. So after a restart they are
// missing again, until the next background pass finds them.

import {
  errorText,
  type Findings,
  GantryError,
  SLOW_RETRY_MS,
  sameBytes,
  viewOf,
  WorkQueue,
} from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import { BLANK_BYTES, headBytesAt, MIN_RECORD_BYTES, Verify } from '../../../message/index.ts';
import { contradicts, isSameRecord, WITNESS_BYTES } from '../../log/history/index.ts';
import { frameAt, isFiller, recordStarts } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import {
  BLOCK_BYTES,
  type BlockChecksum,
  type ChecksumTable,
  checksumOf,
  fitsChecksum,
  isZeros,
  Rest,
} from './checksum-table.ts';
import { DamageRegistry, keyOf, type Place } from './damage-registry.ts';
import { fillerIn, framesOf, intactRecordsIn } from './frames.ts';
import { type FindSources, type LogSource, readFrom } from './log-source.ts';
import { MAX_KEPT_BYTES, Quarantine } from './quarantine.ts';

/** The sources are looked up again after this time. */
const SOURCES_MS = 2000;
/** A failure that took this long was a wait for a source that is unreachable. */
const SLOW_FAILURE_MS = 1000;
/**
 * A witness is a record after the damage that both logs have, which proves that they share their history (history.ts).
 * Up to this many records are tried, since one of ours may have damage that has not been noticed.
 */
const MAX_WITNESSES = 4;
const MAGIC_AT = 4;

export interface RepairerDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly root: string;
  /** The log's own list, which changes as it grows and shrinks. */
  readonly files: readonly SegmentFile[];
  readonly checksums: ChecksumTable;
  /** Undefined if the log has no other copy. */
  readonly sources: FindSources | undefined;
}

/** The part of the running log that a repair depends on, or must notify. */
export interface RepairedLog {
  /** Changes with each truncation. */
  readonly truncations: number;
  /** Called when bytes of a file have changed. */
  changed(file: SegmentFile, place: Place): void;
  /**
   * Called when the sync of a repair has failed. The operating system reports such a failure only once, and it may have
   * dropped newly appended bytes too. So the log must treat the failure as its own.
   */
  syncFailed(error: GantryError): void;
}

/** Thrown to end a repair whose bytes have left the log, or whose store closes. */
const OVERTAKEN = new GantryError('REMOVED', 'the log has changed meanwhile');

export class Repairer {
  readonly checksums: ChecksumTable;
  readonly registry: DamageRegistry;
  readonly hasSources: boolean;
  /** During a start, the checksums from this offset on may be those of bytes that another broker has truncated. */
  trustedEnd: number = Number.POSITIVE_INFINITY;
  /** The places that the start has repaired. What was derived from them is checked once the store runs. */
  readonly repairedAtStart: Place[] = [];
  readonly #deps: RepairerDependencies;
  readonly #kept: Quarantine;
  #log: RepairedLog = { truncations: 0, changed: (_, place) => this.repairedAtStart.push(place), syncFailed: () => {} };
  /** The repairs that run or wait, by kind and start. */
  readonly #asked = new Map<string, Promise<boolean>>();
  readonly #pipeline = new WorkQueue();
  #found: { at: number; sources: readonly LogSource[]; failure?: string } | undefined;
  readonly #away = new Map<string, { at: number; why: string }>();
  #isStopped = false;
  #endWait: (() => void) | undefined;

  constructor(deps: RepairerDependencies) {
    this.#deps = deps;
    this.checksums = deps.checksums;
    this.registry = new DamageRegistry(deps.logger, deps.findings, deps.clock);
    this.hasSources = deps.sources !== undefined;
    this.#kept = new Quarantine(deps.fs, deps.clock, deps.root);
  }

  follow(log: RepairedLog): void {
    this.#log = log;
  }

  /** Resolves when no repair touches a file any more. It does not wait for a source. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#endWait?.();
    await this.#pipeline.ended;
  }

  /**
   * Returns the blocks that fail their checksums. `bytes` must begin at the start of a block. A block is not checked if
   * `bytes` ends before the range that the block's checksum covers.
   */
  badBlocks(start: number, bytes: Uint8Array): Place[] {
    const { checksums } = this;
    const bad: Place[] = [];
    for (let block = start; block < start + bytes.length; block = checksums.blockEnd(block)) {
      const checksum = checksums.get(block);
      const end = checksums.blockEnd(block);
      const own = bytes.subarray(block - start, end - start);
      if (checksum === undefined || checksum.used > own.length || isIntact(checksum, own)) continue;
      const reason = `their checksum ${checksum.rest === Rest.DOUBTFUL ? 'was wrong before the log was truncated there' : 'is wrong'}`;
      bad.push({ kind: 'block', start: block, end, reason });
    }
    return bad;
  }

  /** Resolves with whether the place is intact now, or has left the log. Only a broken invariant rejects it. */
  repair(place: Place): Promise<boolean> {
    const key = keyOf(place);
    const asked = this.#asked.get(key);
    if (asked !== undefined) return asked;
    if (this.hasFailedLately(place)) return Promise.resolve(false);
    const { truncations } = this.#log;
    const repair = this.#pipeline.run(() => this.#try(place, truncations)).finally(() => this.#asked.delete(key));
    this.#asked.set(key, repair);
    return repair;
  }

  /**
   * Gives up damaged places: writes new bytes, and drops the checksums of all blocks concerned. The next pass makes new
   * ones. If a power failure interrupts this, the places are found damaged again.
   * @throws GantryError IO, DISK_FULL, REMOVED
   */
  overwrite(
    places: readonly Place[],
    writes: ReadonlyArray<readonly [number, Uint8Array]>,
    truncations: number,
  ): Promise<void> {
    return this.#pipeline.run(async () => {
      for (const [start, bytes] of writes) {
        const place = { ...places[0]!, start, end: start + bytes.length };
        const currentFile = this.#fileGetterAt(start, truncations);
        this.#keep(currentFile(), start, await this.read(currentFile(), start, place.end));
        await this.#write(place, currentFile, [[start, bytes]]);
        this.checksums.drop(start, place.end);
      }
      for (const place of places) {
        this.#log.changed(this.#fileGetterAt(place.start, truncations)(), place);
        this.checksums.drop(place.start, place.end);
      }
      this.registry.close((open) => places.some((place) => keyOf(open) === keyOf(place)));
    });
  }

  hasFailedLately(place: Place): boolean {
    const open = this.registry.open.get(keyOf(place));
    return open !== undefined && this.#deps.clock.monotonic() - open.triedAt < SLOW_RETRY_MS;
  }

  /** Reads bytes of one file. A block that the disk cannot read comes back as zeros, and so counts as damaged. */
  async read(file: SegmentFile, start: number, end: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(end - start);
    const readInto = (from: number, to: number): Promise<boolean> =>
      new Promise((resolve) => {
        const handle = file.handle(false);
        file.pin();
        handle.read(bytes, from - start, to - from, from - file.base, (error) => {
          file.unpin();
          resolve(error === undefined);
        });
      });
    if (await readInto(start, end)) return bytes;
    for (let at = start; at < end && this.#deps.files.includes(file); at = this.checksums.blockEnd(at)) {
      const to = Math.min(end, this.checksums.blockEnd(at));
      if (!(await readInto(at, to))) bytes.fill(0, at - start, to - start);
    }
    return bytes;
  }

  #fileGetterAt(offset: number, truncations: number): () => SegmentFile {
    const { files } = this.#deps;
    const file = segmentAt(files, offset);
    return () => {
      if (this.#isStopped || this.#log.truncations !== truncations || file === undefined || !files.includes(file))
        throw OVERTAKEN;
      return file;
    };
  }

  async #try(place: Place, truncations: number): Promise<boolean> {
    const currentFile = this.#fileGetterAt(place.start, truncations);
    let why: string | undefined;
    try {
      why = await (place.kind === 'block'
        ? this.#repairBlock(place, currentFile)
        : this.#repairRecords(place, currentFile));
    } catch (error) {
      if (error === OVERTAKEN) return !this.#isStopped;
      if (!(error instanceof GantryError) || error.code === 'INVARIANT') throw error;
      why = error.message;
    }
    if (why !== undefined) this.registry.noteOpen(place, why);
    else
      this.registry.close((open) => keyOf(open) === keyOf(place) || (open.kind === 'records' && overlap(open, place)));
    return why === undefined;
  }

  /** Returns why the block stays damaged, or undefined if it is intact now. */
  async #repairBlock(place: Place, currentFile: () => SegmentFile): Promise<string | undefined> {
    const { start, end } = place;
    // The checksum is taken before the bytes, because the last block may grow during the read.
    const checksum = this.checksums.get(start);
    const ours = await this.read(currentFile(), start, end);
    if (checksum === undefined || isIntact(checksum, ours)) return undefined;
    const putBack = async (bytes: Uint8Array, origin: string): Promise<void> => {
      const whole = new Uint8Array(checksum.rest === Rest.ZEROS ? end - start : checksum.used);
      whole.set(bytes.subarray(0, checksum.used));
      const kept = this.#keep(currentFile(), start, ours.subarray(0, whole.length));
      await this.#write(place, currentFile, [[start, whole]]);
      this.#tell(currentFile(), place, origin, kept);
    };
    if (checksum.rest === Rest.DOUBTFUL) {
      return await this.#settleDoubt(start, ours.subarray(0, checksum.used), putBack, currentFile);
    }
    if (fitsChecksum(checksum, ours) && !this.#followsFiller(currentFile(), start)) {
      this.checksums.drop(start, end);
      return undefined;
    }
    if (fitsChecksum(checksum, ours)) {
      return await putBack(ours, 'zeros, as they lie behind the last record of the file').then(() => undefined);
    }
    return await this.#fromSources(async (source) => {
      const theirs = await this.#fetch(source, start, checksum.used);
      if (theirs.length < checksum.used) return 'lacks them';
      if (!fitsChecksum(checksum, theirs)) return 'has other bytes there';
      if (!(await this.#isOtherHistory(source, start, ours, theirs, currentFile))) {
        return await putBack(theirs, `those of ${source.name}`).then(() => undefined);
      }
      // Another program has truncated the log here and written other records. So this checksum and the later ones of
      // the file describe bytes that were truncated. The next pass makes new ones.
      this.checksums.drop(start, Math.max(end, Math.min(currentFile().end, this.checksums.savedEnd())));
      this.#deps.logger.warn(`the log holds other messages from ${start} to ${end} than when its checksum was made`);
      return undefined;
    });
  }

  /**
   * Compares `ours`, which a truncation has left of a damaged block, with a replica's bytes, and takes those if they
   * differ. Returns why the block stays doubtful, or undefined if it has a checksum again.
   */
  #settleDoubt(
    start: number,
    ours: Uint8Array,
    putBack: (bytes: Uint8Array, origin: string) => Promise<void>,
    currentFile: () => SegmentFile,
  ): Promise<string | undefined> {
    return this.#fromSources(async (source) => {
      if (source.mayHideDamage) return 'is not asked, since it may have the same corruption';
      const theirs = await this.#fetch(source, start, ours.length);
      if (theirs.length < ours.length) return 'lacks them';
      if (Buffer.compare(ours, theirs) !== 0) {
        // The truncation was made at the end of a record, so the last head in the block is that of the last record.
        const last = [...recordStarts(theirs, start)].at(-1);
        const isOwnWitness =
          last !== undefined && isSameRecord(ours.subarray(last - start), theirs.subarray(last - start), last);
        const fault = isOwnWitness ? undefined : await this.#lacksProof(source, start, start + ours.length, theirs);
        if (fault !== undefined) return fault;
        await putBack(theirs, `those of ${source.name}`);
      }
      currentFile();
      this.checksums.replace(start, checksumOf(theirs, Rest.OPEN));
      return undefined;
    });
  }

  /**
   * Tells whether `theirs`, the source's bytes of a block, would overwrite an intact record or filler that the source's
   * log does not have. The block is not damaged then, but its checksum is out of date.
   */
  async #isOtherHistory(
    source: LogSource,
    start: number,
    ours: Uint8Array,
    theirs: Uint8Array,
    currentFile: () => SegmentFile,
  ): Promise<boolean> {
    const end = start + theirs.length;
    const filler = fillerIn(ours.subarray(0, theirs.length), start, currentFile());
    if (filler !== undefined && !sameBytes(ours, filler - start, theirs, filler - start, BLANK_BYTES)) return true;
    const records = await intactRecordsIn(currentFile(), start, end, (from, to) => this.read(currentFile(), from, to));
    for (const [at, record] of records) {
      // A record that the repair leaves as it is needs no check. Its head may be in a block that the source can't
      // serve.
      const from = Math.max(at, start) - start;
      const to = Math.min(at + record.length, end) - start;
      if (sameBytes(ours, from, theirs, from, to - from)) continue;
      const isInBlock = at >= start && at + MIN_RECORD_BYTES <= end;
      const head = isInBlock ? theirs.subarray(at - start) : await this.#fetch(source, at, MIN_RECORD_BYTES);
      if (head.length < MIN_RECORD_BYTES) throw new SourceFailure(`it lacks the record at ${at}`);
      const [theirStart] = recordStarts(head, at);
      if (theirStart !== at || contradicts(record, head)) return true;
    }
    return false;
  }

  /**
   * Tells whether the log really has a filler where the checksums say that the file's records end. If it has none, the
   * checksums are out of date, and what should be zeros may be records.
   */
  #followsFiller(file: SegmentFile, block: number): boolean {
    for (let at = block; at >= file.base; at -= BLOCK_BYTES) {
      const checksum = this.checksums.get(at);
      if (checksum === undefined) return false;
      if (checksum.used > 0)
        return at + checksum.used - BLANK_BYTES >= file.base && isFiller(file, at + checksum.used - BLANK_BYTES);
    }
    return false;
  }

  /** Returns why the records stay damaged, or undefined if they are intact now. */
  async #repairRecords(place: Place, currentFile: () => SegmentFile): Promise<string | undefined> {
    const { start, end } = place;
    if (end - start > MAX_KEPT_BYTES) return `without checksums, at most ${MAX_KEPT_BYTES} bytes in a row are repaired`;
    const fileEnd = currentFile().end;
    const ours = await this.read(currentFile(), start, end);
    if (typeof framesOf(ours, start, end, fileEnd) !== 'string') return undefined;
    return await this.#fromSources(async (source) => {
      const theirs = await this.#fetch(source, start, end - start);
      if (theirs.length === 0) return 'lacks them';
      const found = framesOf(theirs, start, end, fileEnd);
      if (typeof found === 'string') return found;
      const last = (found.frames.at(-1) ?? start) - start;
      const isOwnWitness =
        found.used === end - start && isSameRecord(ours.subarray(last), theirs.subarray(last), start + last);
      const fault = isOwnWitness ? undefined : await this.#lacksProof(source, start, end, theirs);
      if (fault !== undefined) return fault;
      await this.#dropBlindChecksums(place, currentFile);
      const kept = this.#keep(currentFile(), start, ours);
      // A record's CRC covers only its body, so a half-written record could pass as intact after a power failure.
      // Therefore the write has three synced steps: invalidate the magic of each record, write all other bytes, and
      // restore the magics.
      const bytes = theirs.slice(0, found.used);
      const view = viewOf(bytes);
      const magics = found.frames.map((frame) => frame - start + headBytesAt(view, frame - start) + MAGIC_AT);
      for (const at of magics) bytes[at] = 0;
      const magicsOf = (from: Uint8Array) => magics.map((at) => [start + at, from.subarray(at, at + 1)] as const);
      for (const writes of [magicsOf(bytes), [[start, bytes] as const], magicsOf(theirs)]) {
        await this.#write(place, currentFile, writes);
      }
      this.#tell(currentFile(), place, `those of ${source.name}`, kept);
      return undefined;
    });
  }

  /** Returns why `theirs`, the source's bytes of [start, end), may be of another history. A frame begins at `end`. */
  async #lacksProof(source: LogSource, start: number, end: number, theirs: Uint8Array): Promise<string | undefined> {
    if (!(await this.#hasWitness(source, end))) return 'has records there that cannot be verified as the same messages';
    // The source may have truncated its log between the two answers.
    const again = await this.#fetch(source, start, end - start);
    return Buffer.compare(theirs, again) === 0 ? undefined : 'has changed its log';
  }

  /** Tells whether the source has one of the intact records that follow the damage in our log. */
  async #hasWitness(source: LogSource, from: number): Promise<boolean> {
    for (let at = from, asked = 0; asked < MAX_WITNESSES; asked++) {
      const file = segmentAt(this.#deps.files, at);
      if (file === undefined || !file.ready) return false;
      if (isFiller(file, at)) {
        at = file.end;
        continue;
      }
      const frame = frameAt(file, at, Verify.STRUCTURE);
      if (frame === undefined) return false;
      const theirs = await this.#fetch(source, at, Math.min(WITNESS_BYTES, frame.bytes.length));
      if (isSameRecord(frame.bytes, theirs, at)) return true;
      at += frame.bytes.length;
    }
    return false;
  }

  /**
   * Drops the checksums that fit the damaged bytes, since they would fail after the repair. A slave has such checksums
   * if a Java master sent it bytes that were already damaged.
   */
  async #dropBlindChecksums({ start, end }: Place, currentFile: () => SegmentFile): Promise<void> {
    const { checksums } = this;
    for (let block = checksums.blockOf(start); block < end; block = checksums.blockEnd(block)) {
      const checksum = checksums.get(block);
      if (checksum === undefined || checksum.rest === Rest.DOUBTFUL || block + checksum.used <= start) continue;
      const bytes = await this.read(currentFile(), block, block + checksum.used);
      if (fitsChecksum(checksum, bytes)) checksums.drop(block, block + 1);
    }
  }

  /** Tries one source after the other. `attempt` returns what is wrong with its bytes, or undefined for a success. */
  async #fromSources(attempt: (source: LogSource) => Promise<string | undefined>): Promise<string | undefined> {
    const { sources, failure } = await this.#sources();
    const reasons = failure === undefined ? [] : [failure];
    for (const source of sources) {
      try {
        const fault = await attempt(source);
        if (fault === undefined) return undefined;
        reasons.push(`${source.name} ${fault}`);
      } catch (error) {
        if (!(error instanceof SourceFailure)) throw error;
        reasons.push(`${source.name} does not serve them (${error.message})`);
      }
    }
    return reasons.join('; ') || 'this broker knows no replica and has no bucket';
  }

  async #sources(): Promise<{ sources: readonly LogSource[]; failure?: string }> {
    const { clock, sources: find } = this.#deps;
    if (this.#found !== undefined && clock.monotonic() - this.#found.at < SOURCES_MS) return this.#found;
    try {
      const sources = await this.#unlessStopped(find?.() ?? Promise.resolve([]));
      this.#found = { sources, at: clock.monotonic() };
    } catch (error) {
      if (error === OVERTAKEN) throw error;
      this.#found = {
        sources: [],
        at: clock.monotonic(),
        failure: `no replica or backup was found (${errorText(error)})`,
      };
    }
    return this.#found;
  }

  async #fetch(source: LogSource, offset: number, length: number): Promise<Uint8Array> {
    const { clock } = this.#deps;
    const askedAt = clock.monotonic();
    const away = this.#away.get(source.name);
    if (away !== undefined && askedAt - away.at < SLOW_RETRY_MS) throw new SourceFailure(away.why);
    this.#away.delete(source.name);
    try {
      return await this.#unlessStopped(readFrom(source, offset, length));
    } catch (error) {
      if (error === OVERTAKEN) throw error;
      const at = clock.monotonic();
      const why = errorText(error);
      if (at - askedAt >= SLOW_FAILURE_MS) this.#away.set(source.name, { at, why });
      throw new SourceFailure(why);
    }
  }

  #unlessStopped<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#endWait = () => reject(OVERTAKEN);
      work.then(resolve, reject);
      if (this.#isStopped) reject(OVERTAKEN);
    });
  }

  /**
   * Saves the old bytes, and returns a clause for the log line that says where they are. A failure is only reported,
   * because a repair needs no new space and must work on a full disk.
   */
  #keep(file: SegmentFile, start: number, bytes: Uint8Array): string {
    try {
      return `the old bytes are kept in ${this.#kept.keep(start, bytes)}`;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      return `the old bytes of ${file.path} cannot be kept (${error.message})`;
    }
  }

  /** Writes bytes at physical offsets, durably. */
  async #write(
    place: Place,
    currentFile: () => SegmentFile,
    writes: ReadonlyArray<readonly [number, Uint8Array]>,
  ): Promise<void> {
    const file = currentFile();
    const handle = file.handle();
    for (const [offset, bytes] of writes) handle.writeSync(bytes, 0, bytes.length, offset - file.base);
    file.pin();
    const failure = await new Promise<GantryError | undefined>((resolve) => handle.sync(resolve));
    file.unpin();
    this.#log.changed(file, place);
    if (failure === undefined) return;
    this.#log.syncFailed(failure);
    throw failure;
  }

  #tell(file: SegmentFile, { start, end, reason }: Place, origin: string, kept: string): void {
    this.registry.noteRepaired(
      'log',
      `${file.path}: the bytes from offset ${start} to ${end} were corrupt (${reason}), and are replaced with ${origin}; ${kept}`,
    );
  }
}

function overlap(a: Place, b: Place): boolean {
  return a.start < b.end && b.start < a.end;
}

class SourceFailure extends Error {}

/** `bytes` are those of the whole block, or of its beginning. */
function isIntact(checksum: BlockChecksum, bytes: Uint8Array): boolean {
  if (checksum.rest === Rest.DOUBTFUL) return false;
  return fitsChecksum(checksum, bytes) && (checksum.rest !== Rest.ZEROS || isZeros(bytes.subarray(checksum.used)));
}
