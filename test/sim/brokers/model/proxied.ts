// A separate proxy, which is killed now and then. Whatever it has acknowledged to a producer of either protocol reaches
// its gRPC consumer, and it finds the master again after any fault.

import assert from 'node:assert/strict';
import { Producer } from '../../../../src/client/index.ts';
import type { Cluster } from '../cluster.ts';
import { GrpcClient } from '../grpc-client.ts';
import { Machine, type Surroundings } from '../machine.ts';
import { attempt } from '../operator.ts';
import { PROXY_PORT, proxyMachine } from '../proxy.ts';
import { ADMIN } from '../set-up.ts';
import {
  createGroup,
  createTopic,
  type Feature,
  type FeatureContext,
  isAtRisk,
  mayHaveExpired,
  nameIn,
} from './feature.ts';

const TOPIC = 'letters';
const GROUP = 'postmen';
const INVISIBLE_MS = 10_000;
/** It includes one refresh of the proxy's routes. */
const MAX_RECOVERY_MS = 30_000;

export class Proxied implements Feature {
  state: Map<string, { readonly sentAt: number; isStored: boolean; hasArrived: boolean }> = new Map();
  readonly longestWaitMs: number = INVISIBLE_MS;
  readonly #world: FeatureContext;
  readonly #proxy: Machine;
  readonly #machine: Machine;
  #client: GrpcClient | undefined;
  #producer: Producer | undefined;
  #serial = 0;

  constructor(world: FeatureContext, cluster: Cluster, around: Surroundings) {
    this.#world = world;
    this.#proxy = proxyMachine(cluster, around);
    this.#machine = new Machine('postman', '10.0.4.100', around);
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1, '+message.type=NORMAL');
    await createGroup(this.#world, GROUP, { retryMaxTimes: 1000 });
    // A gRPC consumer without an offset begins at the end.
    const start = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, commitOffset: 0 };
    await this.#world.operator.ask('UPDATE_CONSUMER_OFFSET', start);
  }

  async connect(): Promise<Array<{ close(): Promise<void> }>> {
    this.#proxy.start();
    this.#startClient();
    const namesrvAddr = `${this.#proxy.ip}:${PROXY_PORT}`;
    this.#producer = new Producer({ ...this.#world.application.options, namesrvAddr, group: 'writers' });
    await this.#producer.start();
    return [this.#producer, { close: async () => this.#proxy.end('kill') }];
  }

  async step(): Promise<void> {
    const { isCalm, random, trace } = this.#world;
    if (!isCalm && random.int(20) === 0) {
      trace?.('--- the proxy is killed');
      this.#proxy.end('kill');
      this.#proxy.start();
    } else if (random.int(3) === 0) await this.#receive();
    else await this.#send(random.int(2) === 0 ? 'gRPC' : 'remoting');
  }

  async audit(): Promise<void> {
    const { time } = this.#world;
    // The client has no keep-alive, so it would not notice that a firewall has forgotten its connection.
    this.#startClient();
    for (const protocol of ['gRPC', 'remoting'] as const) {
      for (const end = time.elapsed + MAX_RECOVERY_MS; !(await this.#send(protocol)); await time.sleep(250)) {
        assert.ok(time.elapsed < end, `the group is healthy, but the proxy takes no send over ${protocol}`);
      }
    }
    await this.#receive();
  }

  async missing(): Promise<string[]> {
    await this.#receive();
    const owed = [...this.state].filter(([, { isStored, hasArrived }]) => isStored && !hasArrived);
    return owed.filter(([, { sentAt }]) => !mayHaveExpired(this.#world, sentAt)).map(([name]) => name);
  }

  #startClient(): void {
    this.#client = new GrpcClient(this.#machine, [this.#proxy], this.#world.setUp.hasUsers ? ADMIN : undefined);
  }

  async #send(protocol: 'gRPC' | 'remoting'): Promise<boolean> {
    const body = `letter${this.#serial++}`;
    const letter = { sentAt: this.#world.time.now, isStored: false, hasArrived: false };
    this.state.set(body, letter);
    const isAcknowledged =
      protocol === 'gRPC'
        ? await this.#client!.send(TOPIC, body)
        : (await attempt(this.#producer!.send({ topic: TOPIC, body })))?.status === 'SEND_OK';
    this.#world.trace?.(`send ${body} over ${protocol} through the proxy: ${isAcknowledged}`);
    letter.isStored = isAcknowledged && !isAtRisk(this.#world);
    return isAcknowledged;
  }

  async #receive(): Promise<void> {
    for (const message of await this.#client!.receive(GROUP, TOPIC, INVISIBLE_MS)) {
      const name = nameIn(message.body);
      const letter = this.state.get(name);
      assert.ok(letter !== undefined, `${name} arrives, although it was sent after the time of the restore`);
      this.#world.count('deliveries through the proxy');
      // One that is not acknowledged must come again.
      if (this.#world.random.int(8) === 0 && !this.#world.isCalm) continue;
      letter.hasArrived = true;
      await this.#client!.ack(GROUP, message);
    }
  }
}
