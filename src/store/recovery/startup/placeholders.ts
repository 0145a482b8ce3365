// Creates the records that replace damaged ones (`gantryDamagedRecord=skip`), so that all later records keep their
// offsets. Each lost message gets a valid record in its place, with its topic, queueId and queueOffset, marked by a
// property. Whoever builds the queues from the log again, RocketMQ included, then finds a record for every queue
// offset.
//
//   |== intact ==|????????????????????????????????|== intact ==|   Three sources show which messages the bytes held:
//               |-- unit ---|-- head --|- jumps -|               1 queue units that point there
//                                                                2 record heads with fields that fit the queue
//                                                                3 offsets that are missing between intact records
//
// Bytes that held no known message become a rolled-back record, which belongs to no queue, or a filler if they end
// the file.

import { peekI64, viewOf } from '../../../common/index.ts';
import {
  BLANK_BYTES,
  isCounted,
  QUEUE_ID_AT,
  QUEUE_OFFSET_AT,
  RecordOutcome,
  RecordView,
  readRecord,
  SysFlag,
  Verify,
} from '../../../message/index.ts';
import { canBeFolder } from '../../derived/consume-queue/index.ts';
import {
  bytesAt,
  type DamagedRun,
  type Lost,
  minBytes,
  nextIntact,
  type Placeholder,
  recordLike,
} from '../../log/scan/index.ts';
import { type GapFinder, keyOf, topicOf } from './queue-gaps.ts';

export { type Placeholder, placeholderBytes } from '../../log/scan/placeholder-bytes.ts';

/** The topic of a record that replaces bytes with no known message. */
const LOST_TOPIC = 'gantry-lost';

/** The size of the largest record that replaces bytes with no known message. */
const MAX_HOLE_BYTES = 4 * 1024 * 1024;

type Placed = Lost & { start: number; size: number };

/**
 * Creates the records that fill the damaged runs, in log order. With `propertyCrc`, each record ends with a property
 * CRC.
 */
export function placeholdersFor(
  runs: readonly DamagedRun[],
  finder: GapFinder,
  storeTimestamp: (run: DamagedRun) => number,
  propertyCrc: boolean,
): Placeholder[] {
  const placed = runs.map((run) => messagesIn(run, finder));
  finder.follow(placed.flat());
  const floating = assignGaps(runs, placed, finder, propertyCrc);
  return runs.flatMap((run, i) => layOut(run, placed[i]!, floating[i]!, storeTimestamp(run), propertyCrc));
}

/** Returns the messages of a run whose position in the log is known. */
function messagesIn(run: DamagedRun, finder: GapFinder): Placed[] {
  const placed: Placed[] = [];
  let at = run.start;
  for (const unit of finder.unitsIn(run.start, run.end)) {
    if (unit.start < at || !finder.allows(unit.topic, unit.queueId, unit.queueOffset, unit.start)) continue;
    placed.push({ ...unit, sysFlag: 0 });
    at = unit.start + unit.size;
  }
  // The parts that no unit covers are searched for record heads.
  const heads: Placed[] = [];
  let from = run.start;
  for (const known of [...placed, { start: run.end, size: 0 }]) {
    while (from < known.start) {
      const head = recordLike(run.file, from) ?? (from === run.start ? misplaced(run) : undefined);
      if (head === undefined) {
        from = nextIntact(run.file, from + 1, known.start, Verify.STRUCTURE);
        continue;
      }
      const { record, bytes } = head;
      const topic = topicOf(bytes, record);
      const { queueId, queueOffset } = record;
      const size = record.totalSize;
      const counted = isCounted(record.sysFlag);
      if (from + size > known.start || !plausible(topic, queueId, queueOffset)) break;
      if (counted && !finder.allows(topic, queueId, queueOffset, from)) break;
      heads.push({ start: from, size, topic, queueId, queueOffset, sysFlag: counted ? 0 : record.sysFlag & 0xc });
      from += size;
    }
    from = Math.max(from, known.start + known.size);
  }
  return [...placed, ...heads].sort((a, b) => a.start - b.start);
}

/**
 * Returns the first record of a run, if it is complete except for the physical offset that it names. Its body must not
 * be empty, as the CRC of an empty body proves nothing.
 */
function misplaced({ file, start, end, isOne }: DamagedRun): ReturnType<typeof recordLike> {
  const bytes = isOne ? bytesAt(file, start, end - start) : undefined;
  if (bytes === undefined) return undefined;
  const record = new RecordView();
  const outcome = readRecord(bytes, viewOf(bytes), 0, bytes.length, Verify.BODY_CRC, record);
  return outcome === RecordOutcome.RECORD && record.bodyEnd > record.bodyStart ? { bytes, record } : undefined;
}

function plausible(topic: string, queueId: number, queueOffset: number): boolean {
  return canBeFolder(topic) && !topic.includes('\ufffd') && queueId >= 0 && queueId < 1_000_000 && queueOffset >= 0;
}

