// Gantry's name server and broker as a person starts them: the built command line, a configuration file, signals.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type PortSource, portOf } from '../../src/common/free-ports.test.support.ts';
import { Child } from './child.ts';
import { untilReady } from './java-system.ts';
import { brokersOf, isRegistered } from './probe.ts';
import {
  type BrokerOptions,
  CLUSTER_NAME,
  confLines,
  type RunningBroker,
  type RunningNamesrv,
  type RunningProxy,
  type System,
  writeBrokerConf,
} from './system.ts';
import { InteropError } from './wait.ts';

/** The command line of this build, bundled as users run it. */
export const GANTRY_ENTRY: string = join(import.meta.dirname, '../../lib/gantry.js');

/** Starts Gantry servers below `dir`. */
export class GantrySystem implements System {
  readonly kind = 'gantry';
  readonly #ports: PortSource;
  readonly #dir: string;
  readonly #entry: string;
  readonly #launcher: readonly string[];
  #started = 0;

  /** `launcher` is the command that runs `entry`. */
  constructor(ports: PortSource, dir: string, entry: string = GANTRY_ENTRY, launcher: string[] = [process.execPath]) {
    this.#launcher = launcher;
    this.#ports = ports;
    this.#dir = dir;
    this.#entry = entry;
  }

  async startNamesrv(at?: number, more?: BrokerOptions['conf']): Promise<RunningNamesrv> {
    const port = at ?? (await this.#ports.take());
    const dir = this.#newDir('gantry-namesrv');
    const conf = join(dir, 'namesrv.conf');
    writeFileSync(
      conf,
      `listenPort=${port}\nbindAddress=127.0.0.1\nkvConfigPath=${dir}/kvConfig.json\n${confLines(more)}`,
    );
    const child = this.#gantry('Gantry name server', dir, ['namesrv', '-c', conf]);
    const addr = `127.0.0.1:${port}`;
    await untilReady(child, 'answers', async () => (await brokersOf(addr)) !== undefined);
    return { kind: 'gantry', addr, stop: async () => stopped(child) };
  }

  async startBroker(options: BrokerOptions): Promise<RunningBroker> {
    const alone = options.namesrvAddr === undefined;
    // Further brokers listen 10 ports apart, which is two blocks.
    const port = options.port ?? (await this.#ports.take(2 * (options.brokers ?? 1) - 1));
    const namesrvAddr = options.namesrvAddr ?? `127.0.0.1:${await this.#ports.take()}`;
    const dir = this.#newDir('gantry-broker');
    const brokerName = options.brokerName ?? 'interop-broker';
    const confFile = join(dir, 'broker.conf');
    writeBrokerConf(confFile, { ...options, brokerName, port, namesrvAddr });
    const grpcPort = options.grpcPort === 0 ? await this.#ports.take() : options.grpcPort;
    let words = ['broker', '-c', confFile];
    // Only `gantry start` has a proxy inside, and it always brings a name server of its own.
    if (alone || grpcPort !== undefined) {
      const namesrvPort = alone ? portOf(namesrvAddr) : await this.#ports.take();
      words = ['start', '-c', confFile, '--namesrv-port', String(namesrvPort), '--proxy-port', String(grpcPort ?? 0)];
    }
    if (options.brokers !== undefined) words.push('--brokers', String(options.brokers));
    if (options.proxyConf !== undefined) words.push('--proxy-config', await this.#proxyFile(dir, options.proxyConf));
    const child = this.#gantry('Gantry broker', dir, words);
    const brokerAddr = `127.0.0.1:${port}`;
    options.spawned?.(brokerAddr);
    await untilReady(child, 'is registered', async () => await isRegistered(namesrvAddr, brokerAddr));
    // The proxy opens its port after the broker has registered.
    if (grpcPort !== undefined || options.brokers !== undefined) {
      await untilReady(child, 'is ready', async () => child.hasLogged('is ready'));
    }
    return {
      kind: 'gantry',
      namesrvAddr,
      brokerAddr,
      grpcAddr: grpcPort === undefined ? undefined : `127.0.0.1:${grpcPort}`,
      brokerName,
      clusterName: CLUSTER_NAME,
      storeDir: options.storeDir,
      confFile,
      pid: child.pid,
      stop: async () => {
        await stopped(child);
        if (existsSync(join(options.storeDir, 'abort'))) throw new InteropError('Gantry left the abort file behind');
      },
      kill: async () => await child.kill(),
      tail: (lines) => child.tail(lines),
    };
  }

  async startProxy(namesrvAddr: string, conf?: BrokerOptions['conf']): Promise<RunningProxy> {
    const grpcAddr = `127.0.0.1:${await this.#ports.take()}`;
    const port = String(portOf(grpcAddr));
    const words = ['proxy', '-n', namesrvAddr, '--host', '127.0.0.1', '--port', port];
    const dir = this.#newDir('gantry-proxy');
    if (conf !== undefined) words.push('-c', await this.#proxyFile(dir, conf));
    const child = this.#gantry('Gantry proxy', dir, words);
    await untilReady(child, 'is ready', async () => child.hasLogged('is ready'));
    return { grpcAddr, stop: () => stopped(child) };
  }

  /** A proxy with a file opens its port for remoting clients too, so the file names a free one. */
  async #proxyFile(dir: string, conf: BrokerOptions['conf']): Promise<string> {
    const file = join(dir, 'rmq-proxy.json');
    writeFileSync(file, JSON.stringify({ remotingListenPort: await this.#ports.take(), ...conf }));
    return file;
  }

  #newDir(name: string): string {
    const dir = join(this.#dir, `${name}-${++this.#started}`);
    mkdirSync(dir, { recursive: true });
    return dir;
  }

  #gantry(name: string, dir: string, words: readonly string[]): Child {
    if (!existsSync(this.#entry)) throw new InteropError(`${this.#entry} is missing: npm run build`);
    return Child.server(name, this.#launcher[0]!, [...this.#launcher.slice(1), this.#entry, ...words], {
      cwd: dir,
      env: { ...process.env, HOME: dir, TZ: 'UTC' },
      logFile: join(dir, 'process.log'),
    });
  }
}

async function stopped(child: Child): Promise<void> {
  const exit = await child.signal('SIGTERM');
  if (exit.code !== 0) throw new InteropError(`Gantry ended with ${exit.code ?? exit.signal}\n${child.tail()}`);
}
