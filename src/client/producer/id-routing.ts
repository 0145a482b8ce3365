// Sends a message with a deduplication id to the broker that is responsible for the id.
//
// The producer first assumes that all brokers of the route share the ids. If the topic names other brokers, the chosen
// broker refuses the message and tells their names. So a wrong assumption costs a round trip, and stores nothing.

import { GantryError, javaStringHash, shellWord } from '../../common/index.ts';
import { brokerOfId, ID_BROKERS_FIELD, parseIdBrokers } from '../../protocol/index.ts';
import { type RemotingResponse, ResponseCode } from '../../remoting/index.ts';
import { BrokerError } from '../connection/client-errors.ts';
import type { MessageQueue } from '../message/queues.ts';

/** A broker has refused an id that belongs to another of these brokers. */
class ForeignId extends BrokerError {
  brokers: readonly string[] = [];
}

/** @throws BrokerError with a clear reason if the answer refuses an id. Other answers pass. */
export function expectIdTaken(what: string, address: string, response: RemotingResponse): void {
  if (response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
    const remark = 'this server is RocketMQ or an earlier Gantry, and cannot honour a deduplication id';
    throw new BrokerError(what, address, { ...response, remark });
  }
  const brokers = parseIdBrokers(response.ext[ID_BROKERS_FIELD]);
  if (brokers !== undefined) throw Object.assign(new ForeignId(what, address, response), { brokers });
}

export class IdRouting {
  /** The brokers that share a topic's ids, if a broker has told them. */
  readonly #brokers = new Map<string, readonly string[]>();
  readonly #refresh: (topic: string) => Promise<unknown>;

  constructor(refreshRoute: (topic: string) => Promise<unknown>) {
    this.#refresh = refreshRoute;
  }

  /** Calls `send` with a selector, and once more if the broker corrects the choice. */
  async send<T>(
    topic: string,
    id: string,
    send: (select: (queues: readonly MessageQueue[]) => MessageQueue) => Promise<T>,
  ): Promise<T> {
    try {
      return await send((queues) => this.#queueAmong(queues, id, undefined));
    } catch (error) {
      if (!(error instanceof ForeignId)) throw error;
      this.#brokers.set(topic, error.brokers);
      await this.#refresh(topic);
      return await send((queues) => this.#queueAmong(queues, id, brokerOfId(error.brokers, id)));
    }
  }

  /** Without `owner`, only the brokers of the route are considered, so that one of them can correct an outdated list. */
  #queueAmong(queues: readonly MessageQueue[], id: string, owner: string | undefined): MessageQueue {
    const { topic } = queues[0]!;
    const routed = new Set(queues.map(({ brokerName }) => brokerName));
    const known = this.#brokers.get(topic)?.filter((name) => routed.has(name)) ?? [];
    const chosen = owner ?? brokerOfId(known.length > 0 ? known : routed, id);
    const own = queues.filter(({ brokerName }) => brokerName === chosen);
    if (own.length > 0) return own[Math.abs(javaStringHash(id) % own.length)]!;
    throw new GantryError(
      'NO_ROUTE',
      `this deduplication id belongs to ${chosen}, which takes no messages of ${topic} now. If it has left for good, ` +
        `run "gantry topics set ${shellWord(topic)}" with "--deduplication false", and then with "--deduplication true"`,
    );
  }
}
