// Consumers that outlive a restore, after they have read messages that it loses. They must get everything that is sent
// after the restore, without any help from the operator.

import assert from 'node:assert/strict';
import { PushConsumer } from '../../../src/client/index.ts';
import type { Cluster } from './cluster.ts';
import { Machine, type Surroundings } from './machine.ts';
import { createGroup, createTopic, nameIn, type World } from './model/feature.ts';
import { clientOptionsOf } from './operator.ts';

const MEMBERS = ['CLUSTERING', 'BROADCASTING', 'BROADCASTING'] as const;
const QUEUES = 2;
/** Clients commit, and the broker notes the offsets of broadcasting groups, every five seconds. */
const COMMIT_MS = 6000;
const AWAY_MS = 20_000;
const MAX_DELIVERY_MS = 75_000;

export class Survivors {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #machine: Machine;
  readonly #network: Surroundings['network'];
  readonly #topic: string;
  readonly #members: Array<{ name: string; consumer: PushConsumer; missing: Set<string> }> = [];

  constructor(world: World, cluster: Cluster, around: Surroundings) {
    this.#world = world;
    this.#cluster = cluster;
    this.#machine = new Machine('survivors', '10.0.3.9', around);
    this.#network = around.network;
    this.#topic = `tail${Math.floor(world.time.elapsed)}`;
  }

  async start(): Promise<void> {
    await createTopic(this.#world, this.#topic, QUEUES);
    const options = clientOptionsOf(this.#cluster, this.#machine, this.#machine.boot());
    for (const [at, messageModel] of MEMBERS.entries()) {
      const [group, name, missing] = [`${this.#topic}-${messageModel}`, `${messageModel}${at}`, new Set<string>()];
      await createGroup(this.#world, group);
      const consumer = new PushConsumer({
        ...options,
        group,
        messageModel,
        instanceName: name,
        localOffsetStoreDir: '/offsets',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        handler: ({ body }) => void missing.delete(nameIn(body)),
      });
      consumer.subscribe(this.#topic, '*');
      await consumer.start();
      this.#members.push({ name, consumer, missing });
    }
    await this.#send('kept', 3);
    await this.#expectAll();
    await this.#world.time.sleep(COMMIT_MS);
  }

  /** Afterwards the consumers may be cut off. They then don't notice that their offsets lie beyond the restored queues. */
  async readTail(): Promise<void> {
    await this.#send('lost', 4);
    await this.#expectAll();
    const awayMs = this.#world.random.int(4) === 0 ? 0 : AWAY_MS;
    for (const { ip } of this.#cluster.members) this.#network.block(this.#machine.ip, ip, awayMs);
    this.#world.count('restores that lose messages which consumers have read');
  }

  reuseOffsets(): Promise<void> {
    return this.#send('new', 2 + this.#world.random.int(8));
  }

  async comeBack(): Promise<void> {
    await this.#expectAll();
    await Promise.all(this.#members.map(({ consumer }) => consumer.close()));
    this.#machine.end('kill');
  }

  async #send(kind: string, count: number): Promise<void> {
    const { operator, random, time } = this.#world;
    for (let n = 0; n < count; n++) {
      for (const { missing } of this.#members) missing.add(`${kind}${n}`);
      const fields = {
        a: 'shop',
        b: this.#topic,
        c: 'TBW102',
        d: 1,
        e: random.int(QUEUES),
        f: 0,
        g: time.now,
        h: 0,
        i: '',
      };
      await operator.ask('SEND_MESSAGE_V2', fields, `${kind}${n}`);
    }
  }

  async #expectAll(): Promise<void> {
    const { time } = this.#world;
    const end = time.elapsed + MAX_DELIVERY_MS;
    for (const { name, missing } of this.#members) {
      for (; missing.size > 0; await time.sleep(100))
        assert.ok(time.elapsed < end, `the consumer ${name}, which outlives a restore, never gets ${[...missing]}`);
    }
  }
}
