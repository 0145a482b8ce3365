// One entry of the table of consumer offsets, with what the broker has seen of the group's progress.

import type { TrafficCount } from '../../base/traffic-stats.ts';
import { QueueFlow } from '../progress/queue-flow.ts';
import { Successes } from '../progress/successes.ts';

/**
 * The offsets of one group in one topic, by queue id. Callers may keep the object; once `removed` is true, it is no
 * longer part of the table.
 */
export class GroupOffsets {
  readonly topic: string;
  readonly group: string;
  readonly key: string;
  /** The next offset to consume in each queue. */
  readonly committed: Map<number, number> = new Map();
  /** The next offset to pull in each queue. */
  readonly pulled: Map<number, number> = new Map();
  /** Counts the pulls that may have repeated messages, because they did not go on behind the last pull of their queue. */
  rewinds = 0;
  /** The address from which each queue was last pulled. The map is undefined before the first pull. */
  pullers: Map<number, string> | undefined;
  /**
   * If a committed offset is ahead of what is durable, the lower offset from this map is saved in its place (I5). The
   * map is undefined until it is first needed.
   */
  unsaved: Map<number, number> | undefined;
  /** The pending resets, or undefined if there are none. They mirror the manager's `pendingResets`. */
  resets: Map<number, number> | undefined;
  /** Whether the file said at the start that the group has pulled. It is read only for light queues. */
  wasPulled = false;
  removed = false;
  /** The traffic of the group's pulls, or undefined before the first one. */
  got: TrafficCount | undefined;
  /** What this broker has delivered of each queue. It is dropped when the offsets come from elsewhere. */
  flows: Map<number, QueueFlow> | undefined;
  #successes: Successes | undefined;

  constructor(topic: string, group: string) {
    this.topic = topic;
    this.group = group;
    this.key = `${topic}@${group}`;
  }

  get successes(): Successes {
    this.#successes ??= new Successes();
    return this.#successes;
  }

  flowOf(queueId: number): QueueFlow {
    let flow = this.flows?.get(queueId);
    if (flow === undefined) {
      flow = new QueueFlow();
      this.flows = (this.flows ?? new Map()).set(queueId, flow);
    }
    return flow;
  }
}
