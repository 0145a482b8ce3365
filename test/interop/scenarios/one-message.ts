// `gantry dead-letters move` and `replay` with RocketMQ's own consumers. The second of three messages is the bad one.

import assert from 'node:assert/strict';
import { AdminClient } from '../../../src/client/index.ts';
import { Gantry } from '../../monitoring/gantry.ts';
import type { Child, Row } from '../child.ts';
import { propertiesOf, received } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { until } from '../wait.ts';

type Language = 'go' | 'java' | 'node' | 'python';

const indexOf = (row: Row): number => Number(row['index'] ?? propertiesOf(row)['index']);
const gets = (consumer: Child, index: number): Promise<Row> =>
  consumer.until(`message ${index}`, (rows) => received(rows).find((row) => indexOf(row) === index));

/** One group, on a topic of the same name with a single queue. */
class Case {
  readonly #gantry: Gantry;
  readonly #namesrvAddr: string;
  readonly #name: string;
  readonly #isOrdered: boolean;

  constructor(env: Env, name: string, isOrdered: boolean) {
    this.#gantry = new Gantry(env.broker.namesrvAddr);
    this.#namesrvAddr = env.broker.namesrvAddr;
    this.#isOrdered = isOrdered;
    this.#name = name;
  }

  async create(): Promise<this> {
    const isOrdered = this.#isOrdered;
    await this.#gantry.run(
      `topics create ${this.#name} --queues 1${isOrdered ? ' --attributes +message.type=FIFO' : ''}`,
    );
    await this.#gantry.run(`groups create ${this.#name} --orderly ${isOrdered}`);
    return this;
  }

  async send(index: number): Promise<string> {
    const more = this.#isOrdered ? ' --sharding-key one' : '';
    return (await this.#gantry.json(`produce ${this.#name} m${index} --property index=${index}${more}`)).msgId;
  }

  /** Waits until the group stands at the message, and moves it. */
  async move(msgId: string): Promise<void> {
    const command = `dead-letters move ${this.#name} ${msgId}`;
    await until('the message blocks its queue', () => this.#gantry.run(command).catch(() => undefined));
    assert.match(await this.#gantry.run(`${command} --yes`), /Done/);
  }

  async expectRefusal(msgId: string): Promise<void> {
    const refusal = await this.#gantry.run(`dead-letters move ${this.#name} ${msgId} --yes`, 1);
    assert.match(refusal, /pops without order and so is not blocked/);
  }

  async reaches(msgId: string, state: string): Promise<void> {
    const admin = new AdminClient({ namesrvAddr: this.#namesrvAddr });
    await admin.start();
    const stateOf = async () => (await admin.traceMessage(msgId, this.#name)).messages[0]?.groups[0]?.state;
    await until(`the message is ${state}`, async () => (await stateOf()) === state).finally(() => admin.close());
  }

  /** The consumer is one whose handler is fixed. */
  async replayTo(consumer: Child, msgId: string): Promise<void> {
    await this.reaches(await this.send(4), 'passed');
    await this.#gantry.run(`dead-letters replay ${this.#name}`);
    await gets(consumer, 1);
    await this.reaches(msgId, 'passed');
    await consumer.kill();
  }
}

async function freeQueue(one: Case, start: (isBroken: boolean) => Child): Promise<void> {
  const consumer = start(true);
  const ids: string[] = [];
  for (const index of [0, 1, 2]) ids.push(await one.send(index));
  await gets(consumer, 1);
  await one.move(ids[1]!);
  await one.reaches(ids[2]!, 'passed');
  await one.reaches(await one.send(3), 'passed');
  await Promise.all([gets(consumer, 2), gets(consumer, 3), one.reaches(ids[1]!, 'dead-letter')]);
  await consumer.kill();
  await one.replayTo(start(false), ids[1]!);
}

const ofJava = (name: string, orderly: boolean, trouble: 'hang' | 'poison'): Scenario => ({
  name,
  async run(env) {
    const group = `java-${trouble}`;
    const options = { namesrv: env.broker.namesrvAddr, topic: group, group, orderly };
    const start = (isBroken: boolean): Child => env.java.start('consume', { ...options, [trouble]: isBroken ? 1 : -1 });
    await freeQueue(await new Case(env, group, orderly).create(), start);
  },
});

function ofGrpc(language: Language): Suite {
  const start = (env: Env, group: string, isBroken: boolean): Child =>
    env
      .grpc(language)
      .start('push', { endpoints: env.broker.grpcAddr!, topic: group, group, poison: isBroken ? 1 : 'none' });
  const ordered: Scenario = {
    name: 'an ordered push consumer goes on after the move of the message at which it fails, and gets its replay',
    async run(env) {
      await freeQueue(await new Case(env, 'ordered', true).create(), (isBroken) => start(env, 'ordered', isBroken));
    },
  };
  const ordinary: Scenario = {
    name: 'an ordinary push consumer is not blocked by a message at which it fails, and the move says so',
    async run(env) {
      const one = await new Case(env, 'ordinary', false).create();
      const consumer = start(env, 'ordinary', true);
      const bad = await one.send(1);
      const good = await one.send(2);
      await Promise.all([gets(consumer, 1), one.reaches(good, 'passed')]);
      await one.expectRefusal(bad);
      await consumer.kill();
    },
  };
  return {
    name: `one-message-grpc-${language}`,
    needs: language === 'node' ? [] : [`grpc-${language}`],
    shared: 'small files',
    broker: { grpcPort: 0 },
    scenarios: [ordered, ordinary],
  };
}

export const oneMessage: readonly Suite[] = [
  {
    name: 'one-message-java',
    needs: ['java'],
    shared: 'small files',
    scenarios: [
      ofJava(
        'a push consumer goes on after the move of the message at which it hangs, and gets its replay',
        false,
        'hang',
      ),
      ofJava(
        'an orderly consumer goes on after the move of the message at which it fails, and gets its replay',
        true,
        'poison',
      ),
    ],
  },
  ...(['node', 'java', 'go', 'python'] as const).map(ofGrpc),
];
