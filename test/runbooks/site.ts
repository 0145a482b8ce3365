// A cluster of real processes on the files of `gantry cluster init`. Each machine is an address of Linux's loopback.

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { base, program, Run, succeed } from '../../src/cli/run.test.support.ts';
import { Producer, PushConsumer } from '../../src/client/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';

type Edits = Readonly<Record<string, string | number | boolean>>;
type Kind = 'broker' | 'namesrv';

export const ON_LINUX: { skip: boolean } = { skip: process.platform !== 'linux' };
export const LOOKING = { everyMs: 200, limitMs: 90_000 };
const MAX_RUN_MS = 600_000;
/** The stores are small, and each retry comes after 3 s. */
const SETTINGS = [
  'mappedFileSizeCommitLog=1048576',
  'maxMessageSize=65536',
  'maxHashSlotNum=100',
  'maxIndexNum=1000',
  'diskMaxUsedSpaceRatio=95',
  'gantryDashboardEnable=false',
  `messageDelayLevel=${'3s '.repeat(18).trim()}`,
];

export class Site {
  readonly nameServers: readonly [string, string];
  /** Commands get both name servers. */
  readonly gantry: Gantry;
  readonly #folder: string;
  readonly #port: number;
  readonly #runs = new Map<string, Run>();

  /** Writes the files of one group on `hosts`, and starts two name servers with controllers. */
  static async init(t: TestContext, name: string, hosts: readonly string[]): Promise<Site> {
    const lease = new Ports().lease();
    const port = await lease.take(2);
    const site = new Site(`${base}/${name}`, port);
    t.after(() => site.switchOff().then(() => lease.release()));
    const controllers = site.nameServers.map((address) => address.split(':')[0]!);
    for (const host of [...controllers, ...hosts]) {
      const machines = `--hosts ${hosts} --replicas ${hosts.length} --controllers ${controllers} --only ${host}`;
      const ports = `--port ${port} --namesrv-port ${port + 5} --controller-port ${port + 6}`;
      const folders = ['--out', `${site.#folder}/${host}`, '--store', `${site.#folder}/${host}/data`];
      await succeed([
        ...`cluster init ${machines} ${ports}`.split(' '),
        ...folders,
        ...SETTINGS.flatMap((one) => ['--set', one]),
      ]);
    }
    await Promise.all(controllers.map((host) => site.start(host, {}, 'namesrv')));
    return site;
  }

  private constructor(folder: string, port: number) {
    this.#folder = folder;
    this.#port = port;
    this.nameServers = [`127.0.0.21:${port + 5}`, `127.0.0.22:${port + 5}`];
    this.gantry = new Gantry(this.nameServers.join(';'));
  }

  addressOf(host: string): string {
    return `${host}:${this.#port}`;
  }

  setting(host: string, key: string): string {
    return RegExp(`^${key}=(.*)$`, 'm').exec(readFileSync(`${this.#folder}/${host}/broker.conf`, 'utf8'))![1]!;
  }

  /** Changes these lines of a server's file, and starts it. */
  async start(host: string, edits: Edits = {}, kind: Kind = 'broker'): Promise<Run> {
    const path = `${this.#folder}/${host}/${kind}.conf`;
    const kept = readFileSync(path, 'utf8')
      .split('\n')
      .filter((line) => !(line.split('=')[0]! in edits));
    writeFileSync(path, [...kept, ...Object.entries(edits).map((pair) => pair.join('=')), ''].join('\n'));
    const run = new Run([kind, '-c', path], {}, program, [], MAX_RUN_MS);
    this.#runs.set(host, run);
    await run.until(/Ctrl-C stops it/);
    return run;
  }

  async stop(host: string): Promise<void> {
    assert.equal(await this.#runs.get(host)!.stop(), 0);
  }

  async switchOff(hosts: readonly string[] = [...this.#runs.keys()]): Promise<void> {
    await Promise.all(hosts.map((host) => this.#runs.get(host)!.stop('SIGKILL')));
  }

  /** From now on the first name server hears nothing of these brokers, and takes them for lost. */
  async makeStale(...hosts: string[]): Promise<void> {
    for (const host of hosts) {
      await this.gantry.run(`config set namesrvAddr ${this.nameServers[1]} -b ${this.addressOf(host)}`);
    }
  }

  /** Waits until a command succeeds, and its JSON meets the condition. */
  async shows(words: string, holds: (json: ReturnType<typeof JSON.parse>) => boolean): Promise<void> {
    let last: unknown;
    const look = async (): Promise<boolean> => {
      last = await this.gantry.json(words).catch(String);
      return typeof last !== 'string' && holds(last);
    };
    await until(look, { ...LOOKING, what: () => `${holds} in ${JSON.stringify(last)}` });
  }
}

/** Sends to the topic `orders`, and consumes it. While `isFailing`, every third message is retried again and again. */
export class Shop {
  isFailing = true;
  readonly #sent: string[] = [];
  readonly #seen = new Set<string>();
  readonly #handled = new Set<string>();
  #producer: Producer | undefined;
  #consumer: PushConsumer | undefined;

  constructor(t: TestContext) {
    t.after(() => this.close());
  }

  get missing(): string[] {
    return this.#sent.filter((body) => !this.#handled.has(body));
  }

  async connect({ nameServers }: Site): Promise<void> {
    await this.close();
    const options = {
      namesrvAddr: nameServers[1],
      logger: silentLogger,
      pollNameServerIntervalMs: 200,
      persistConsumerOffsetIntervalMs: 200,
    };
    this.#producer = new Producer({ ...options, group: 'shop', sendTimeoutMs: 30_000 });
    this.#consumer = new PushConsumer({
      ...options,
      group: 'billing',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      maxReconsumeTimes: 1000,
      handler: (message) => {
        this.#seen.add(message.text());
        assert.ok(!this.isFailing || Number(message.text()) % 3 > 0);
        this.#handled.add(message.text());
      },
    });
    this.#consumer.subscribe('orders');
    await Promise.all([this.#producer.start(), this.#consumer.start()]);
  }

  /** Sends six messages, none of which may be refused, and waits for the first attempt at each. */
  async send(): Promise<void> {
    for (let count = 0; count < 6; count++) {
      const body = String(this.#sent.length);
      assert.equal((await this.#producer!.send({ topic: 'orders', body })).status, 'SEND_OK');
      this.#sent.push(body);
    }
    await until(() => this.#sent.every((body) => this.#seen.has(body)), LOOKING);
  }

  async close(): Promise<void> {
    await Promise.all([this.#producer?.close(), this.#consumer?.close()]);
  }
}
