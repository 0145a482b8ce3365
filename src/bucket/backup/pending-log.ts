// Uploads the log in log objects, and keeps the list of them for the next manifest: the entries of the last manifest,
// and the log objects that were uploaded since.
//
// A log object has up to 16 MiB, unless one record is longer. A quiet broker writes small log objects. Once there are
// 32 of them, or they have 1 MiB together, the next log object begins where the first of them began, and replaces them
// all. The small objects are removed a minute later. A reader that misses a log object looks for a newer manifest.

import { crc32, crc32On, type GantryError, loopShare, nextTurn } from '../../common/index.ts';
import { Verify } from '../../message/index.ts';
import { addChecksums, objectBytes, withPauses } from '../../store/index.ts';
import { type Entry, encodeDocument, type LogObject, logObjectKey, type Manifest, pageKey } from '../format/index.ts';
import { alignedBytes } from '../target/index.ts';
import { delimitInSteps } from './delimit-log-object.ts';
import { describePage } from './rebuild-page.ts';
import { DEFAULT_SIZES, readLocal, type UploadDependencies, type UploadSizes } from './source.ts';

/** This many log objects are read or sent at a time. They take 32 MiB of memory. */
const MAX_OBJECTS_AT_ONCE = 2;
/** Bytes this near the end of the log were written moments ago. Older bytes may have been damaged on the disk. */
const FRESH_BYTES = 64 * 1024 * 1024;

/** The upload waits this long for a repair of damaged bytes. After that, backing up the later messages matters more. */
const REPAIR_WAIT_MS = 60_000;

export type PendingLogStart = Pick<Manifest, 'start' | 'end' | 'gaps' | 'log'>;

/** The small log objects at the end of the log, which a later log object will replace. */
interface Small {
  readonly logObjects: readonly LogObject[];
  /** The CRC of all their bytes. */
  readonly crc: number;
}

const NO_SMALL: Small = { logObjects: [], crc: 0 };

interface Prepared {
  readonly logObject: LogObject;
  readonly key: string;
  readonly object: Uint8Array;
  readonly buffer: Uint8Array;
  /** The small log objects at the end of the log after this log object has been uploaded. */
  readonly small: Small;
}

export class PendingLog {
  start: number;
  end: number;
  gaps: Manifest['gaps'];
  log: readonly Entry[];
  /**
   * The local log has been read up to here. If the local log is truncated below this offset, this pending log is
   * invalid.
   */
  readTo: number;
  readonly #deps: UploadDependencies;
  readonly #sizes: UploadSizes;
  readonly #fileSize: number;
  readonly #writer: string;
  readonly #check: () => void;
  #small = NO_SMALL;
  #replaced: string[] = [];
  #spareBuffers: Uint8Array[] = [];
  /** When the reads of the next log object first met damage. */
  #damagedAtMs: number | undefined;

  /** `check` throws once the broker is no longer master. */
  constructor(deps: UploadDependencies, writer: string, from: PendingLogStart, check: () => void) {
    this.#deps = deps;
    this.#sizes = deps.sizes ?? DEFAULT_SIZES;
    this.#fileSize = deps.store.config.mappedFileSizeCommitLog;
    this.#writer = writer;
    this.#check = check;
    this.start = from.start;
    this.end = from.end;
    this.gaps = from.gaps;
    this.log = from.log;
    this.readTo = from.end;
  }

