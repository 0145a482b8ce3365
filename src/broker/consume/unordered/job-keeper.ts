// Keeps the pops without order, as check points and acknowledgements (pop-state.ts). A change stores a new check point,
// and then acknowledges the old one. A crash in between can duplicate the message, but can't lose it.

import { isSlaveRole } from '../../../common/index.ts';
import type { AckMsg, PopCheckPoint } from '../../../message/index.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { Pop } from '../pop/pop.ts';
import type { PopState, PopStateDependencies } from '../pop/pop-state.ts';
import type { Change, Changed, Keeper, Receipt } from '../popped/keeper.ts';
import type { Handout, OpenMessage } from '../popped/open-message.ts';
import type { PopQueue } from './pop-queue.ts';
import { MAX_AHEAD_MS } from './revive-put.ts';
import { MAX_UNACKNOWLEDGED } from './unstored-pops.ts';

/** One record names at most this many messages, because readers reject records above 64 KiB. */
const MAX_OFFSETS = 1024;

/** A pop has read from `start` up to `next`, and takes the messages at these distances from `start`. */
interface Taken {
  readonly pop: Pop;
  readonly queue: PopQueue;
  readonly start: number;
  readonly next: number;
  readonly distances: number[];
}

type Dependencies = PopStateDependencies & Pick<PopState, 'buffer' | 'late' | 'queues' | 'revive' | 'unstored'>;

export class CheckPointKeeper implements Keeper<Taken> {
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  take({ distances, next, pop, queue, start }: Taken, handout: Handout): string | undefined {
    const { buffer, config, offsets, queues, revive, store, traffic, unstored } = this.#deps;
    // The next offset can fail to advance only in a corrupt batch queue, because its units store their own offsets.
    if (next <= start) return `queue ${queue.queueId} of ${queue.topic} is corrupt at offset ${start}`;
    const ck = this.checkPointOf(queue, start, handout, distances);
    offsets.starts.poppedFrom(ck, store.deletedBelow(ck.topic));
    const { popRefusal } = revive.log.sink;
    if (popRefusal !== undefined) {
      if (!unstored.add(ck, queue, next, handout)) {
        return `${popRefusal}, and ${MAX_UNACKNOWLEDGED} messages of this queue are not acknowledged`;
      }
    } else if (!buffer.add(ck, pop.reviveQueueId, queue, next)) {
      if (!revive.checkPoint(ck, pop.reviveQueueId, pop.wants)) {
        const lacksEscape = isSlaveRole(store.config.brokerRole) && !config.enableRemoteEscape;
        return lacksEscape ? 'this slave acts as master, and enableRemoteEscape is false' : revive.reason;
      }
      pop.logEnd = revive.logEnd;
      revive.commit(queue, queues.add(queue, start, next, -1));
    }
    queue.lastStart = start;
    queue.lastPopTime = handout.popTime;
    if (popRefusal === undefined) queues.opened(queue, ck, handout.holder, pop.logEnd);
    traffic.checkPointed(pop.topic, queue.group, 1);
    return undefined;
  }

  /** The answer must wait for `revive.logEnd`. With `isBatch`, even one offset is stored as a batch, as in RocketMQ. */
  acknowledge(receipt: Receipt, offsets: readonly number[], isBatch: boolean = offsets.length > 1): string | undefined {
    const { revive } = this.#deps;
    if (this.acknowledgeInMemory(receipt, offsets)) return undefined;
    const { invisibleTimeMs, popTime, reviveQueueId } = receipt.handle;
    const ack = this.#ackOf(receipt, isBatch ? -1 : offsets[0]!);
    for (let at = 0; at < offsets.length; at += MAX_OFFSETS) {
      const batch = isBatch && Object.assign(ack, { ackOffsets: offsets.slice(at, at + MAX_OFFSETS) });
      const dueMs = popTime + invisibleTimeMs;
      if (!(batch ? revive.batchAck(batch, reviveQueueId, dueMs) : revive.ack(ack, reviveQueueId, dueMs))) {
        return revive.reason;
      }
    }
    this.#count(receipt, offsets);
    return undefined;
  }

