// Remembers which connections have lately asked for an offset in a queue. A client that begins again or seeks asks
// first. One that runs on from before a loss doesn't, and that tells the two apart.

import type { Clock } from '../../../common/index.ts';
import { newMap } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import { MEMBERS_RETURN_MS } from './limit-rules.ts';

const MAX_QUEUES = 4096;

export class RecentQuestions {
  readonly #clock: Clock;
  /** When each queue was last asked about, the oldest first. */
  readonly #byChannel = new WeakMap<Channel, Map<string, number>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `group` is empty for a question that names none. */
  note(channel: Channel, group: string, topic: string, queueId: number): void {
    const asked = this.#byChannel.getOrInsertComputed(channel, newMap);
    const key = `${topic}@${group}@${queueId}`;
    asked.delete(key);
    asked.set(key, this.#clock.now());
    if (asked.size > MAX_QUEUES) asked.delete(asked.keys().next().value!);
  }

  has(channel: Channel, group: string, topic: string, queueId: number): boolean {
    const asked = this.#byChannel.get(channel);
    if (asked === undefined) return false;
    const since = this.#clock.now() - MEMBERS_RETURN_MS;
    return ['', group].some((name) => (asked.get(`${topic}@${name}@${queueId}`) ?? 0) > since);
  }
}