  /** Uploads confirmed bytes as long as they fill whole log objects, and `goesOn` allows. */
  uploadWhole(goesOn: () => boolean): Promise<void> {
    const { store } = this.#deps;
    return this.#upload((at) => {
      const { confirmed } = store.watermarks;
      return confirmed - at >= this.#sizes.logObjectBytes && goesOn() ? confirmed : at;
    });
  }

  /**
   * Uploads the confirmed bytes below `wanted`, which is the end of a record. `goesOn` is asked after each log object.
   */
  async uploadTo(wanted: number, goesOn: () => boolean): Promise<void> {
    const limit = Math.min(wanted, this.#deps.store.watermarks.confirmed);
    const from = this.end;
    if (limit <= from) this.#spareBuffers = [];
    await this.#upload((at) => (at === from || goesOn() ? limit : at));
  }

  /** Returns the names of the log objects that were replaced since the last call. */
  takeReplaced(): string[] {
    return this.#replaced.splice(0);
  }

  /** Drops the log below `start`, which is the start of a file. */
  expireBelow(start: number): void {
    if (start <= this.start) return;
    this.start = this.gaps.find(([from, to]) => from <= start && start < to)?.[1] ?? start;
    this.log = this.log.filter((entry) => entry.end > this.start);
    this.gaps = this.gaps.filter(([, to]) => to > this.start);
  }

  /** Puts runs of entries into pages, so that the manifest stays short. */
  async fold(): Promise<void> {
    const { pageEntries } = this.#sizes;
    for (;;) {
      const final = this.log.slice(0, this.log.length - this.#small.logObjects.length);
      // Levels never rise along the list, so the entries of one level follow each other.
      const first = final.findIndex(({ level }, i) => final[i + pageEntries - 1]?.level === level);
      if (first < 0) return;
      const entries = final.slice(first, first + pageEntries);
      const bytes = encodeDocument(entries);
      const page = describePage(entries, bytes, this.#writer);
      await this.#deps.bucket.put(pageKey(page), bytes);
      this.log = this.log.toSpliced(first, pageEntries, page);
    }
  }

  /**
   * Uploads several log objects at a time. `limitAt` returns how far the log object that begins at `at` may reach, or
   * `at` to end the upload.
   */
  async #upload(limitAt: (at: number) => number): Promise<void> {
    this.#skipRemoved();
    const sent: Array<{ prepared: Prepared; failure: Promise<{ error: unknown } | undefined> }> = [];
    let failure: { error: unknown } | undefined;
    // A log object joins the log only if all before it have arrived, so that the log has no hole.
    const takeOldest = async (): Promise<void> => {
      const oldest = sent.shift()!;
      const own = await oldest.failure;
      failure ??= own;
      if (failure === undefined) this.#add(oldest.prepared);
    };
    try {
      let at = this.end;
      let small = this.#small;
      for (let limit = limitAt(at); limit > at && failure === undefined; limit = limitAt(at)) {
        const prepared = await this.#prepare(at, limit, small);
        this.#check();
        const put = this.#deps.bucket.put(prepared.key, prepared.object);
        sent.push({
          prepared,
          failure: put.then(
            () => undefined,
            (error: unknown) => ({ error }),
          ),
        });
        [at, small] = [prepared.logObject.end, prepared.small];
        if (sent.length >= MAX_OBJECTS_AT_ONCE) await takeOldest();
      }
    } finally {
      while (sent.length > 0) await takeOldest();
    }
    if (failure !== undefined) throw failure.error;
  }

  #add({ logObject, key, buffer, small }: Prepared): void {
    const merged = this.#small.logObjects.filter(({ start }) => start >= logObject.start);
    this.#replaced.push(...merged.map((old) => logObjectKey(old, this.#fileSize)).filter((old) => old !== key));
    this.log = [...this.log.slice(0, this.log.length - merged.length), logObject];
    this.end = logObject.end;
    this.#small = small;
    this.#damagedAtMs = undefined;
    if (buffer.length === objectBytes(this.#sizes.logObjectBytes)) this.#spareBuffers.push(buffer);
  }

  /**
   * Reads the log object that follows `at`. If it is time to merge the small log objects, the new log object begins
   * where the first of them does.
   */
  async #prepare(at: number, logLimit: number, small: Small): Promise<Prepared> {
    const { clock, logger, store } = this.#deps;
    const { logObjectBytes, smallBytes, smallLogObjects } = this.#sizes;
    const fileEnd = at - (at % this.#fileSize) + this.#fileSize;
    const limit = Math.min(logLimit, fileEnd);
    const smallStart = small.logObjects[0]?.start ?? at;
    const merges = small.logObjects.length + 1 >= smallLogObjects || limit - smallStart >= smallBytes;
    const start = merges ? smallStart : at;
    // With self-repair, the store checks what it reads from the disk.
    const isChecked = store.config.gantrySelfRepair || store.watermarks.wrote - start <= FRESH_BYTES;
    const verify = isChecked ? Verify.STRUCTURE : Verify.BODY_CRC;
    for (let length = Math.min(limit - start, logObjectBytes); ;) {
      const buffer = this.#bufferFor(length);
      const bytes = buffer.subarray(0, length);
      this.#check();
      this.readTo = Math.max(this.readTo, start + length);
      await readLocal(store, start, bytes, (damage) => this.#takesDamage(damage), this.#pause);
      const share = loopShare(clock);
      const cut = await withPauses(delimitInSteps({ bytes, start, fileEnd, limit }, verify), share);
      if (typeof cut === 'number') {
        length = cut;
        continue;
      }
      // If the local bytes have changed since the small log objects were uploaded, the uploaded log objects are the
      // better copy, so don't merge them.
      if (start < at && (cut.end < at || crc32On(0, bytes.subarray(0, at - start)) !== small.crc)) {
        return this.#prepare(at, logLimit, NO_SMALL);
      }
      if (cut.damage !== undefined) {
        logger.warn(`the log is corrupt ${cut.damage}; these bytes go into the bucket as they are`);
      }
      const { end, last, newestMs } = cut;
      const stored = cut.storedEnd - start;
      const lastCrc = crc32(bytes, last - start, stored);
      const logObject: LogObject = { level: 0, start, end, writer: this.#writer, newestMs, stored, last, lastCrc };
      const before = start < at ? NO_SMALL : small;
      // A merged log object that had no room for any new record is final. Otherwise it would be merged again for ever.
      const isSmall = end > at && end < fileEnd && end - (before.logObjects[0]?.start ?? start) < smallBytes;
      const after = isSmall && {
        logObjects: [...before.logObjects, logObject],
        crc: crc32On(before.crc, bytes.subarray(0, stored)),
      };
      const key = logObjectKey(logObject, this.#fileSize);
      const object = await withPauses(addChecksums(key, buffer, stored), share);
      return { logObject, key, buffer, object, small: after || NO_SMALL };
    }
  }

  readonly #pause = async (): Promise<void> => {
    await nextTurn(this.#deps.clock);
    this.#check();
  };

  #takesDamage({ message }: GantryError): boolean {
    const { clock, logger } = this.#deps;
    this.#damagedAtMs ??= clock.monotonic();
    if (clock.monotonic() - this.#damagedAtMs < REPAIR_WAIT_MS) return false;
    logger.warn(`${message}, and no repair has come; these bytes go into the bucket as they are`);
    return true;
  }

  /** Buffers of whole log objects are used again, because the garbage collector would let many of them pile up. */
  #bufferFor(length: number): Uint8Array {
    const { logObjectBytes, smallBytes } = this.#sizes;
    if (length > logObjectBytes || length < smallBytes) return Buffer.allocUnsafe(objectBytes(length));
    return this.#spareBuffers.pop() ?? alignedBytes(objectBytes(logObjectBytes));
  }

  /** Skips the files that were removed from the disk before their upload, and notes the gap. */
  #skipRemoved(): void {
    const { bucket, findings, store } = this.#deps;
    const { minimum } = store.watermarks;
    if (minimum <= this.end) return;
    const lastGap = this.gaps.at(-1);
    const isLonger = lastGap?.[1] === this.end;
    const from = isLonger ? lastGap[0] : this.end;
    if (this.log.length === 0) this.start = minimum;
    else this.gaps = [...this.gaps.slice(0, isLonger ? -1 : undefined), [from, minimum]];
    this.end = minimum;
    this.#small = NO_SMALL;
    findings.raise({
      id: 'backup-gap',
      severity: 'warning',
      text:
        `The CommitLog from offset ${from} to ${minimum} was deleted from the disk before ` +
        `it was uploaded, so the backup in ${bucket.url} lacks it.`,
      advice:
        'A restore recovers only the messages after this gap. Give the broker more disk space, ' +
        'so that it can keep its files while the bucket is unavailable.',
      forMs: 24 * 3_600_000,
    });
  }
}
