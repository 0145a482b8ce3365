// Locks queues at their brokers for an ordered consumer. A lock expires after 60 s.
// RocketMQ does this in RebalanceImpl.

import { errorText } from '../../common/index.ts';
import { parseJson, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import { jsonField, queueIn } from '../message/queue-json.ts';
import { type MessageQueue, plainQueue, queueKey } from '../message/queues.ts';

export class QueueLocks {
  readonly #client: ClientInstance;
  readonly #group: string;

  constructor(client: ClientInstance, group: string) {
    this.#client = client;
    this.#group = group;
  }

  /** Groups queues by broker, since each request goes to one. */
  byBroker(queues: Iterable<ProcessQueue>): ProcessQueue[][] {
    return [...Map.groupBy(queues, ({ queue }) => this.#client.routes.brokerOf(queue) ?? queue.brokerName).values()];
  }

  /**
   * Gives up the locks of queues without a running listener call. Failures are logged; those locks expire at the
   * broker.
   */
  async release(queues: readonly ProcessQueue[]): Promise<void> {
    const held = queues.filter((taken) => taken.locked && !taken.busy);
    for (const taken of held) taken.locked = false;
    const warn = (error: unknown): void => this.#client.logger.warn(`${this.#group}: ${errorText(error)}`);
    await Promise.all(this.byBroker(held).map((list) => this.unlock(list.map(({ queue }) => queue)).catch(warn)));
  }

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
    const response = await this.#client.invokeBroker(address, code, null, body);
    expectSuccess(`${what} ${queues.length} queues of ${this.#group}`, address, response);
    return response.body;
  }
}
