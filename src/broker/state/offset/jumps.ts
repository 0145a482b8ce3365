// Notices where a group that pulls goes on beyond what this broker has delivered to it, and notes that range in the
// group's history. `gantry trace` calls no message of such a range passed.
//
//   the client goes on at an offset                                     the range before it is
//   beyond the last pull, and only this broker serves the group         skipped
//   beyond the last pull, and slaves may serve the group                uncertain
//   beyond the committed one, and nothing was pulled here yet           uncertain, as after a restart or a failover
//   among messages that it has fetched and not committed                uncertain, as after a seek

import { BUILT_IN_GROUP } from '../../../protocol/index.ts';
import { MASTER_ID } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { QueueFlow } from '../progress/queue-flow.ts';
import type { GroupOffsets } from './consumer-offset-manager.ts';
import type { GroupHistory } from './group-history.ts';

export class Jumps {
  readonly #config: BrokerConfig;
  readonly #history: GroupHistory;

  constructor(config: BrokerConfig, history: GroupHistory) {
    this.#config = config;
    this.#history = history;
  }

  /** Is called before a client's commit changes the offset. */
  committing(offsets: GroupOffsets, queueId: number, offset: number): void {
    const flow = offsets.flows?.get(queueId);
    // A slave notes no pulls. Its master learns of them with the next commit, unless that comes here too.
    const pulledTo = flow === undefined || this.#config.brokerId !== MASTER_ID ? -1 : flow.pulledTo;
    if (offset > pulledTo) this.#note(offsets, queueId, pulledTo, offset);
    // No pull will show that a group which pops gets these messages after all.
    if (pulledTo < 0 && offset < (offsets.committed.get(queueId) ?? 0)) {
      this.#history.delivered(offsets.key, { queueId, from: offset, to: Number.POSITIVE_INFINITY });
    }
  }

  /** Notes a pull at the offset `from`, whose client is told to go on at `to`. */
  pulled(
    offsets: GroupOffsets,
    flow: QueueFlow,
    queueId: number,
    from: number,
    to: number,
    isSameClient: boolean,
  ): void {
    if (to >= from && this.#config.brokerId === MASTER_ID) {
      if (flow.pulledTo < 0) flow.jumpsEnd = this.#history.jumpsEnd(offsets.key, queueId);
      if (from > flow.pulledTo) this.#note(offsets, queueId, flow.pulledTo, from);
      else if (isSameClient && isSeek(flow, from)) this.#note(offsets, queueId, -1, from);
      if (from < flow.jumpsEnd && to > from) this.#history.delivered(offsets.key, { queueId, from, to });
    }
    flow.lastFrom = from;
    flow.lastTo = to;
    if (to > flow.pulledTo) flow.pulledTo = to;
  }

  /** `pulledTo` is -1 if it says nothing of where the client was. */
  #note({ committed, flows, group, key }: GroupOffsets, queueId: number, pulledTo: number, to: number): void {
    // Without either offset, this is where the group begins.
    const from = Math.max(pulledTo, committed.get(queueId) ?? -1);
    if (from < 0 || to <= from || BUILT_IN_GROUP.test(group)) return;
    const isUncertain = pulledTo < 0 || this.#config.slaveReadEnable || this.#config.enableSlaveActingMaster;
    this.#history.jumped(key, { queueId, from, to, ...(isUncertain && { isUncertain }) });
    const flow = flows?.get(queueId);
    if (flow !== undefined) flow.jumpsEnd = Math.max(flow.jumpsEnd, to);
  }
}

/** A client goes on where its last pull has ended, or repeats that pull if the answer was lost. */
function isSeek({ lastFrom, lastTo }: QueueFlow, from: number): boolean {
  return from !== lastTo && from !== lastFrom;
}
