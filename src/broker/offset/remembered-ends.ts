// A client that is set to read only new messages finds its start with two requests. It asks for the group's offset
// (QUERY_CONSUMER_OFFSET) and gets "not found". Then it asks for the end of the queue (GET_MAX_OFFSET) and starts
// there. That would skip the messages that have arrived since the group began. So the second request is answered with
// the end that the queue had when the group began. Unlike Gantry, RocketMQ answers with the present end.

import { type Clock, setNewest } from '../../common/index.ts';
import { MAX_RETRY_TOPIC_LENGTH } from '../../protocol/index.ts';
import type { Channel } from '../../remoting/index.ts';

/** A client sends its second request within this time, or not at all. */
const VALID_MS = 5000;
/** At most this many queues are remembered for a connection. Beyond that, the oldest is dropped. */
const MAX_QUEUES = 4096;

/** Remembers which connections got "not found" for which queues, and the end that each is to be given. */
export class RememberedEnds {
  readonly #clock: Clock;
  readonly #byChannel = new WeakMap<Channel, Map<string, { end: number; notedMs: number }>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records that a connection got "not found" for a queue. */
  note(channel: Channel, topic: string, queueId: number, end: number): void {
    // A topic with a longer name can't have messages.
    if (topic.length > MAX_RETRY_TOPIC_LENGTH) return;
    const queues = this.#byChannel.get(channel) ?? new Map();
    this.#byChannel.set(channel, queues);
    setNewest(queues, keyOf(topic, queueId), { end, notedMs: this.#clock.monotonic() }, MAX_QUEUES);
  }

  /** Returns the remembered end, if this is the second request of such a connection. It is returned only once. */
  take(channel: Channel, topic: string, queueId: number): number | undefined {
    const queues = this.#byChannel.get(channel);
    const key = keyOf(topic, queueId);
    const noted = queues?.get(key);
    queues?.delete(key);
    return noted !== undefined && this.#clock.monotonic() - noted.notedMs <= VALID_MS ? noted.end : undefined;
  }
}

function keyOf(topic: string, queueId: number): string {
  return `${topic}@${queueId}`;
}