/**
 * Some lost messages are known only from a gap in their queue's offsets. This assigns each of them to a damaged run
 * located between the intact records before and after its gap. First, each run that is a single record gets one
 * message; then the other runs get as many as fit. If several messages can belong to a run, the one whose gap ends
 * first in the log is taken, since it has the fewest other choices.
 */
function assignGaps(
  runs: readonly DamagedRun[],
  placed: ReadonlyArray<readonly Placed[]>,
  finder: GapFinder,
  propertyCrc: boolean,
): Lost[][] {
  const known = new Set(placed.flat().map((one) => `${keyOf(one.topic, one.queueId)} ${one.queueOffset}`));
  const missing: Array<Lost & { after: number; before: number }> = [];
  for (const { topic, queueId, from, to, after, before } of finder.gaps) {
    if (!runs.some(({ start }) => start > after && start < before)) continue;
    for (let queueOffset = from; queueOffset <= to; queueOffset++) {
      if (known.has(`${keyOf(topic, queueId)} ${queueOffset}`)) continue;
      missing.push({ topic, queueId, queueOffset, sysFlag: 0, after, before });
    }
  }
  missing.sort((a, b) => a.before - b.before);
  const floating: Lost[][] = runs.map(() => []);
  const give = (i: number, maxCount: number): void => {
    const run = runs[i]!;
    let room = run.end - run.start - placed[i]!.reduce((sum, one) => sum + one.size, 0);
    // What can still be read of the record's head shows which of the missing messages it was.
    const head = bytesAt(run.file, run.start, QUEUE_OFFSET_AT + 8);
    const view = head && viewOf(head);
    const legible = missing.findIndex(
      (one) =>
        one.queueId === view?.getInt32(QUEUE_ID_AT) &&
        one.queueOffset === peekI64(view, QUEUE_OFFSET_AT) &&
        run.start > one.after &&
        run.start < one.before,
    );
    if (legible > 0) missing.unshift(...missing.splice(legible, 1));
    for (let n = 0; n < missing.length && floating[i]!.length < maxCount; n++) {
      const one = missing[n]!;
      const size = minBytes(one, propertyCrc, false);
      if (run.start <= one.after || run.start >= one.before || size > room) continue;
      const { topic, queueId, queueOffset, sysFlag } = one;
      floating[i]!.push({ topic, queueId, queueOffset, sysFlag });
      room -= size;
      missing.splice(n--, 1);
    }
  };
  runs.forEach((run, i) => {
    if (run.isOne) give(i, placed[i]!.length > 0 ? 0 : 1);
  });
  runs.forEach((run, i) => {
    if (!run.isOne) give(i, Number.POSITIVE_INFINITY);
  });
  return floating;
}

function layOut(
  run: DamagedRun,
  placed: readonly Placed[],
  floating: readonly Lost[],
  storeTimestamp: number,
  propertyCrc: boolean,
): Placeholder[] {
  const out: Placeholder[] = [];
  const waiting = [...floating];
  const add = ({ topic, queueId, queueOffset, sysFlag }: Lost, start: number, size: number): void => {
    out.push({ start, size, topic, queueId, queueOffset, sysFlag, storeTimestamp });
  };
  const fill = (start: number, end: number, isTail: boolean): void => {
    let at = start;
    while (waiting.length > 0) {
      const size = minBytes(waiting[0]!, propertyCrc, true);
      const least = size <= end - at ? size : minBytes(waiting[0]!, propertyCrc, false);
      if (least > end - at - (isTail ? BLANK_BYTES : 0)) break;
      add(waiting.shift()!, at, least);
      at += least;
    }
    const rest = end - at;
    if (rest === 0) return;
    if (isTail) {
      out.push({ start: at, size: rest, topic: undefined, queueId: 0, queueOffset: 0, sysFlag: 0, storeTimestamp });
      return;
    }
    const hole: Lost = { topic: LOST_TOPIC, queueId: 0, queueOffset: 0, sysFlag: SysFlag.TRANSACTION_ROLLBACK };
    const smallest = minBytes(hole, propertyCrc, true);
    const last = out.at(-1);
    const mayGrow = last !== undefined && last.start + last.size === at && at > start;
    if (mayGrow && last.size + rest <= MAX_HOLE_BYTES) last.size += rest;
    else if (rest >= smallest) {
      for (let left = rest; left > 0;) {
        const size = left <= MAX_HOLE_BYTES ? left : Math.min(MAX_HOLE_BYTES, left - smallest);
        add(hole, end - left, size);
        left -= size;
      }
    } else if (last !== undefined) last.size += rest;
    else unplaced = rest;
  };
  /** Counts bytes at the start of the run that are too few for a record. The first record is extended to cover them. */
  let unplaced = 0;
  let at = run.start;
  for (const one of placed) {
    if (one.start < at) continue;
    fill(at, one.start, false);
    add(one, one.start - unplaced, one.size + unplaced);
    at = one.start + one.size;
    unplaced = 0;
  }
  fill(at, run.end, run.end === run.file.end);
  return out;
}
