// The scrubber checks the log in the background. A pass goes from the oldest byte to the newest, a step at a time
// (log-check.ts). For the rest of its period it checks only what is appended, and then begins again. Two limits keep
// the scrubber out of the way of sends: a rate in bytes, and a share of the time.
//
// The pass paces itself to take half of gantryCheckPeriodHours or of the retention time, at between 512 KiB/s and
// gantryCheckBytesPerSecond. It does not pause between rounds while it knows of corruption that is not repaired on
// disk.

import { GantryError, HOUR_MS, unlessFailing } from '../../../common/index.ts';
import { type DiskDependencies, readWhole, writeWhole } from '../../../io/index.ts';
import { consumedHours } from '../../../protocol/index.ts';
import type { LogParts } from '../../derived/dispatch/index.ts';
import type { TimeSurvey } from '../../derived/time-order/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import type { IsGiven } from '../../store-config.ts';
import { defaultStoreConfig } from '../../store-config.ts';
import { checksumsFolder } from './checksum-table.ts';
import type { Place } from './damage-registry.ts';
import { type LogCheck, STEP_BYTES } from './log-check.ts';

/**
 * While the log grows, each step is followed by a pause this many times as long, which limits the pass to 1 % of the
 * time.
 */
const REST_FACTOR = 99;
/** The longest pause. It matters after a step that a slow disk or a stall of the process has held up. */
const MAX_REST_MS = 10_000;
/** The position is saved this often, so that a broker which restarts daily still reaches the end of a long log. */
const SAVE_MS = 60_000;
/** At most this many repaired places wait for the check of their queues. The others are left to the pass. */
const MAX_REVISITS = 1000;
/** A short log is read at this rate, rather than spread over the period. */
const MIN_BYTES_PER_SECOND = 512 * 1024;
const DEFAULTS = defaultStoreConfig('');

type Range = Pick<Place, 'start' | 'end'>;

export interface ScrubberDependencies extends DiskDependencies, LogParts {
  readonly isGiven: IsGiven;
  readonly check: LogCheck;
  readonly survey: TimeSurvey;
  /** Returns the offset below which the log is durable and dispatched. */
  readonly limit: () => number;
  /**
   * Whether something was found that is not repaired on disk. A restart forgets that, and only a pass finds it again.
   */
  readonly hasDamage: () => boolean;
  readonly onEnd: () => void;
}

export class Scrubber {
  /** Counts the passes that have reached the end of the log. */
  count = 0;
  readonly #deps: ScrubberDependencies;
  readonly #path: string;
  /** The next step begins here. */
  #position: number;
  /** After a start or a truncation, `#position` may be inside a record. */
  #isAtFrame = false;
  /** The present pass ends here, or else it would follow a busy log for ever. */
  #goal: number | undefined;
  /** The wall time at which the present pass began at the oldest byte. */
  #beganMs: number;
  /** Whether the present pass has reached the end of the log once. */
  #hasEnded = false;
  #dueAt: number;
  #saved: string;
  #savedAt: number;
  #logEnd = 0;
  readonly #revisits = new Map<number, Range>();

