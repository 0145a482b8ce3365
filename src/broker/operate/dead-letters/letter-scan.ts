// Reads a group's dead letters that are not settled, and yields the selected ones in the order of their queue. A request
// scans only for a limited time, and the next request resumes at its position.
//
// A replayed letter may fail again while the command still runs. So the scan considers only the letters that were in the
// log when the command, or its preview, began.

import { attempt, TimeSlice } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { SettledLetters } from '../../../message/index.ts';
import { dlqTopic } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { expectDispatched, MAX_REQUEST_JOBS, MAX_REQUEST_MS } from '../jobs/job-scan.ts';
import type { LetterSelector } from './letter-selector.ts';

export type ScanContext = Pick<BrokerContext, 'clock' | 'peerClock' | 'replayed' | 'store' | 'topics'>;

/** What one request of a command passes on to the next. */
export interface Position {
  /** The end of the log when the command began. */
  readonly logEnd: number;
  queueId: number;
  offset: number;
  /** How many ranges of settled letters a preview would add to this queue so far. It may be negative. */
  addedRanges: number;
  /** The queue offset of the last letter that a preview would settle, or -1. */
  lastChosen: number;
}

/** Some selected letters of one queue. */
export interface LetterBatch {
  readonly letters: readonly StoredMessage[];
  readonly queueId: number;
  /** The queue's first letter that is not settled, and the settled letters behind it, when the request reached it. */
  readonly start: number;
  readonly settled: SettledLetters;
}

/** One read covers at most this many queue offsets. */
const STEP_LETTERS = 256;

export class LetterScan {
  readonly position: Position;
  /** The letters that are not settled and that this request has read, selected or not. */
  examined = 0;
  /** The letters that are not settled, and that this request could not read because they are corrupt. */
  unreadable = 0;
  readonly #context: ScanContext;
  readonly #selector: LetterSelector;
  #isOver = false;

  constructor(context: ScanContext, selector: LetterSelector, resume: string | undefined) {
    this.#context = context;
    this.#selector = selector;
    const first = { queueId: selector.place?.queueId ?? 0, offset: 0, addedRanges: 0, lastChosen: -1 };
    const logEnd = Math.min(context.store.watermarks.wrote, selector.jobs.previewed?.logEnd ?? Infinity);
    this.position = resume === undefined ? { ...first, logEnd } : positionIn(resume);
  }

  /** The token with which the next request continues this scan, or undefined if the scan is complete. */
  get resume(): string | undefined {
    return this.#isOver ? undefined : JSON.stringify(this.position);
  }

  async *batches(): AsyncGenerator<LetterBatch> {
    const { clock, peerClock, replayed, store, topics } = this.#context;
    const { jobs, place } = this.#selector;
    const at = this.position;
    await expectDispatched(this.#context, at.logEnd);
    const topic = dlqTopic(jobs.group);
    const { readQueueNums = 0, writeQueueNums = 0 } = topics.select(topic) ?? {};
    const queueCount = Math.min(Math.max(readQueueNums, writeQueueNums), (place?.queueId ?? Infinity) + 1);
    const slice = new TimeSlice(clock);
    const endMs = peerClock.monotonic() + MAX_REQUEST_MS;
    for (
      ;
      at.queueId < queueCount;
      Object.assign(at, { queueId: at.queueId + 1, offset: 0, addedRanges: 0, lastChosen: -1 })
    ) {
      const { queueId } = at;
      const start = replayed.start(jobs.group, queueId);
      const settled = replayed.settled(jobs.group, queueId);
      const skipped = place === undefined ? settled : new SettledLetters([]);
      const end = Math.min(store.offsetAtPosition(topic, queueId, at.logEnd), (place?.queueOffset ?? Infinity) + 1);
      at.offset = Math.max(at.offset, place?.queueOffset ?? start);
      while (at.offset < end) {
        if (this.examined + this.unreadable >= MAX_REQUEST_JOBS || peerClock.monotonic() >= endMs) return;
        // The last letter of a range is read, because only its physical offset shows that it is settled.
        const from = skipped.rangeAt(at.offset)?.[1] ?? at.offset;
        const to = Math.min(end, from + STEP_LETTERS);
        let found = 0;
        for await (const read of batchesFrom(store, topic, queueId, from, to)) {
          const open = read.filter((letter) => !skipped.has(letter));
          found += open.length;
          yield { letters: await this.#select(open, slice), queueId, start, settled };
        }
        const kept = Math.max(from, store.minOffsetInQueue(topic, queueId));
        this.examined += found;
        this.unreadable += Math.max(0, to - kept - skipped.count(kept, to) - found);
        at.offset = Math.max(to, from);
        if (slice.step(STEP_LETTERS)) await slice.next();
      }
    }
    this.#isOver = true;
  }

  async #select(letters: readonly StoredMessage[], slice: TimeSlice): Promise<StoredMessage[]> {
    const selected: StoredMessage[] = [];
    for (const letter of letters) {
      if (slice.step()) await slice.next();
      if (await this.#selector.matches(letter)) selected.push(letter);
    }
    return selected;
  }
}

function positionIn(text: string): Position {
  const { addedRanges, lastChosen, logEnd, offset, queueId } = attempt(() => JSON.parse(text)) ?? {};
  const position = { logEnd, queueId, offset, addedRanges, lastChosen };
  if (!Object.values(position).every(Number.isSafeInteger) || Math.min(logEnd, queueId, offset) < 0) {
    refuse(ResponseCode.INVALID_PARAMETER, 'resume must be a value that an earlier response returned');
  }
  return position;
}