  /** Returns false if the pop is not kept in memory, so that its acknowledgements must be stored. */
  acknowledgeInMemory(receipt: Receipt, offsets: readonly number[]): boolean {
    const { buffer, clock, late, unstored } = this.#deps;
    const { invisibleTimeMs, popTime } = receipt.handle;
    if (clock.now() >= popTime + invisibleTimeMs) for (const offset of offsets) late.report(receipt, offset, 'done');
    const isDone = unstored.ack(receipt, offsets) || buffer.ack(this.#ackOf(receipt, offsets[0]!), offsets);
    if (isDone) this.#count(receipt, offsets);
    return isDone;
  }

  change(change: Change): Changed | string {
    const { config, logger, offsets, queues, revive, store, traffic, unstored } = this.#deps;
    const { group, handle, invisibleTimeMs, isLease, offset, queueId, topic } = change;
    const { kind, lastError } = change.reason;
    const popTime = this.#nextPopTime(change);
    const inMemory = unstored.change(change, popTime + invisibleTimeMs);
    if (inMemory !== undefined) return { outcome: inMemory, popTime, invisibleTimeMs };
    const ck = this.checkPointOf(change, offset, { popTime, invisibleTimeMs, isLease: isLease && kind === 'renewal' });
    ck.suspend = kind === 'unseen';
    ck.lastError = isLease && kind === 'failure' ? (lastError ?? '') : lastError;
    if (kind === 'failure' && ck.lastError === undefined) ck.isFailed = true;
    // The new pop time is earlier than the old one if the clock was set back, or that of the last master was ahead.
    offsets.starts.popped(group, popTime);
    if (offsets.query(group, topic, queueId) >= 0) offsets.starts.poppedFrom(ck, store.deletedBelow(topic));
    if (!revive.checkPoint(ck, handle.reviveQueueId)) return revive.reason;
    if (config.enablePopLog) {
      logger.info(`${group} has ${topic} queue ${queueId} offset ${offset} back at ${popTime + invisibleTimeMs}`);
    }
    const { logEnd } = revive;
    const outcome = queues.changed(change, ck, logEnd) ? 'changed' : 'repeated';
    traffic.checkPointed(topic, group, 1);
    traffic.acknowledged(topic, group, 1);
    const synced = revive.replace(handle, () => this.#ackOrigin(change));
    return {
      outcome,
      popTime,
      invisibleTimeMs,
      ...(synced ? { synced } : { logEnd: Math.max(logEnd, revive.logEnd) }),
    };
  }

  /** Ends the pop of a failed message whose retry is a durable copy by now. */
  endCopied(change: Change): Changed {
    const { queues, revive } = this.#deps;
    this.#ackOrigin(change);
    queues.copied(change);
    return {
      outcome: 'changed',
      popTime: this.#nextPopTime(change),
      invisibleTimeMs: change.invisibleTimeMs,
      logEnd: revive.logEnd,
    };
  }

  list({ group, queueId, topic }: GroupQueue): readonly OpenMessage[] {
    const queue = this.#deps.queues.find(topic, group, queueId);
    if (queue === undefined) return [];
    const unstored = this.#deps.unstored.messagesOf(queue);
    if (unstored === undefined) return queue.open.list();
    return [...unstored.values(), ...queue.open.list().filter(({ offset }) => !unstored.has(offset))];
  }

  checkPointOf(queue: GroupQueue, startOffset: number, handout: Handout, offsetDiffs: number[] = [0]): PopCheckPoint {
    return {
      startOffset,
      popTime: handout.popTime,
      invisibleTimeMs: handout.invisibleTimeMs,
      bitMap: 0,
      num: offsetDiffs.length,
      queueId: queue.queueId,
      topic: queue.topic,
      group: queue.group,
      reviveOffset: 0,
      offsetDiffs,
      brokerName: this.#deps.config.brokerName,
      rePutTimes: undefined,
      suspend: false,
      isLease: handout.isLease,
    };
  }

  /** The new check point needs a pop time that differs from the old one's. Otherwise one acknowledgement would end both. */
  #nextPopTime({ handle, invisibleTimeMs }: Change): number {
    const { clock, config } = this.#deps;
    const now = clock.now();
    const aheadMs = handle.popTime - now;
    const popTime = aheadMs >= 0 && aheadMs < MAX_AHEAD_MS ? handle.popTime + 1 : now;
    // In kvStore, the deadline is part of a row's key. If it stayed the same, deleting the old row would delete the new
    // one too, so it is moved by 1 ms. RocketMQ loses the message in this case.
    const isSameRow = popTime + invisibleTimeMs === handle.popTime + handle.invisibleTimeMs;
    return config.popConsumerKVServiceEnable && isSameRow ? popTime + 1 : popTime;
  }

  /** Acknowledges the old pop. A failure is only logged, and both check points then redeliver the message. */
  #ackOrigin(change: Change): void {
    const { buffer, logger, revive } = this.#deps;
    const { handle, offset, queueId, topic } = change;
    const ack = this.#ackOf(change, offset);
    if (buffer.ack(ack, [offset]) || revive.ack(ack, handle.reviveQueueId, handle.popTime + handle.invisibleTimeMs)) {
      return;
    }
    logger.error(`the old invisible time of ${topic} queue ${queueId} offset ${offset} stays: ${revive.reason}`);
  }

  #ackOf({ group, handle: { popTime, startOffset }, queueId, topic }: Receipt, ackOffset: number): AckMsg {
    return { ackOffset, startOffset, group, topic, queueId, popTime, brokerName: this.#deps.config.brokerName };
  }

  #count(receipt: Receipt, offsets: readonly number[]): void {
    this.#deps.traffic.acknowledged(receipt.topic, receipt.group, offsets.length);
    this.#deps.queues.noteAcknowledged(receipt, offsets);
  }
}