  constructor(deps: ScrubberDependencies) {
    this.#deps = deps;
    this.#path = `${checksumsFolder(deps.config.storePathRootDir)}/position`;
    const saved = Buffer.from(readWhole(deps.fs, this.#path) ?? []).toString();
    const [position = 0, beganMs = 0] = saved.split(' ').map(Number);
    this.#position = Number.isSafeInteger(position) && position <= deps.log.committed ? position : 0;
    this.#beganMs = beganMs;
    this.#saved = saved;
    this.#savedAt = deps.clock.monotonic();
    this.#dueAt = this.#savedAt;
  }

  /** Returns the milliseconds until `step` should be called. */
  get dueInMs(): number {
    if (this.#revisits.size > 0) return 0;
    const isOff = this.#deps.config.gantryCheckBytesPerSecond === 0;
    return isOff ? Number.POSITIVE_INFINITY : this.#dueAt - this.#deps.clock.monotonic();
  }

  /** Makes the next step check a range that has been repaired or is in doubt, with its queue units and index keys. */
  revisit(place: Range): void {
    if (this.#revisits.size < MAX_REVISITS) this.#revisits.set(place.start, place);
  }

  truncate(offset: number): void {
    if (offset < this.#position) [this.#position, this.#isAtFrame] = [0, false];
  }

  /** @throws GantryError IO, DISK_FULL. The pass then goes on after the place where the step failed. */
  async step(): Promise<void> {
    const { clock, log, check } = this.#deps;
    const began = clock.monotonic();
    const bytesBefore = check.checkedBytes;
    const [place] = this.#revisits.values();
    if (place !== undefined) return await this.#checkAgain(place);
    if (this.#hasEnded && this.#isOver) this.#position = 0;
    if (this.#position === 0) [this.#beganMs, this.#hasEnded] = [clock.now(), false];
    try {
      if (!(await this.#advance())) return this.#end();
    } catch (error) {
      if (error instanceof GantryError) [this.#position, this.#isAtFrame] = [this.#position + 1024 * 1024, false];
      this.#dueAt = clock.monotonic() + MAX_REST_MS;
      throw error;
    }
    const now = clock.monotonic();
    const isBusy = log.committed !== this.#logEnd && !check.hasRepaired;
    this.#logEnd = log.committed;
    const byRate = (1000 * (check.checkedBytes - bytesBefore)) / Math.max(1, this.#bytesPerSecond);
    this.#dueAt = Math.max(began + byRate, now + (isBusy ? Math.min(MAX_REST_MS, (now - began) * REST_FACTOR) : 0));
    if (now - this.#savedAt >= SAVE_MS) this.save();
  }

  /** Saves the position of the pass. The file needs no sync, since its loss only makes the pass begin again. */
  save(): void {
    const { fs, clock } = this.#deps;
    this.#savedAt = clock.monotonic();
    const began = this.#isOver ? '' : ` ${this.#beganMs}`;
    const text = this.#position > 0 ? `${this.#position}${began}` : '';
    if (text === this.#saved) return;
    unlessFailing(() => {
      if (text !== '') writeWhole(fs, this.#path, text);
      else if (fs.stat(this.#path) !== undefined) fs.remove(this.#path);
      this.#saved = text;
    });
  }

  /**
   * It is 0 if one pass follows the other. A pause or a rate that differs from the default was set, and asks for that.
   */
  get #periodMs(): number {
    const { config, hasDamage } = this.#deps;
    const isSet =
      config.gantryCheckPauseMillis !== DEFAULTS.gantryCheckPauseMillis ||
      config.gantryCheckBytesPerSecond !== DEFAULTS.gantryCheckBytesPerSecond;
    if (isSet && config.gantryCheckPeriodHours === DEFAULTS.gantryCheckPeriodHours) return 0;
    return hasDamage() ? 0 : config.gantryCheckPeriodHours * HOUR_MS;
  }

  /** Whether the period has ended. It also ends if the clock was set back. */
  get #isOver(): boolean {
    const ageMs = this.#deps.clock.now() - this.#beganMs;
    return !(ageMs >= 0 && ageMs < this.#periodMs);
  }

  /** A pass takes half of its period, or of the retention time, so that it stays ahead of the files that expire. */
  get #bytesPerSecond(): number {
    const { config, log } = this.#deps;
    const seconds = Math.min(this.#periodMs, consumedHours(this.#deps) * HOUR_MS) / 2000;
    const needed = seconds > 0 ? (log.committed - log.minimum) / seconds : Number.POSITIVE_INFINITY;
    return Math.min(config.gantryCheckBytesPerSecond, Math.max(MIN_BYTES_PER_SECOND, needed));
  }

  /** Returns false at the end of the pass. */
  async #advance(): Promise<boolean> {
    const { log, check, survey } = this.#deps;
    const limit = this.#deps.limit();
    const { truncations } = log;
    this.#goal ??= limit;
    let from = Math.max(this.#position, log.minimum);
    survey.passReaches(from);
    if (from >= Math.min(limit, this.#goal)) return false;
    if (!this.#isAtFrame) from = await this.#frameFrom(from, limit);
    const isInLog = from < limit && log.truncations === truncations && from >= log.minimum;
    const next = isInLog ? await check.step(from, limit, STEP_BYTES, survey.noteRecord) : from;
    if (log.truncations !== truncations) return true;
    [this.#position, this.#isAtFrame] = [next, true];
    return next > from || check.hasRepaired || from < log.minimum;
  }

  #end(): void {
    if (!this.#hasEnded) {
      this.count++;
      this.#deps.onEnd();
    }
    [this.#hasEnded, this.#goal] = [true, undefined];
    if (this.#isOver) this.#position = 0;
    this.#dueAt = this.#deps.clock.monotonic() + this.#deps.config.gantryCheckPauseMillis;
    this.save();
  }

  async #checkAgain({ start, end }: Range): Promise<void> {
    const { log, check } = this.#deps;
    const { truncations } = log;
    const limit = this.#deps.limit();
    this.#revisits.delete(start);
    const holds = (at: number): boolean =>
      log.truncations === truncations && at >= log.minimum && at < Math.min(end, limit);
    if (!holds(start)) return;
    for (let at = await this.#frameFrom(start, limit); holds(at);) {
      const next = await check.step(at, limit, end - at);
      if (next === at) return;
      at = next;
    }
  }

  #frameFrom(offset: number, limit: number): Promise<number> | number {
    const file = segmentAt(this.#deps.log.files, offset)!;
    return offset === file.base ? offset : this.#deps.check.nextFrame(file, offset, Math.min(limit, file.end));
  }
}
