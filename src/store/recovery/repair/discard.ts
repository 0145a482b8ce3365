// Replaces corrupt records of a running broker's log with placeholders of the same length, if no copy can repair them
// and the operator has agreed to lose their messages. Until then, no replica gets the log past those records.
//
// `doctor` names the messages that would be lost, and a number that stands for exactly this loss. The operator agrees
// by setting gantryDiscardDamage to that number.
//
// The queues were built before the damage, so they witness what each record was. A record in a corrupt block stays if
// its body passes its CRC and its head agrees with its queue.
//
// One number stands for corruption in up to 20 places.

import {
  countOf,
  crc32,
  firstReachedAsync,
  GantryError,
  listText,
  type RecordEvent,
  viewOf,
} from '../../../common/index.ts';
import {
  BLANK_BYTES,
  ENTRY_HEAD_BYTES,
  isCounted,
  readEntryHead,
  SysFlag,
  Verify,
  writeEntryHead,
  writeFiller,
} from '../../../message/index.ts';
import { isLightQueue } from '../../../protocol/index.ts';
import { CQ_UNIT_BYTES, FILLER_SIZE, unitOffset, unitSize } from '../../derived/consume-queue/index.ts';
import type { LogParts } from '../../derived/dispatch/index.ts';
import { bytesAt, frameAt, isFiller, isPlaceholder, placeholderBytes } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import { keyOf, type Place } from './damage-registry.ts';
import type { LogCheck } from './log-check.ts';
import type { Repairer } from './repairer.ts';

/** Each place costs a search in every queue, so the operator is asked about this many at a time. */
const MAX_PLACES = 20;
const LOOK_BACK_BYTES = 65_536;
/** Bytes that held no known message become a rolled-back record, which belongs to no queue. */
const NO_MESSAGE = { topic: '-', queueId: 0, queueOffset: 0, sysFlag: SysFlag.TRANSACTION_ROLLBACK };

export interface DiscardDependencies extends LogParts {
  readonly recordEvent: RecordEvent;
  readonly repairer: Repairer;
  readonly check: LogCheck;
}

interface Unit {
  readonly topic: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly size: number;
}

interface Replacement {
  readonly bytes: Uint8Array;
  /** Names what is lost. It is undefined for the filler at the end of a file. */
  readonly lost: string | undefined;
}

export class DamageDiscard {
  readonly #deps: DiscardDependencies;
  /** The places of the last offer, and the number that `doctor` shows for it. */
  #offered = { places: '', number: -1 };

  constructor(deps: DiscardDependencies) {
    this.#deps = deps;
  }

  /** Returns whether the damage has changed since the last offer, or the operator has accepted that offer. */
  get isDue(): boolean {
    const places = this.#places().map(keyOf).join();
    const offered = this.#offered;
    if (places === '') offered.places = '';
    return places !== '' && (places !== offered.places || offered.number === this.#deps.config.gantryDiscardDamage);
  }

  /** @throws GantryError IO, DISK_FULL */
  async run(): Promise<void> {
    const { config, log, logger, recordEvent, repairer } = this.#deps;
    const places = this.#places();
    const { truncations } = log;
    this.#offered = { places: places.map(keyOf).join(), number: -1 };
    const replacements = new Map<number, Replacement>();
    for (const place of places) await this.#plan(place, replacements);
    const lost = [...replacements.values()].flatMap(({ lost }) => lost ?? []);
    // Several checks may report one damage as different places, so the number stands for the blocks and the loss.
    const blocks = new Set(places.map(({ start }) => repairer.checksums.blockOf(start)));
    const number = 1 + (crc32(Buffer.from([...blocks, ...lost].join())) % 999_999_999);
    this.#offered.number = number;
    if (number !== config.gantryDiscardDamage) {
      const loss = lost.length === 0 ? 'no message' : `${countOf(lost.length, 'message')} (${listText(lost)})`;
      return repairer.registry.offer(
        `To discard ${loss} and continue, set gantryDiscardDamage=${number} on this broker.`,
      );
    }
    const writes = Array.from(replacements, ([at, { bytes }]) => [at, bytes] as const);
    await repairer.overwrite(places, writes, truncations);
    const text = `They were corrupt, and gantryDiscardDamage discarded them: ${listText(lost)}.`;
    if (lost.length > 0) recordEvent({ kind: 'discarded', count: lost.length, text });
    logger.error(
      `gantryDiscardDamage has discarded the corrupt bytes of the log. Lost: ${lost.join(', ') || 'no message'}`,
    );
  }

  #places(): Place[] {
    const { open } = this.#deps.repairer.registry;
    return open.size === 0
      ? []
      : [...open.values()].sort((a, b) => a.start - b.start || b.end - a.end).slice(0, MAX_PLACES);
  }

