// The clients of a calm history: a patient producer that does not await one send before the next, and two orderly
// consumers. They must notice nothing but delay. No send fails, no message is repeated or overtaken, no queue moves, the
// master keeps its role and its route, and no loss is reported.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { Producer, PushConsumer } from '../../../src/client/index.ts';
import { errorText, LOSS_KINDS, newList } from '../../../src/common/index.ts';
import { gatherEvents } from '../../../src/monitoring/survey/index.ts';
import { addressOf } from './cluster.ts';
import { Deployments } from './deployments.ts';
import { Machine } from './machine.ts';
import { createGroup, createTopic } from './model/feature.ts';
import { attempt, defaultClientOptionsOf } from './operator.ts';
import type { Stage } from './stage.ts';

const TOPIC = 'calm';
const GROUP = 'bystanders';
const KEYS = ['a', 'b', 'c', 'd'];
const SEND_TIMEOUT_MS = 60_000;
const PAUSE_MS = 400;
/** The consumers have shared the queues this long after their start. */
const REBALANCE_MS = 4000;
const MAX_DELIVERY_MS = 45_000;

export class Bystanders {
  readonly producerMachine: Machine;
  readonly #consumerMachines: readonly Machine[];
  readonly #stage: Stage;
  readonly #producer: Producer;
  readonly #deployments: Deployments;
  readonly #sends: Array<Promise<void>> = [];
  /** The numbers of the messages that have not arrived, by key. Those without a key have the empty one. */
  readonly #owed = new Map<string, number[]>();
  readonly #owners = new Map<number, string>();
  #isOver = false;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#deployments = new Deployments(stage, TOPIC);
    this.producerMachine = new Machine('uploader', '10.0.5.1', stage);
    this.#consumerMachines = [2, 3].map((at) => new Machine(`consumer-${at}`, `10.0.5.${at}`, stage));
    const options = defaultClientOptionsOf(stage.cluster, this.producerMachine, this.producerMachine.boot());
    this.#producer = new Producer({ ...options, group: GROUP, sendTimeoutMs: SEND_TIMEOUT_MS });
  }

  get machines(): Machine[] {
    return [this.producerMachine, ...this.#consumerMachines, this.#deployments.machine];
  }

  async start(): Promise<void> {
    const { model, time } = this.#stage;
    await createTopic(model, TOPIC, KEYS.length);
    await createGroup(model, GROUP);
    await Promise.all([this.#producer.start(), ...this.#consumerMachines.map((one) => this.#consume(one))]);
    await this.#deployments.start();
    await time.sleep(REBALANCE_MS);
    await this.burst(1, 0);
    this.#watch().catch((error) => time.fail(error));
  }

  async burst(count: number, bytes: number): Promise<void> {
    await Promise.all(Array.from({ length: count }, () => this.#send(bytes)));
  }

  async finish(): Promise<void> {
    const { cluster, operator, time } = this.#stage;
    this.#isOver = true;
    await Promise.all(this.#sends);
    const missing = (): number[] => [...this.#owed.values()].flat();
    for (const end = time.elapsed + MAX_DELIVERY_MS; missing().length > 0; await time.sleep(100)) {
      assert.ok(time.elapsed < end, `the messages ${missing()} never arrive`);
    }
    await this.#deployments.finish(this.#sends.length);
    const addresses = cluster.members.map(addressOf);
    const { events, failures } = await gatherEvents(addresses, (at) =>
      operator.requests.ask(at, 'GANTRY_GET_EVENTS', {}),
    );
    assert.deepEqual([...failures, ...events.filter(({ kind }) => LOSS_KINDS.some((loss) => loss === kind))], []);
  }

  async #watch(): Promise<void> {
    const { cluster, operator, time } = this.#stage;
    const master = cluster.leader!;
    const { consumers, role } = (master.server as Broker).internals;
    for (const { epoch } = role; !this.#isOver; await time.sleep(PAUSE_MS)) {
      void this.#send(20);
      assert.ok(cluster.leader === master && role.epoch === epoch, `${master.name} is deposed`);
      assert.equal(consumers.find(GROUP)?.clientIds().length, 2, 'a consumer has left its group');
      assert.notEqual(await attempt(operator.areAllRouted()), false, 'a broker has left the routes');
    }
  }

  #send(bytes: number): Promise<void> {
    const { model, random, time } = this.#stage;
    const number = this.#sends.length;
    // Under order by key, `doctor` rightly warns of a message without one.
    const key = KEYS[random.int(KEYS.length + 2)] ?? (this.#deployments.order === 'key' ? `own${number}` : '');
    this.#owed.getOrInsertComputed(key, newList).push(number);
    // Random bytes don't shrink by compression.
    const filling = Uint8Array.from({ length: bytes }, () => random.int(256));
    const body = Buffer.concat([Buffer.from(`${key} ${number} `), filling]);
    const sent = this.#producer
      .send({ topic: TOPIC, body, ...(key !== '' && { shardingKey: key }) })
      .then(({ status }) => status, errorText)
      .then((outcome) => {
        if (outcome === 'SEND_OK') model.count('acknowledged messages');
        else time.fail(new Error(`the send of message ${number} fails: ${outcome}`));
      });
    this.#sends.push(sent);
    return sent;
  }

  async #consume(machine: Machine): Promise<void> {
    const { cluster, time } = this.#stage;
    const consumer = new PushConsumer({
      ...defaultClientOptionsOf(cluster, machine, machine.boot()),
      group: GROUP,
      instanceName: machine.name,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      orderlyHandler: ({ body, queue }) => {
        try {
          this.#received(machine.name, queue.queueId, Buffer.from(body).toString());
        } catch (error) {
          time.fail(error);
        }
      },
    });
    consumer.subscribe(TOPIC, '*');
    await consumer.start();
  }

  #received(consumer: string, queueId: number, text: string): void {
    const [key, number] = text.split(' ');
    const owed = this.#owed.get(key!)!;
    const at = owed.indexOf(Number(number));
    assert.ok(at >= 0, `message ${number} arrives twice`);
    assert.ok(at === 0 || key === '', `message ${number} overtakes ${owed[0]}`);
    owed.splice(at, 1);
    const owner = this.#owners.getOrInsertComputed(queueId, () => consumer);
    assert.ok(owner === consumer, `queue ${queueId} has moved to ${consumer}`);
  }
}
