// Makes the leader's decisions one after the other, each based on a state that includes all earlier decisions.

import { errorText, type FailStop, reportBroken, WorkQueue } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { type ControllerCore, type Decision, refusal } from './controller-core.ts';
import type { GroupMember } from './group-member.ts';
import type { ReplicaSet } from './replica-set.ts';
import type { Decide } from './requests.ts';

type MasterChanged = (set: ReplicaSet, before: ReplicaSet | undefined) => void;

const MAX_WAITING = 10_000;

export const NOT_LEADER: Decision = refusal('CONTROLLER_NOT_LEADER', 'this controller is not the leader of its group');

export class DecisionQueue {
  readonly #core: ControllerCore;
  readonly #member: GroupMember;
  readonly #failStop: FailStop;
  readonly #masterChanged: MasterChanged;
  readonly #overdue = new Set<string>();
  readonly #queue = new WorkQueue();
  #waiting = 0;

  constructor(core: ControllerCore, member: GroupMember, failStop: FailStop, masterChanged: MasterChanged) {
    this.#core = core;
    this.#member = member;
    this.#failStop = failStop;
    this.#masterChanged = masterChanged;
  }

  /** Resolves once a majority has the decision on disk. It never rejects. */
  async decide(decide: Decide): Promise<Decision> {
    if (this.#waiting >= MAX_WAITING) return refusal('SYSTEM_BUSY', `${MAX_WAITING} requests wait already`);
    this.#waiting++;
    return this.#queue
      .run(() => this.#run(decide))
      .catch((error) => {
        reportBroken(this.#failStop, error);
        return refusal('SYSTEM_ERROR', errorText(error));
      })
      .finally(() => this.#waiting--);
  }

  /** Begins the elections that are due, and adopts state from heartbeats that is newer than the controller's. */
  decideOverdue(): void {
    if (!this.#member.isLeader) return;
    for (const name of this.#core.names) {
      if (this.#overdue.has(name) || this.#core.failover(name) === undefined) continue;
      this.#overdue.add(name);
      const decided = this.decide((core) => ({ code: ResponseCode.SUCCESS, change: core.failover(name) }));
      void decided.then(() => this.#overdue.delete(name));
    }
  }

  async #run(decide: Decide): Promise<Decision> {
    if (!(await this.#member.catchUp())) return NOT_LEADER;
    const decision = decide(this.#core);
    if (decision.change === undefined) return decision;
    const { brokerName, set } = decision.change;
    const before = this.#core.sets.get(brokerName);
    if (!(await this.#member.commit(decision.change))) {
      return refusal('SYSTEM_ERROR', 'this controller lost the lead; the change may or may not take effect');
    }
    if (set !== undefined && set.masterEpoch > (before?.masterEpoch ?? 0)) this.#masterChanged(set, before);
    return decision;
  }
}
