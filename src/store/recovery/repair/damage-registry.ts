// Remembers what was repaired and what could not be, and reports both: in the broker's log, as findings for `doctor`,
// and as statistics for the metrics.

import {
  bytesText,
  type Clock,
  countOf,
  type Findings,
  type Logger,
  StandingFindings,
  setNewest,
} from '../../../common/index.ts';

/** `doctor` mentions a repair for this long. */
const REPAIRED_FINDING_MS = 24 * 3_600_000;
/** Beyond this many places the oldest are forgotten. The next pass finds them again. */
const MAX_PLACES = 2000;
/** At most this many repairs a minute get a log line. Further ones are only counted, in the finding and the metrics. */
const MAX_LINES = 100;

/** A damaged range of one file of the log, in physical offsets. */
export interface Place {
  /** With `block`, a block fails its checksum. With `records`, records fail their own CRC or have impossible fields. */
  readonly kind: 'block' | 'records';
  readonly start: number;
  readonly end: number;
  readonly reason: string;
}

export function keyOf({ kind, start }: Pick<Place, 'kind' | 'start'>): string {
  return `${kind} ${start}`;
}

export interface RepairStatistics {
  /** The number of repairs since the start: ranges of the log, units of queues, and keys of the index. */
  readonly repaired: Readonly<Record<Part, number>>;
  /** The number of places that are known to be damaged now. */
  readonly unrepaired: Readonly<Record<Part, number>>;
  /** The bytes of the log that the background pass has read since the start, and how often it has reached the end. */
  readonly checkedBytes: number;
  readonly passes: number;
}
type Part = 'log' | 'queues' | 'index';

export class DamageRegistry {
  readonly repaired: Record<Part, number> = { log: 0, queues: 0, index: 0 };
  /** The places that could not be repaired, by `keyOf`. The one that was tried last comes last. */
  readonly open: Map<string, Place & { triedAt: number; why: string }> = new Map();
  readonly #logger: Logger;
  readonly #findings: Findings;
  readonly #clock: Clock;
  #offer = '';
  #lines = 0;
  #linesSince = Number.NEGATIVE_INFINITY;

  constructor(logger: Logger, findings: Findings, clock: Clock) {
    this.#logger = logger;
    this.#findings = findings;
    this.#clock = clock;
  }

  /** Returns the places that could not be repaired, in log order, without those that begin inside of another. */
  get places(): Array<Place & { why: string }> {
    let covered = 0;
    return [...this.open.values()]
      .sort((a, b) => a.start - b.start || b.end - a.end)
      .filter(({ start, end }) => {
        const isApart = start >= covered;
        covered = Math.max(covered, end);
        return isApart;
      });
  }

  /** Notes a repair. `line` says what was damaged and what was done. */
  noteRepaired(part: Part, line: string): void {
    this.repaired[part]++;
    const now = this.#clock.monotonic();
    if (now - this.#linesSince > 60_000) [this.#lines, this.#linesSince] = [0, now];
    if (++this.#lines <= MAX_LINES) this.#logger.warn(line);
    if (!(this.#findings instanceof StandingFindings)) return;
    const { log, queues, index } = this.repaired;
    const counts = [
      log > 0 && `${countOf(log, 'range')} of the CommitLog`,
      queues > 0 && `${countOf(queues, 'unit')} of ConsumeQueues`,
      index > 0 && `${countOf(index, 'key')} of the index`,
    ];
    this.#findings.raise({
      id: 'store-mended',
      severity: 'warning',
      text: `This broker has found corruption on its disk and repaired it: ${counts.filter(Boolean).join(', ')}.`,
      advice:
        'Nothing needs to be restored, but check the disk ("smartctl -a", ' +
        `"dmesg"). The broker's log names each repaired location.`,
      forMs: REPAIRED_FINDING_MS,
    });
  }

  /** Notes that a place could not be repaired. `why` says what each source has answered. */
  noteOpen(place: Place, why: string): void {
    const isNew = !this.open.has(keyOf(place));
    setNewest(this.open, keyOf(place), { ...place, why, triedAt: this.#clock.monotonic() }, MAX_PLACES);
    if (isNew && this.open.size > 1 && this.open.size <= MAX_LINES) this.#logger.error(`${describe(place)}: ${why}`);
    if (isNew || this.open.size <= MAX_LINES) this.#tell();
  }

  /** Adds a sentence to the finding that says how to give the damage up. */
  offer(sentence: string): void {
    this.#offer = ` ${sentence}`;
    this.#tell();
  }

  /** Forgets places that are intact again, or are not in the log any more. */
  close(isOver: (place: Place) => boolean): void {
    const before = this.open.size;
    for (const [key, place] of this.open) if (isOver(place)) this.open.delete(key);
    if (this.open.size === before) return;
    this.#offer = '';
    this.#tell();
  }

  #tell(): void {
    const places = this.places;
    if (places.length === 0) return this.#findings.clear('log-damaged');
    const first = places[0]!;
    const bytes = bytesText(places.reduce((sum, { start, end }) => sum + end - start, 0));
    this.#findings.raise({
      id: 'log-damaged',
      severity: 'error',
      text:
        `The CommitLog is corrupt in ${countOf(places.length, 'place')} (${bytes}). ` +
        `At the first of them, ${describe(first)}: ${first.why}.`,
      advice:
        'The broker repairs the CommitLog as soon as a Gantry replica or the backup bucket can supply these ' +
        'bytes. Until then, a replica that lacks them cannot replicate past that offset. ' +
        'If no replica or backup has them, see ' +
        `docs/operate/store.md#if-no-copy-has-the-bytes.${this.#offer}`,
    });
  }
}

function describe({ start, end, reason }: Place): string {
  return `the bytes from ${start} to ${end} are corrupt (${reason}) and cannot be repaired`;
}