  async #plan({ kind, start, end }: Place, replacements: Map<number, Replacement>): Promise<void> {
    const { check, config, log } = this.#deps;
    const file = segmentAt(log.files, start);
    if (file === undefined) return;
    const headBytes = file.base >= log.entriesFrom ? ENTRY_HEAD_BYTES : 0;
    const stop = Math.min(file.end, log.committed);
    const units = await this.#unitsIn(start, Math.min(stop, end + headBytes), headBytes);
    const nextFrame = async (from: number): Promise<number> =>
      Math.min(await check.nextFrame(file, from, stop), ...[...units.keys()].filter((at) => at >= from));
    let at = kind === 'records' || start === file.base ? start : Math.min(await nextFrame(start), ...units.keys());
    let storeTimestamp = await this.#timeBefore(file, at);
    while (at < Math.min(end, stop) && log.files.includes(file) && !isFiller(file, at)) {
      const unit = units.get(at);
      const frame = frameAt(file, at, Verify.BODY_CRC);
      if (frame !== undefined && (unit === undefined || isNamedBy(unit, frame))) {
        storeTimestamp = frame.record.storeTimestamp;
        // A repair may have taken the placeholder from a member that discarded first. The number must stay the same.
        if (isPlaceholder(frame.bytes, frame.record)) {
          replacements.set(at, { bytes: frame.bytes.slice(), lost: lostName(unit, at, at + frame.bytes.length) });
        }
        at += frame.bytes.length;
        continue;
      }
      const next = unit === undefined ? await nextFrame(at + 1) : at + headBytes + unit.size;
      const bytes = new Uint8Array(next === file.end ? BLANK_BYTES : next - at);
      if (next === file.end) writeFiller(viewOf(bytes), 0, next - at, headBytes > 0);
      else {
        const place = { start: at + headBytes, size: bytes.length - headBytes, storeTimestamp };
        bytes.set(
          placeholderBytes(
            { ...NO_MESSAGE, ...(unit && { ...unit, sysFlag: 0 }), ...place },
            config.enabledAppendPropCRC || config.forceVerifyPropCRC,
          ),
          headBytes,
        );
        if (headBytes > 0) this.#writeEntryHead(file, at, bytes);
      }
      replacements.set(at, { bytes, lost: next === file.end ? undefined : lostName(unit, at, next) });
      at = next;
    }
  }

  /**
   * Returns the store time of the file's last intact record before `at`, or 0. Every member writes its own placeholder,
   * and all must write the same bytes, whichever check has found the damage there.
   */
  async #timeBefore(file: SegmentFile, at: number): Promise<number> {
    const { check } = this.#deps;
    for (let back = LOOK_BACK_BYTES; ; back *= 4) {
      const from = Math.max(file.base, at - back);
      let time = 0;
      for (let next = await check.nextFrame(file, from, at); next < at;) {
        const frame = frameAt(file, next, Verify.BODY_CRC);
        time = frame?.record.storeTimestamp ?? time;
        next = frame === undefined ? await check.nextFrame(file, next + 1, at) : next + frame.bytes.length;
      }
      if (time > 0 || from === file.base) return time;
    }
  }

  /** Nothing else records a DLedger entry's index and term, so they are kept if the rest of its head is right. */
  #writeEntryHead(file: SegmentFile, at: number, entry: Uint8Array): void {
    const { index, term, pos, size } = readEntryHead(viewOf(bytesAt(file, at, ENTRY_HEAD_BYTES)!), 0);
    if (pos !== at && size !== entry.length) {
      throw new GantryError(
        'STORE_DAMAGED',
        `the head of the DLedger entry at ${at} is destroyed, and cannot be replaced`,
      );
    }
    writeEntryHead(viewOf(entry), 0, index, term, at, entry.length);
  }

  /** Returns the units of plain queues whose records overlap [start, end), by the start of their frames. */
  async #unitsIn(start: number, end: number, headBytes: number): Promise<Map<number, Unit>> {
    const { queues } = this.#deps.queueStores;
    const units = new Map<number, Unit>();
    const bytes = new Uint8Array(CQ_UNIT_BYTES);
    for (const queue of [...queues.all()]) {
      const { topic, queueId } = queue;
      if (isLightQueue(topic)) continue;
      const read = async (queueOffset: number): Promise<{ position: number; size: number }> => {
        await queues.readUnitsOnce(queue, queueOffset, 1, bytes.fill(0));
        return { position: unitOffset(viewOf(bytes), 0), size: unitSize(viewOf(bytes), 0) };
      };
      const low = await firstReachedAsync(queue.minOffset, queue.maxOffset, async (queueOffset) => {
        const { position, size } = await read(queueOffset);
        return position + size > start;
      });
      for (let queueOffset = low; queueOffset < queue.maxOffset; queueOffset++) {
        const { position, size } = await read(queueOffset);
        if (position >= end) break;
        if (position + size > start && size !== FILLER_SIZE) {
          units.set(position - headBytes, { topic, queueId, queueOffset, size });
        }
      }
    }
    return units;
  }
}

function lostName(unit: Unit | undefined, start: number, end: number): string {
  if (unit === undefined) return `any messages between the offsets ${start} and ${end}`;
  return `${unit.topic} queue ${unit.queueId} offset ${unit.queueOffset}`;
}

function isNamedBy(unit: Unit, { bytes, record }: NonNullable<ReturnType<typeof frameAt>>): boolean {
  const topic = Buffer.from(bytes.subarray(record.topicStart, record.topicEnd)).toString();
  const { queueId, queueOffset, totalSize, sysFlag } = record;
  return (
    topic === unit.topic &&
    queueId === unit.queueId &&
    queueOffset === unit.queueOffset &&
    totalSize === unit.size &&
    isCounted(sysFlag)
  );
}
