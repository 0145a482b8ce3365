// RocketMQ's own name server and broker, started from the artifacts of Maven Central with an empty configuration directory
// and a home of their own, on loopback, with heaps small enough for a test machine.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PortSource } from '../../src/common/free-ports.test.support.ts';
import { Child } from './child.ts';
import { brokersOf, call, isRegistered } from './probe.ts';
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
import type { JavaTools } from './toolchain.ts';
import { InteropError, until } from './wait.ts';

/**
 * Packages that RocketMQ opens by reflection, as its own start scripts do. Without the last two options, the JVM prints
 * warnings about RocketMQ's libraries into the output of mqadmin.
 */
export const JAVA_OPENS: readonly string[] = [
  '--add-opens=java.base/java.nio=ALL-UNNAMED',
  '--add-opens=java.base/sun.nio.ch=ALL-UNNAMED',
  '--add-opens=java.base/java.lang=ALL-UNNAMED',
  '--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED',
  '--add-exports=java.base/sun.nio.ch=ALL-UNNAMED',
  '--enable-native-access=ALL-UNNAMED',
  '--sun-misc-unsafe-memory-access=allow',
];

const SMALL_BROKER_HEAP = [
  '-Xms512m',
  '-Xmx512m',
  '-XX:MaxDirectMemorySize=512m',
  '-XX:+UseSerialGC',
  '-XX:TieredStopAtLevel=1',
];
const SMALL_NAMESRV_HEAP = ['-Xms64m', '-Xmx128m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

/**
 * With its defaults an idle broker is costly: one thread spins for the whole first interval of the transaction
 * metrics, and another compares all 37 MB of the timer wheel at each flush.
 */
const QUIET = { transactionMetricFlushInterval: 300, timerFlushIntervalMs: 20_000 };
/**
 * With its defaults a broker refuses sends that have waited for 200 ms, or that come while one append takes a second.
 * Both happen on a busy test machine, and an asynchronous producer does not try again.
 */
const PATIENT = { brokerFastFailureEnable: false, osPageCacheBusyTimeOutMills: 60_000 };
/** With its defaults a broker deletes log files after 72 hours, or on a disk that is 75 % full, even if they are unread. */
const KEEPING = { fileReservedTime: 87_600, diskMaxUsedSpaceRatio: 95 };

const START_LIMIT_MS = 180_000;
const UPDATE_BROKER_CONFIG = 25;

/** Runs a broker too, in its local mode. */
const PROXY = 'org.apache.rocketmq.proxy.ProxyStartup';

/** Starts Java servers below `dir`. */
export class JavaSystem implements System {
  readonly kind = 'java';
  readonly #tools: JavaTools;
  readonly #ports: PortSource;
  readonly #dir: string;
  readonly #brokerOptions: readonly string[];
  #started = 0;

  /** `brokerOptions` are the broker's JVM options: small heaps unless given. */
  constructor(tools: JavaTools, ports: PortSource, dir: string, brokerOptions: readonly string[] = SMALL_BROKER_HEAP) {
    this.#tools = tools;
    this.#ports = ports;
    this.#dir = dir;
    this.#brokerOptions = brokerOptions;
  }

  async startNamesrv(at?: number, more?: BrokerOptions['conf']): Promise<RunningNamesrv> {
    const port = at ?? (await this.#ports.take());
    const dir = this.#newDir('java-namesrv');
    const conf = join(dir, 'namesrv.conf');
    writeFileSync(
      conf,
      `listenPort=${port}\nbindAddress=127.0.0.1\nkvConfigPath=${dir}/kvConfig.json\n${confLines(more)}`,
    );
    const child = this.#java('Java name server', dir, SMALL_NAMESRV_HEAP, [
      'org.apache.rocketmq.namesrv.NamesrvStartup',
      '-c',
      conf,
    ]);
    const addr = `127.0.0.1:${port}`;
    await untilReady(child, 'answers', async () => (await brokersOf(addr)) !== undefined);
    return { kind: 'java', addr, stop: async () => await child.kill() };
  }

  async startBroker(options: BrokerOptions): Promise<RunningBroker> {
    const namesrv = options.namesrvAddr === undefined ? await this.startNamesrv() : undefined;
    const namesrvAddr = options.namesrvAddr ?? namesrv!.addr;
    const port = options.port ?? (await this.#ports.take());
    const dir = this.#newDir('java-broker');
    const brokerName = options.brokerName ?? 'interop-broker';
    const confFile = join(dir, 'broker.conf');
    writeBrokerConf(confFile, {
      ...options,
      brokerName,
      port,
      namesrvAddr,
      conf: { haListenPort: port + 1, ...(options.plain ? {} : { ...QUIET, ...PATIENT, ...KEEPING }), ...options.conf },
    });
    const brokerAddr = `127.0.0.1:${port}`;
    const grpcPort = options.grpcPort === 0 ? await this.#ports.take() : options.grpcPort;
    const words =
      grpcPort === undefined
        ? ['org.apache.rocketmq.broker.BrokerStartup', '-c', confFile]
        : [PROXY, '-pm', 'local', '-bc', confFile, '-pc', writeProxyConf(dir, grpcPort, namesrvAddr, options)];
    const child = this.#java('Java broker', dir, [...this.#brokerOptions, ...(options.javaOptions ?? [])], words);
    options.spawned?.(brokerAddr);
    await untilReady(child, 'is registered', async () => {
      if (await isRegistered(namesrvAddr, brokerAddr)) return true;
      // These must not register before they know their role.
      if (options.conf?.['enableControllerMode'] || options.conf?.['enableSlaveActingMaster']) return false;
      // A Java broker's registration at its start finds no name server that it has tried yet, and the next one comes after
      // 10 s. Setting its permission to what it is makes it register at once.
      await call(brokerAddr, UPDATE_BROKER_CONFIG, {}, Buffer.from('brokerPermission=6\n'));
      return false;
    });
    if (grpcPort !== undefined) await untilProxyIsReady(child);
    return {
      kind: 'java',
      namesrvAddr,
      brokerAddr,
      grpcAddr: grpcPort === undefined ? undefined : `127.0.0.1:${grpcPort}`,
      brokerName,
      clusterName: CLUSTER_NAME,
      storeDir: options.storeDir,
      confFile,
      pid: child.pid,
      stop: async () => {
        const exit = await child.signal('SIGTERM');
        await namesrv?.stop();
        // A JVM that was asked to stop by SIGTERM ends with 143 after its hooks.
        if (exit.code !== 143 && exit.code !== 0) {
          throw new InteropError(`the Java broker ended with ${exit.code ?? exit.signal}\n${child.tail()}`);
        }
      },
      kill: async () => {
        await child.kill();
        await namesrv?.stop();
      },
      tail: (lines) => child.tail(lines),
    };
  }

  async startProxy(namesrvAddr: string, proxyConf: BrokerOptions['conf'] = {}): Promise<RunningProxy> {
    const port = await this.#ports.take();
    const dir = this.#newDir('java-proxy');
    const conf = writeProxyConf(dir, port, namesrvAddr, { proxyConf });
    const child = this.#java('Java proxy', dir, SMALL_BROKER_HEAP, [PROXY, '-pm', 'cluster', '-pc', conf]);
    await untilProxyIsReady(child);
    return { grpcAddr: `127.0.0.1:${port}`, stop: async () => await child.kill() };
  }

  #newDir(name: string): string {
    const dir = join(this.#dir, `${name}-${++this.#started}`);
    mkdirSync(join(dir, 'conf'), { recursive: true });
    // RocketMQ 4 does not start without these.
    for (const server of ['namesrv', 'broker']) {
      writeFileSync(join(dir, `conf/logback_${server}.xml`), '<configuration/>');
    }
    return dir;
  }

  #java(name: string, dir: string, options: readonly string[], words: readonly string[]): Child {
    return Child.server(
      name,
      this.#tools.java,
      [
        ...JAVA_OPENS,
        ...(this.#tools.options ?? []),
        ...options,
        `-Duser.home=${dir}`,
        `-Drocketmq.home.dir=${dir}`,
        '-Djava.net.preferIPv4Stack=true',
        '-cp',
        (words[0] === PROXY && this.#tools.proxyClassPath) || this.#tools.classPath,
        ...words,
      ],
      { cwd: dir, env: { ...process.env, ROCKETMQ_HOME: dir, TZ: 'UTC' }, logFile: join(dir, 'process.log') },
    );
  }
}

function untilProxyIsReady(child: Child): Promise<void> {
  return untilReady(child, 'is ready', async () => child.hasLogged('startup successfully'));
}

function writeProxyConf(
  dir: string,
  grpcPort: number,
  namesrvAddr: string,
  { conf, proxyConf }: Pick<BrokerOptions, 'conf' | 'proxyConf'>,
): string {
  const file = join(dir, 'rmq-proxy.json');
  const settings = {
    rocketMQClusterName: conf?.['brokerClusterName'] ?? CLUSTER_NAME,
    namesrvAddr,
    grpcServerPort: grpcPort,
    remotingListenPort: grpcPort + 1,
    localServeAddr: '127.0.0.1',
    ...proxyConf,
  };
  writeFileSync(file, JSON.stringify(settings));
  return file;
}

/** Waits for a condition that a server fulfils when it is ready; connection errors on the way there are not failures. */
export async function untilReady(child: Child, what: string, condition: () => Promise<boolean>): Promise<void> {
  try {
    await until(
      `server ${what}`,
      async () => {
        if (child.hasEnded) throw new InteropError('the server ended during its start');
        return await condition().catch(() => false);
      },
      START_LIMIT_MS,
    );
  } catch (error) {
    await child.kill();
    throw new InteropError(`${String(error)}\n${child.tail()}`);
  }
}
