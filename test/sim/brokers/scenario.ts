// Scripted tests on the simulated cluster. The servers are the real ones, and a test says what happens to them:
//
//   scenario('a message survives its master', { mode: 'controller' }, async (s) => {
//     const sent = await s.send(3);
//     (await s.master()).end('power cut');
//     assert.deepEqual(await s.read(), sent);
//   });
//
// Every run is the same. A failure shows the end of the servers' logs, and GANTRY_TRACE=1 prints them whole.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Finding } from '../../../src/broker/index.ts';
import { type ClientOptions, Producer } from '../../../src/client/index.ts';
import type { SettingTexts } from '../../../src/common/config/index.ts';
import { type Random, SeededRandom } from '../../../src/common/index.ts';
import { diagnoseCluster, surveyCluster } from '../../../src/monitoring/survey/index.ts';
import { addressOf, Cluster } from './cluster.ts';
import { isolated } from './isolation.ts';
import { forkRandom, Machine, type Surroundings } from './machine.ts';
import { createTopic, readQueue } from './model/feature.ts';
import { SimulatedNetwork } from './network.ts';
import { attempt, defaultClientOptionsOf, Operator } from './operator.ts';
import { proxyMachine } from './proxy.ts';
import { drawSetUp, type Mode, type SetUp } from './set-up.ts';
import { Timeline } from './timeline.ts';

export const TOPIC = 'orders';
const MAX_TEST_MS = 3_600_000;
const MAX_WAIT_MS = 60_000;
const SHOWN_LINES = 30;
/** With this, a set-up has none of the things that a seed may add. */
const NO_CHANCE: Random = { int: (bound) => bound - 1, fraction: () => 0.5 };

export interface ScenarioOptions extends Partial<Omit<SetUp, 'settings'>> {
  readonly mode: Mode;
  /** These are added to each broker's file. */
  readonly settings?: SettingTexts;
}

/** Declares a test that begins with a healthy group, and the empty topic `TOPIC`. */
export function scenario(title: string, options: ScenarioOptions, play: (s: Scenario) => Promise<unknown>): void {
  test(title, (t) =>
    isolated(async () => {
      const s = new Scenario(options);
      const story = s.start().then(async () => void (await play(s)));
      await s.time.run(story, MAX_TEST_MS).catch((error: unknown) => {
        t.diagnostic(s.lines.slice(-SHOWN_LINES).join('\n'));
        throw error;
      });
    }),
  );
}

export class Scenario implements Surroundings {
  readonly time: Timeline = new Timeline();
  readonly random: Random = new SeededRandom(1);
  readonly lines: string[] = [];
  readonly setUp: SetUp;
  readonly network: SimulatedNetwork;
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly #producer: Producer;
  #machines = 0;
  #messages = 0;

  constructor({ settings = {}, ...fixed }: ScenarioOptions) {
    const overrides = { broker: settings, controller: {} };
    this.setUp = { ...drawSetUp(fixed.mode, NO_CHANCE, fixed), overrides, ...fixed };
    this.network = new SimulatedNetwork(this.time, forkRandom(this.random), this.setUp.socketBytes);
    this.cluster = new Cluster(this.setUp, this);
    this.operator = new Operator(this.cluster, this);
    this.#producer = new Producer({ ...this.clientOptions(), group: 'shop', retryTimesWhenSendFailed: 0 });
  }

  readonly trace = (line: string): void => {
    this.lines.push(`${this.time.elapsed.toFixed(1)} ${line}`);
    if (process.env['GANTRY_TRACE']) console.log(this.lines.at(-1));
  };

  async start(): Promise<void> {
    for (const machine of this.cluster.servers) machine.start();
    await Promise.all([this.operator.admin.start(), this.#producer.start()]);
    await this.healthy();
    await createTopic(this, TOPIC, 1, '+message.type=NORMAL');
  }

  /** Returns a new machine for a client. */
  machine(): Machine {
    return new Machine(`client${++this.#machines}`, `10.0.5.${this.#machines}`, this);
  }

  /** Starts a new process, and returns the options of a client in it. */
  clientOptions(machine: Machine = this.machine()): ClientOptions {
    return defaultClientOptionsOf(this.cluster, machine, machine.boot());
  }

  async startProxy(): Promise<Machine> {
    const proxy = proxyMachine(this.cluster, this, ++this.#machines);
    proxy.start();
    await this.until(() => proxy.server);
    return proxy;
  }

  master(): Promise<Machine> {
    return this.operator.master();
  }

  async slaves(): Promise<[Machine, ...Machine[]]> {
    const master = await this.master();
    return this.cluster.members.filter((one) => one !== master) as [Machine, ...Machine[]];
  }

  /** Shuts a broker down, and starts it with these changes in its file. */
  async restart(broker: Machine, changes: SettingTexts = {}): Promise<void> {
    await broker.stop();
    this.cluster.edit(broker, changes);
    broker.start();
  }

  /** Tries once. Returns the name of the message if it is acknowledged. */
  async trySend(bytes = 0): Promise<string | undefined> {
    const name = `m${this.#messages++}`;
    const result = await attempt(this.#producer.send({ topic: TOPIC, body: name.padEnd(bytes) }));
    return result?.status === 'SEND_OK' ? name : undefined;
  }

  /** Sends until so many messages are acknowledged, and returns their names. */
  async send(count = 1, bytes = 0): Promise<string[]> {
    const names: string[] = [];
    while (names.length < count) names.push(await this.until(() => this.trySend(bytes)));
    return names;
  }

  /** Returns the names of all messages that the master, or this slave, gives to a consumer. */
  async read(slave?: Machine): Promise<string[]> {
    return [...(await readQueue(this, TOPIC, 0, slave && addressOf(slave))).names.values()];
  }

  /** Returns all that `gantry doctor` reports, notes included. It starts from the name servers, or from this broker. */
  async findings(broker?: Machine): Promise<Finding[]> {
    const { machine, requests } = this.operator;
    const start = broker ? { broker: addressOf(broker) } : { nameServers: this.cluster.nameServerAddresses };
    const survey = await attempt(surveyCluster({ requests, clock: machine.process.clock, start }));
    const findings = survey === undefined ? [] : diagnoseCluster(survey).flatMap((one) => one.findings);
    this.trace(`doctor: ${findings.map(({ id }) => id)}`);
    return findings;
  }

  /** Waits until `doctor` reports a finding, and returns its text. */
  sees(id: string, broker?: Machine): Promise<string> {
    return this.until(async () => (await this.findings(broker)).find((one) => one.id === id)?.text, 1000);
  }

  /** Waits until `doctor` calls the group healthy. Nobody steps in. */
  async healthy(): Promise<void> {
    const { operator } = this;
    await this.until(
      async () => (await attempt(operator.areAllRouted())) && (await operator.doctor()).length === 0,
      500,
    );
  }

  /** Lets simulated time pass until the condition returns something other than undefined or false. */
  async until<T>(condition: () => T | undefined | false | Promise<T | undefined | false>, everyMs = 100): Promise<T> {
    for (const end = this.time.elapsed + MAX_WAIT_MS; ; await this.time.sleep(everyMs)) {
      const value = await condition();
      if (value !== undefined && value !== false) return value;
      assert.ok(this.time.elapsed < end, `waited in vain for ${condition}`);
    }
  }
}
