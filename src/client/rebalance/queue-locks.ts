// Locks queues at their brokers for an ordered consumer. A lock expires after 60 s.
// RocketMQ does this in RebalanceImpl.

import { parseJson, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { jsonField, queueIn } from '../message/queue-json.ts';
import { type MessageQueue, plainQueue, queueKey } from '../message/queues.ts';

/** As in RocketMQ, a request to lock or unlock may take this long. */
const TIMEOUT_MS = 1000;

export class QueueLocks {
  readonly #client: ClientInstance;
  readonly #group: string;

  constructor(client: ClientInstance, group: string) {
    this.#client = client;
    this.#group = group;
  }

  readonly brokerOf = (queue: MessageQueue): string | undefined => this.#client.routes.brokerOf(queue);

  /**
   * Locks queues of one broker. Returns the keys of those that are locked for us.
   * @throws GantryError NO_ROUTE, REMOTING_...; BrokerError
   */
  async lock(queues: readonly MessageQueue[]): Promise<Set<string>> {
    const body = await this.#ask('locking', RequestCode.LOCK_BATCH_MQ, queues);
    const list = body.length === 0 ? undefined : jsonField(parseJson(body), 'lockOKMQSet');
    return new Set(Array.isArray(list) ? list.map((item) => queueKey(queueIn(item))) : []);
  }

  /** Unlocks queues of one broker. @throws as `lock` */
  async unlock(queues: readonly MessageQueue[]): Promise<void> {
    await this.#ask('unlocking', RequestCode.UNLOCK_BATCH_MQ, queues);
  }

  async #ask(what: string, code: number, queues: readonly MessageQueue[]): Promise<Uint8Array> {
    const address = await this.#client.masterAddress(queues[0]!);
    const body = toJsonBytes({
      clientId: this.#client.clientId,
      consumerGroup: this.#group,
      mqSet: queues.map(plainQueue),
      onlyThisBroker: false,
    });
    const response = await this.#client.invokeBroker(address, code, null, body, TIMEOUT_MS);
    expectSuccess(`${what} ${queues.length} queues of ${this.#group}`, address, response);
    return response.body;
  }
}
