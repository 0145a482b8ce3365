// Compares the units of plain queues with the records of the log, and writes wrong ones again. It needs no checksum:
// each record determines what its unit must be.

import { countOf, type Findings, javaHashUtf8, type Logger, viewOf, writeI64 } from '../../../common/index.ts';
import { isCounted, RecordView, readRecord, Verify } from '../../../message/index.ts';
import { isLightQueue, SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import {
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  isExtAddress,
  type QueueStores,
  unitOffset,
  unitSize,
  unitTag,
} from '../../derived/consume-queue/index.ts';
import { RecordProperties } from '../../derived/dispatch/index.ts';
import type { DamageRegistry } from './damage-registry.ts';

/** At most this many wrong units are counted. */
const MAX_WRONG = 10_000;

export interface QueueCheckDependencies {
  readonly logger: Logger;
  readonly findings: Findings;
  readonly queueStores: QueueStores;
  readonly registry: DamageRegistry;
  readonly deletedBelow: (topic: string) => number;
  /** Returns the intact record at a physical offset, if there is one. */
  readonly recordAt: (offset: number) => Promise<Uint8Array | undefined>;
}

/** The units that neighbouring offsets of one queue must have, as three numbers each: position, size and tag code. */
interface Expected {
  readonly queue: ConsumeQueue;
  readonly first: number;
  readonly units: number[];
}

export class QueueCheck {
  /** The positions of the records whose units are wrong and cannot be written while the store runs. */
  readonly wrong: Set<number> = new Set();
  readonly #deps: QueueCheckDependencies;
  #runs: Expected[] = [];
  readonly #newest = new Map<ConsumeQueue, Expected>();

  constructor(deps: QueueCheckDependencies) {
    this.#deps = deps;
  }

  /** Notes the unit of an intact record that has been dispatched. */
  expect(bytes: Uint8Array, record: RecordView, topic: string, { tagsStart, tagsEnd }: RecordProperties): void {
    const { physicalOffset, queueOffset } = record;
    const queue =
      isCounted(record.sysFlag) && !isLightQueue(topic)
        ? this.#deps.queueStores.queues.find(topic, record.queueId)
        : undefined;
    if (queue === undefined || queueOffset < queue.minOffset || physicalOffset < this.#deps.deletedBelow(topic)) return;
    if (queueOffset >= queue.maxOffset) {
      // Dispatch skipped this record while it was damaged, and the queue has not grown since. So there is no unit that
      // could be rewritten.
      if (physicalOffset >= queue.maxPhysicalEnd && queue.maxPhysicalEnd >= 0)
        this.#cannotRepair(queue, physicalOffset);
      return;
    }
    let run = this.#newest.get(queue);
    if (run === undefined || run.first + run.units.length / 3 !== queueOffset) {
      run = { queue, first: queueOffset, units: [] };
      this.#runs.push(run);
      this.#newest.set(queue, run);
    }
    run.units.push(physicalOffset, record.totalSize, tagsEnd > tagsStart ? javaHashUtf8(bytes, tagsStart, tagsEnd) : 0);
  }

  /**
   * Compares the noted units with the queues, as long as `holds` says that the log is unchanged.
   * @throws GantryError IO, DISK_FULL.
   */
  async compare(holds: () => boolean): Promise<void> {
    const runs = this.#runs;
    this.#runs = [];
    this.#newest.clear();
    for (const run of runs) await this.#compare(run, holds);
  }

  /** Forgets records that have left the log. */
  keepWithin(minimum: number, end: number): void {
    for (const position of this.wrong) if (position < minimum || position >= end) this.wrong.delete(position);
    if (this.wrong.size === 0) this.#deps.findings.clear('queue-damaged');
  }

  async #compare({ queue, first, units }: Expected, holds: () => boolean): Promise<void> {
    const { queueStores, registry } = this.#deps;
    const isCurrent = (offset: number): boolean =>
      holds() && queueStores.queues.find(queue.topic, queue.queueId) === queue && offset >= queue.minOffset;
    const count = units.length / 3;
    const bytes = new Uint8Array(count * CQ_UNIT_BYTES);
    const view = viewOf(bytes);
    for (let read = 0; read < count;) {
      if (!isCurrent(first + read)) return;
      const target = bytes.subarray(read * CQ_UNIT_BYTES);
      const got = Math.floor(await queueStores.queues.readUnitsOnce(queue, first + read, count - read, target));
      if (got <= 0) return;
      read += got;
    }
    const isPlaced = (i: number): boolean =>
      i >= 0 && i < count && unitOffset(view, i * CQ_UNIT_BYTES) === units[3 * i];
    for (let i = 0; i < count; i++) {
      const at = i * CQ_UNIT_BYTES;
      const position = units[3 * i]!;
      const size = units[3 * i + 1]!;
      const tag = units[3 * i + 2]!;
      // The tag code of a delayed message is its time, and with an extension it is an address.
      const hasTag = queue.topic !== SCHEDULE_TOPIC && !isExtAddress(view, at);
      if (isPlaced(i) && unitSize(view, at) === size && (!hasTag || unitTag(view, at) === tag)) continue;
      if (!isPlaced(i)) {
        // A unit that names another record of its own queue need not be damaged. RocketMQ uses offsets again when a
        // topic is created again, and then the named record has this very offset. It also shifts units after a gap, and
        // then the neighbouring units are out of place too. In both cases the unit stays.
        const named = await this.#queueOffsetAt(queue, first + i, unitOffset(view, at), unitSize(view, at));
        if (named !== undefined && (named === first + i || !(isPlaced(i - 1) || isPlaced(i + 1)))) continue;
      }
      if (!isCurrent(first + i)) return;
      const unit = bytes.slice(at, at + CQ_UNIT_BYTES);
      writeI64(viewOf(unit), 0, position);
      viewOf(unit).setInt32(8, size);
      if (hasTag) viewOf(unit).setBigInt64(12, BigInt(tag));
      if (queueStores.queues.repairUnit?.(queue, first + i, unit) !== true) {
        this.#cannotRepair(queue, position);
        continue;
      }
      this.wrong.delete(position);
      const old = Buffer.from(bytes.subarray(at, at + CQ_UNIT_BYTES)).toString('hex');
      const name = `${queue.topic} queue ${queue.queueId}: the unit of offset ${first + i}`;
      registry.noteRepaired('queues', `${name} was corrupt (${old}), and names the record at ${position} again`);
    }
  }

  /** Returns the queue offset of the record that a unit names, if that may be a message of this queue. */
  async #queueOffsetAt(queue: ConsumeQueue, unit: number, position: number, size: number): Promise<number | undefined> {
    const bytes = await this.#deps.recordAt(position);
    if (bytes?.length !== size) return undefined;
    const record = new RecordView();
    readRecord(bytes, viewOf(bytes), 0, size, Verify.STRUCTURE, record);
    const properties = new RecordProperties();
    properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    // A record may also belong to light queues, in which it has other offsets. So its unit is taken to be right.
    if (properties.multiDispatchEnd > 0) return unit;
    const topic = Buffer.from(bytes.subarray(record.topicStart, record.topicEnd)).toString();
    return topic === queue.topic && record.queueId === queue.queueId ? record.queueOffset : undefined;
  }

  #cannotRepair({ topic, queueId }: ConsumeQueue, position: number): void {
    if (this.wrong.has(position) || this.wrong.size >= MAX_WRONG) return;
    this.wrong.add(position);
    this.#deps.findings.raise({
      id: 'queue-damaged',
      severity: 'error',
      text:
        `The ConsumeQueue entries of ${countOf(this.wrong.size, 'message')} are missing or corrupt, ` +
        `such as that of the message at CommitLog offset ${position} in ${topic} queue ${queueId}. ` +
        'The CommitLog has these messages, but consumers do not get them.',
      advice:
        'Stop the broker and run "gantry store rebuild DIRECTORY --yes". "gantry reset" then lets consumers read them.',
    });
  }
}
