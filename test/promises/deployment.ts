// Servers that run as processes of the command `gantry`, on fixed ports and folders. They can be stopped, and started
// again from another package.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import {
  type Credentials,
  type ExtFields,
  parseJson,
  RemotingClient,
  type RemotingResponse,
  RequestCode,
} from '../../src/remoting/index.ts';
import { PROTOCOL_FIELDS } from '../../src/remoting/peer-protocol.ts';
import { Run } from './process.ts';
import type { Package } from './releases.ts';

export type Settings = Readonly<Record<string, string | number | boolean>>;

/** The interop scenarios, which may run at the same time, use lower ports. */
export const ports: Ports = new Ports('24000-27999');
export const BROKER_NAME = 'broker-a';
export const ADMIN: Credentials = { accessKey: 'admin', secretKey: 'secret-of-admin' };

interface Server {
  readonly command: 'start' | 'namesrv' | 'controller' | 'broker';
  readonly name: string;
  readonly port: number;
  readonly flags: readonly string[];
}

/** This option of Node makes `Date.now` differ from the real time, so that what is due later needs no waiting. */
export function shiftingOption(shiftMs: number): string {
  const code = `const { now } = Date; Date.now = () => now() + ${shiftMs};`;
  return `--import=data:text/javascript,${encodeURIComponent(code)}`;
}

export class Deployment {
  readonly folder: string;
  readonly namesrvAddr: string;
  /** The address of the master. It is known once the servers are started. */
  master = '';
  readonly #servers: Server[] = [];
  readonly #runs = new Map<Server, Run>();
  readonly #client = new RemotingClient({ clock: systemClock, logger: silentLogger, credentials: ADMIN });

  constructor(folder: string, namesrvPort: number) {
    this.folder = folder;
    this.namesrvAddr = `127.0.0.1:${namesrvPort}`;
  }

  /** The address, store and configuration file of each broker. */
  get brokers(): Array<{ name: string; address: string; store: string; file: string }> {
    return this.#servers
      .filter(({ command }) => command === 'start' || command === 'broker')
      .map(({ name, port }) => {
        const store = join(this.folder, name);
        return { name, address: `127.0.0.1:${port}`, store, file: `${store}.conf` };
      });
  }

  add(server: Server, settings: Settings): void {
    const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`);
    mkdirSync(this.folder, { recursive: true });
    writeFileSync(join(this.folder, `${server.name}.conf`), lines.join(''));
    this.#servers.push(server);
  }

  /**
   * Starts all servers, and waits until the name server knows every broker and one of them takes sends. With `others`,
   * all brokers but the first run that package.
   */
  async start(first: Package, shiftMs = 0, others: Package = first): Promise<void> {
    const env = { HOME: this.folder, NODE_OPTIONS: shiftingOption(shiftMs) };
    for (const server of this.#servers) {
      const { command, flags, name, port } = server;
      const gantry = this.brokers.findIndex((broker) => broker.name === name) > 0 ? others : first;
      const args = [command, '-c', `${name}.conf`, '--host', '127.0.0.1', '--log-json', ...flags];
      // A controller finds its port in its list of peers.
      if (command !== 'controller') args.push('--port', String(port));
      if (command === 'start' && gantry.entries.has('gantry/proxy')) args.push('--proxy-port', '0');
      if (command === 'start' && gantry.entries.has('gantry/proxy') && !flags.includes('--dashboard-port')) {
        args.push('--no-dashboard');
      }
      this.#runs.set(server, new Run(process.execPath, [gantry.bin, ...args], { cwd: this.folder, env }));
      // A broker whose name server is missing waits for seconds before it tries again.
      if (command === 'namesrv') await this.until('the name server', () => this.#members());
    }
    this.master = await this.until('all brokers', async () => {
      const members = await this.#members();
      return new Set(Object.values(members)).size === this.brokers.length && members[0];
    });
  }

  async #members(): Promise<Record<number, string>> {
    const cluster = await this.json(this.namesrvAddr, 'GET_BROKER_CLUSTER_INFO');
    return cluster.brokerAddrTable[BROKER_NAME]?.brokerAddrs ?? {};
  }

  /** Stops the brokers and then the other servers. Returns each error that was logged, and each bad exit code. */
  async stop(): Promise<string[]> {
    const runs = [...this.#runs];
    this.#runs.clear();
    const errors = runs.flatMap(([{ name }, { stderr, stdout }]) =>
      `${stdout}${stderr}`
        .split('\n')
        .flatMap((line) => (/"level":(50|60|"error")/.test(line) ? `${name}: ${line}` : [])),
    );
    for (const commands of [
      ['start', 'broker'],
      ['controller', 'namesrv'],
    ]) {
      const ending = runs.filter(([{ command }]) => commands.includes(command));
      const codes = await Promise.all(ending.map(([, run]) => run.stop()));
      ending.forEach(([{ name }, run], i) => {
        if (codes[i] !== 0) errors.push(`${name} has ended with ${codes[i]}: ${run.output}`);
      });
    }
    return errors;
  }

  async kill(): Promise<void> {
    await Promise.all([...this.#runs.values()].map((run) => run.stop('SIGKILL')));
    this.#runs.clear();
  }

  async close(): Promise<void> {
    await this.kill();
    await this.#client.close();
  }

  /** Waits for a condition, which may throw until it holds. It gives up if a server ends. */
  until<T>(what: string, condition: () => Promise<T | undefined | false>): Promise<T> {
    let failure = '';
    const attempt = (): Promise<T | undefined | false> => {
      for (const [{ name }, run] of this.#runs) if (run.hasEnded) throw new Error(`${name} has ended: ${run.output}`);
      return condition().catch((error: Error) => {
        failure = ` (${error.message})`;
        return undefined;
      });
    };
    const logs = (): string =>
      [...this.#runs].map(([{ name }, run]) => `\n${name}: ${run.output.slice(-600)}`).join('');
    return until(attempt, { what: () => what + failure + logs(), everyMs: 100, limitMs: 60_000 });
  }

  /** Today's client would not send Gantry's own requests to an old release, so this uses its connection directly. */
  async request(
    address: string,
    code: keyof typeof RequestCode,
    ext: ExtFields = {},
    body?: object | string,
  ): Promise<RemotingResponse> {
    const bytes = body === undefined ? null : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
    const channel = await this.#client.connect(address);
    return await channel.invoke(RequestCode[code], { ...ext, ...PROTOCOL_FIELDS }, bytes, 30_000);
  }

  /** Works like `request`, and throws if the server refuses. */
  async ask(...request: Parameters<Deployment['request']>): Promise<RemotingResponse> {
    const answer = await this.request(...request);
    if (answer.code !== 0) throw new Error(`${request[1]} is refused with ${answer.code}: ${answer.remark}`);
    return answer;
  }

  async json(...request: Parameters<Deployment['request']>): Promise<ReturnType<typeof JSON.parse>> {
    const { body } = await this.ask(...request);
    if (body.length === 0) throw new Error(`${request[0]} has answered ${request[1]} without a body`);
    return parseJson(body);
  }

  /** Starts a command that talks to these servers. */
  command(gantry: Package, words: readonly string[], user: Credentials = ADMIN): Run {
    const env = {
      HOME: this.folder,
      NAMESRV_ADDR: this.namesrvAddr,
      ROCKETMQ_ACCESS_KEY: user.accessKey,
      ROCKETMQ_SECRET_KEY: user.secretKey,
    };
    return new Run(process.execPath, [gantry.bin, ...words], { cwd: this.folder, env, timeoutMs: 90_000 });
  }
}
