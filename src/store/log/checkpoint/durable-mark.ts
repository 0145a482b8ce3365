// The durable mark is the offset up to which the log is synced. It is saved in `<root>/gantry/durable`. RocketMQ's
// checkpoint only has a store time for that. Without a position, nobody can tell a record that was damaged later from
// one that was never complete. The mark repeats the six values of the checkpoint that belongs to it. If another broker
// has written another checkpoint since, the mark is ignored.
//
//   slot 0 (512 bytes) | slot 1 (512 bytes)
//   a slot: crc32 of what follows, 8 hex digits | ' ' | JSON, padded with spaces | '\n'
//
// The two slots are written alternately, each before its checkpoint. So after a power failure, one of them matches the
// checkpoint on disk. After a failed save the same slot is written again, so that the other, valid slot is never at
// risk. The mark must be lowered before the log is truncated below it. A mark that is too low is safe, except that a
// start may mistake damage for a torn end of the log.
//
// One bit of the six values may differ, since it may have flipped in the checkpoint. Without a checkpoint they are not
// compared. The mark is also ignored if a record below it is younger than `newest`.

import { attempt, type Clock, crc32, type GantryError } from '../../../common/index.ts';
import { type Done, type FileHandle, type FileSystem, makeDirectoryDurably, readWhole } from '../../../io/index.ts';

const SLOT_BYTES = 512;
const SLOTS = 2;

/** The durable part of the log. */
export interface Durable {
  /** Everything below this physical offset was synced. */
  flushed: number;
  /** No record below `flushed` has a later store time (ms). If one has, another broker has written it since. */
  newest: number;
}

interface Saved extends Durable {
  version: 1;
  /** Grows with each save. */
  sequence: number;
  /** The six values of the checkpoint that is written next, in the order of its file. */
  checkpoint: number[];
  keepsSums?: true;
}

export class DurableMark {
  /** What the file said when it was loaded; undefined if it does not belong to the checkpoint. */
  readonly found: Durable | undefined;
  /**
   * Whether the log's checksums (../../recovery/repair) were kept up to date with the log. Releases without checksums
   * save the mark without this field.
   */
  keepsSums = false;
  readonly #fs: FileSystem;
  readonly #clock: Clock;
  readonly #path: string;
  readonly #folder: string;
  /** The number of the last save that is durable. */
  #sequence: number;
  #file: FileHandle | undefined;
  /** Whether the name of the file is not durable yet. */
  #isNew = false;
  #last: Durable;
  #known: (() => Durable) | undefined;
  /** While the log is being truncated to this offset, no save records a higher one. */
  #cap = Number.POSITIVE_INFINITY;

  private constructor(fs: FileSystem, clock: Clock, folder: string, sequence: number, last: Durable) {
    this.#fs = fs;
    this.#clock = clock;
    this.#folder = folder;
    this.#path = `${folder}/durable`;
    this.#sequence = sequence;
    this.#last = last;
    // A `newest` of 0 means that nothing was known when the slot was saved. Otherwise the mark is valid, even at offset
    // 0.
    this.found = last.newest === 0 ? undefined : { ...last };
  }

  /**
   * Reads the file and writes nothing. `checkpoint` has the checkpoint's values. Without them, the newest slot is used.
   */
  static load(fs: FileSystem, clock: Clock, root: string, checkpoint: readonly number[] | undefined): DurableMark {
    const folder = `${root}/gantry`;
    const bytes = readWhole(fs, `${folder}/durable`) ?? new Uint8Array(0);
    let newest: Saved | undefined;
    let found: Saved | undefined;
    for (let slot = 0; slot < SLOTS; slot++) {
      const saved = decode(bytes.subarray(slot * SLOT_BYTES, (slot + 1) * SLOT_BYTES));
      if (saved === undefined) continue;
      if (newest === undefined || saved.sequence > newest.sequence) newest = saved;
      const fits = checkpoint === undefined || belongs(saved.checkpoint, checkpoint);
      if (fits && (found === undefined || saved.sequence > found.sequence)) found = saved;
    }
    const last = { flushed: found?.flushed ?? 0, newest: found?.newest ?? 0 };
    const mark = new DurableMark(fs, clock, folder, newest?.sequence ?? 0, last);
    mark.keepsSums = found?.keepsSums === true;
    return mark;
  }

  /** Whether no mark has ever been saved in this store. */
  get isAbsent(): boolean {
    return this.#sequence === 0;
  }

  /** From now on, saves use the position and the newest store time of the running log. */
  follow(known: () => { flushed: number; newest: number }): void {
    this.#known = known;
  }

