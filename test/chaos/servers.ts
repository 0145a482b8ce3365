// Real processes on the loopback address: a name server, three controllers and a group of three brokers.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Child } from '../interop/child.ts';
import { GantrySystem } from '../interop/gantry-system.ts';
import { untilReady } from '../interop/java-system.ts';
import { Ports } from '../interop/ports.ts';
import { call } from '../interop/probe.ts';
import { type Conf, underController } from '../interop/replicas.ts';
import { confLines } from '../interop/system.ts';

const HOST = '127.0.0.1';
const BUNDLE = join(import.meta.dirname, '../../lib/gantry.js');
const LOOSE_CABLES = new URL('loose-cables.js', import.meta.url).href;
const UNKNOWN_REQUEST = 9999;

/** Small files, and time limits that a fault of a few seconds exceeds. */
const BROKER: Conf = {
  brokerName: 'chaos',
  brokerIP1: HOST,
  brokerIP2: HOST,
  mappedFileSizeCommitLog: 1024 * 1024,
  mappedFileSizeConsumeQueue: 200_000,
  diskMaxUsedSpaceRatio: 95,
  slaveTimeout: 2000,
  brokerHeartbeatInterval: 300,
  controllerHeartBeatTimeoutMills: 2000,
  haMaxTimeSlaveNotCatchup: 2000,
  haHousekeepingInterval: 3000,
};

export class Server {
  readonly name: string;
  readonly addr: string;
  readonly dir: string;
  readonly #command: string;
  child!: Child;

  constructor(base: string, command: 'broker' | 'controller', port: number, conf: Conf) {
    this.#command = command;
    this.name = `${command}-${port}`;
    this.addr = `${HOST}:${port}`;
    this.dir = join(base, this.name);
    mkdirSync(this.dir);
    const store = { [command === 'broker' ? 'storePathRootDir' : 'controllerStorePath']: join(this.dir, 'store') };
    writeFileSync(join(this.dir, 'conf'), confLines({ bindAddress: HOST, ...store, ...conf }));
  }

  async start(): Promise<void> {
    const { dir } = this;
    const args = ['--import', LOOSE_CABLES, BUNDLE, this.#command, '-c', join(dir, 'conf')];
    const options = { cwd: dir, env: { ...process.env, HOME: dir }, logFile: join(dir, 'process.log') };
    this.child = Child.server(this.name, process.execPath, args, options);
    await untilReady(this.child, 'answers', async () => Boolean(await call(this.addr, UNKNOWN_REQUEST)));
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.child.hasExited) process.kill(this.child.pid, signal);
  }
}

export async function startServers(dir: string): Promise<{ controllers: Server[]; brokers: Server[] }> {
  const ports = new Ports();
  const threePorts = (): Promise<number[]> => Promise.all([ports.take(), ports.take(), ports.take()]);
  const { addr: namesrvAddr } = await new GantrySystem(ports, dir).startNamesrv();
  const controllers = (await threePorts()).map(
    (port, i, all) =>
      new Server(dir, 'controller', port, {
        controllerDLegerGroup: 'controllers',
        controllerDLegerPeers: all.map((peer, n) => `n${n}-${HOST}:${peer}`).join(';'),
        controllerDLegerSelfId: `n${i}`,
        scanNotActiveBrokerInterval: 500,
      }),
  );
  const conf = { ...underController(controllers.map(({ addr }) => addr).join(';')), ...BROKER, namesrvAddr };
  const brokers = (await threePorts()).map(
    (port) => new Server(dir, 'broker', port, { ...conf, totalReplicas: 3, listenPort: port, haListenPort: port + 1 }),
  );
  for (const servers of [controllers, brokers]) await Promise.all(servers.map((server) => server.start()));
  return { controllers, brokers };
}
