// Decides whether a message that was not acknowledged in time comes back, and stores its copy. It handles one message
// at a time.

import { errorText } from '../../../../common/index.ts';
import { normalTopicOf, type PopCheckPoint, type StoredMessage } from '../../../../message/index.ts';
import { messageInQueue } from '../../popped/message-in-queue.ts';
import { remoteMessage } from './remote-message.ts';
import { LATER, NEVER, type RetryPut } from './retry-put.ts';
import type { ReviveDependencies } from './revive-dependencies.ts';
import type { ReviveState } from './revive-state.ts';

/** `revive` returns this instead of an offset if the message no longer exists. */
export const GONE = 0;
/** `revive` returns this if the copy was already stored before the last restart. */
export const DONE = -3;

export class MessageReviver {
  readonly #state: ReviveState;
  readonly #put: RetryPut;
  readonly #startMs: number;

  constructor(state: ReviveState, put: RetryPut) {
    this.#state = state;
    this.#put = put;
    this.#startMs = state.deps.clock.now();
  }

  /**
   * Returns why a check point is no longer valid, or undefined. `physicalOffset` is the position of the check point, if
   * it is stored in the log.
   */
  whyDropped(ck: PopCheckPoint, physicalOffset: number = Number.POSITIVE_INFINITY): string | undefined {
    return whyDropped(this.#state.deps, ck, physicalOffset, this.#startMs);
  }

  /** Returns whether the first message of a check point got its retry before this broker began to lead. */
  async wasRevived(ck: PopCheckPoint): Promise<boolean> {
    const message = await messageInQueue(this.#state.deps.store, ck, ck.startOffset);
    return message !== undefined && (await this.#put.isDone(ck, message));
  }

  /** Returns where the copy ends in the log, or GONE, DONE, LATER or NEVER. */
  async revive(ck: PopCheckPoint, offset: number): Promise<number> {
    const { warnings, deps } = this.#state;
    let message: StoredMessage | undefined;
    let isDone: boolean;
    try {
      message = await (isForeign(deps, ck)
        ? remoteMessage(deps.reach, ck, offset)
        : messageInQueue(deps.store, ck, offset));
      if (message === undefined) return GONE;
      // The topic comes first: after a failover, an earlier copy may be here although its topic's settings are not.
      const topic = this.#put.retryTopicOf(ck, message);
      if (!this.#put.isReady(topic, ck.group) && !(await this.#put.makeReady(topic, ck.group))) return LATER;
      isDone = await this.#put.isDone(ck, message);
    } catch (error) {
      warnings.warn('read', `revive: ${nameOf(ck, [offset])} cannot be read (${errorText(error)}); it is tried again`);
      return NEVER;
    }
    // If a topic is deleted and created again, its offsets restart at 0. So a message that was stored after the pop is
    // not the one that was popped. The two times may come from different clocks, so they decide only if the pop is also
    // older than all known pops of the new topic.
    const isOld = deps.offsets.starts.isBeforeFirstPop(ck, deps.store.deletedBelow(ck.topic));
    if (isOld && message.storeTimestamp > ck.popTime) return GONE;
    if (isDone) {
      this.#state.counts.done++;
      this.#state.endInFlight(ck, offset);
      return DONE;
    }
    const end = this.#put.revive(ck, message);
    if (end > 0) this.#state.endInFlight(ck, offset, message);
    if (end > 0 && deps.config.enablePopLog) deps.logger.info(`revive: ${nameOf(ck, [offset])} comes back`);
    return end;
  }
}

type Tables = Pick<ReviveDependencies, 'config' | 'groups' | 'offsets' | 'store' | 'topics'>;
type Popped = Pick<PopCheckPoint, 'brokerName' | 'group' | 'popTime' | 'queueId' | 'topic'>;

/** See `MessageReviver.whyDropped`. `startMs` is when this broker began to lead. */
export function whyDropped(deps: Tables, ck: Popped, physicalOffset: number, startMs: number): string | undefined {
  const { config, offsets, store, topics } = deps;
  if (isForeign(deps, ck)) return undefined;
  const normal = normalTopicOf(ck.topic, ck.group);
  if (!topics.has(normal)) return `topic ${normal} is deleted`;
  const isGroupGone = ck.popTime < offsets.starts.deletedMs(ck.group) || !hasGroup(deps, ck, startMs);
  if (config.popReviveSkipIfGroupAbsent && isGroupGone) return 'the group is deleted';
  if (physicalOffset < store.deletedBelow(ck.topic)) return 'its topic was deleted and made again since';
  return undefined;
}

/** Whether `whyDropped` has a reason that is final. A topic or group that is merely missing may still be created. */
export function precedesDeletion({ config, offsets, store }: Tables, ck: Popped, physicalOffset: number): boolean {
  const isGroupDeleted = config.popReviveSkipIfGroupAbsent && ck.popTime < offsets.starts.deletedMs(ck.group);
  return isGroupDeleted || physicalOffset < store.deletedBelow(ck.topic);
}

/**
 * Returns whether the group exists. With configManagerVersion=v2, a Java broker doesn't save a group that a client
 * has created. So for a pop from before this start, an offset of the group is taken as proof too.
 */
function hasGroup({ config, groups, offsets }: Tables, ck: Popped, startMs: number): boolean {
  const { group, popTime, queueId, topic } = ck;
  if (groups.has(group)) return true;
  return config.configManagerVersion === 'v2' && popTime < startMs && offsets.query(group, topic, queueId) >= 0;
}

/**
 * Returns whether the popped messages are stored on another broker. Without enableSlaveActingMaster, no other broker
 * sends check points here. So a different broker name can only be an earlier name of this broker.
 */
export function isForeign({ config }: Tables, { brokerName }: Pick<PopCheckPoint, 'brokerName'>): boolean {
  return config.enableSlaveActingMaster && (brokerName || config.brokerName) !== config.brokerName;
}

export function nameOf(ck: PopCheckPoint, offsets: readonly number[]): string {
  return `${offsets.length} messages of ${ck.topic} queue ${ck.queueId} (${offsets.slice(0, 4).join()}${offsets.length > 4 ? ',...' : ''}) popped by ${ck.group}`;
}