  /** Saves the mark for a checkpoint that is about to be written, without blocking. Only one save may run at a time. */
  save(checkpoint: readonly number[], done: Done): void {
    const slot = this.#encode(checkpoint);
    let file: FileHandle;
    try {
      file = this.#open();
    } catch (error) {
      return done(error as GantryError);
    }
    file.write(slot, 0, SLOT_BYTES, this.#position(), (error) => {
      if (error !== undefined) return done(error);
      file.sync((syncError) => {
        if (syncError !== undefined) return done(syncError);
        this.#sequence++;
        if (!this.#isNew) return done(undefined);
        this.#fs.syncDirectoryLater(this.#folder, (folderError) => {
          if (folderError === undefined) this.#isNew = false;
          done(folderError);
        });
      });
    });
  }

  /** Does the same as `save`, but the mark is durable on return. @throws GantryError IO, DISK_FULL. */
  saveSync(checkpoint: readonly number[]): void {
    const slot = this.#encode(checkpoint);
    const file = this.#open();
    file.writeSync(slot, 0, SLOT_BYTES, this.#position());
    file.syncSync();
    this.#sequence++;
    if (this.#isNew) this.#fs.syncDirectory(this.#folder);
    this.#isNew = false;
  }

  /** The offset up to which the log is durable, according to the last save or the loaded file. */
  get flushed(): number {
    return this.#last.flushed;
  }

  /** A recovery calls this before `follow`, so that the next saves record at least these values. */
  raise({ flushed, newest }: Durable): void {
    const last = this.#last;
    this.#last = { flushed: Math.max(last.flushed, flushed), newest: Math.max(last.newest, newest, this.#clock.now()) };
  }

  /** Call this before the log is truncated: no save records an offset above `offset` until `release` is called. */
  lower(offset: number): void {
    this.#cap = offset;
    this.#last.flushed = Math.min(this.#last.flushed, offset);
  }

  /** Whether the log is about to be truncated. The truncation must wait until the lowered mark is durable. */
  get isLowered(): boolean {
    return this.#cap !== Number.POSITIVE_INFINITY;
  }

  release(): void {
    this.#cap = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #encode(checkpoint: readonly number[]): Uint8Array {
    if (this.#known !== undefined) {
      const { flushed, newest } = this.#known();
      this.#last = { flushed: Math.min(flushed, this.#cap), newest: Math.max(newest, this.#clock.now()) };
    }
    const saved: Saved = { version: 1, sequence: this.#sequence + 1, ...this.#last, checkpoint: [...checkpoint] };
    if (this.keepsSums) saved.keepsSums = true;
    const text = JSON.stringify(saved).padEnd(SLOT_BYTES - 10);
    const body = Buffer.from(`${text}\n`, 'latin1');
    return Buffer.concat([Buffer.from(`${checksum(body)} `, 'latin1'), body]);
  }

  #position(): number {
    return ((this.#sequence + 1) % SLOTS) * SLOT_BYTES;
  }

  #open(): FileHandle {
    if (this.#file !== undefined) return this.#file;
    this.#isNew ||= this.#fs.stat(this.#path) === undefined;
    makeDirectoryDurably(this.#fs, this.#folder);
    this.#file = this.#fs.open(this.#path, 'create');
    return this.#file;
  }
}

/**
 * Whether the checkpoint has the saved values. A difference of one bit is treated as damage to the checkpoint and is
 * tolerated; another broker would have changed more.
 */
function belongs(saved: readonly number[], found: readonly number[]): boolean {
  const changed = saved.filter((value, i) => value !== found[i]);
  if (changed.length !== 1) return changed.length === 0;
  const now = found.find((value, i) => value !== saved[i])!;
  if (!Number.isSafeInteger(now)) return true;
  const bits = BigInt.asUintN(64, BigInt(changed[0]!) ^ BigInt(now));
  return (bits & (bits - 1n)) === 0n;
}

function checksum(bytes: Uint8Array): string {
  return crc32(bytes, 0, bytes.length).toString(16).padStart(8, '0');
}

/** Returns undefined if the slot is torn or empty. */
function decode(slot: Uint8Array): Saved | undefined {
  if (slot.length < SLOT_BYTES) return undefined;
  if (Buffer.from(slot.subarray(0, 8)).toString('latin1') !== checksum(slot.subarray(9))) return undefined;
  return attempt(() => {
    const saved = JSON.parse(Buffer.from(slot.subarray(9)).toString('latin1')) as Saved;
    return saved.version === 1 && saved.checkpoint.length === 6 ? saved : undefined;
  });
}
