// Brokers of a group with a name server, on disks in memory. Messages become due only when a test raises `aheadMs`;
// connections and heartbeats run on the clock of the test's host.

import type { TestContext } from 'node:test';
import { innerCredentials, tlsOf } from '../../../../auth/index.ts';
import { MemoryBucket } from '../../../../bucket/target/memory-bucket.test.support.ts';
import { NameServer } from '../../../../cluster/namesrv/index.ts';
import type { Settings } from '../../../../common/config/index.ts';
import { type Clock, CollectingLogger, onlyLogging } from '../../../../common/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { propertiesTextInJavaOrder } from '../../../../message/index.ts';
import {
  type ExtFields,
  RemotingClient,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import { Broker } from '../../../broker.ts';
import type { BrokerOptions } from '../../../broker-options.ts';
import { type Host, hostOf } from './host.test.support.ts';

export const TOPIC = 'T';
export const GROUP = 'G';
export const HOUR_MS = 3_600_000;
const LIMIT_MS = 60_000;

const QUICK: Partial<BrokerConfig> = {
  listenPort: 0,
  slaveReadEnable: true,
  gantrySpreadNewTopics: false,
  gantrySlaveSyncInterval: 30,
  syncBrokerMemberGroupPeriod: 30,
  syncBrokerMetadataPeriod: 100,
  brokerNotActiveTimeoutMillis: LIMIT_MS,
  controllerHeartBeatTimeoutMills: LIMIT_MS,
  timerFlushIntervalMs: 20,
  reviveInterval: 20,
  reviveQueueNum: 1,
  mappedFileSizeTimerLog: 65_536,
};

const SMALL: Partial<MessageStoreConfig> = {
  mappedFileSizeCommitLog: 65_536,
  mappedFileSizeConsumeQueue: 2000,
  mapperFileSizeBatchConsumeQueue: 4600,
  compactionMappedFileSize: 65_536,
  compactionCqMappedFileSize: 4600,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
  syncFlushTimeout: LIMIT_MS,
  slaveTimeout: LIMIT_MS,
  messageDelayLevel: '1h 2h',
  gantrySelfRepair: false,
};

export class Group {
  readonly logger: CollectingLogger = new CollectingLogger();
  /** Ms that the brokers' time of day is ahead. */
  aheadMs = 0;
  /** Ms that have passed at once for the stores' own waits. */
  skippedMs = 0;
  /** The brokers that have gantryBucket share this bucket, each through a client of its own. */
  readonly bucket: MemoryBucket = new MemoryBucket();
  readonly peerClock: Clock;
  readonly #host: Host;
  readonly #clock: Clock = {
    now: () => this.peerClock.now() + this.aheadMs,
    monotonic: () => this.peerClock.monotonic() + this.skippedMs,
    after: (ms, run) => this.peerClock.after(ms, run),
    every: (ms, run) => this.peerClock.every(ms, run),
    soon: (run) => this.peerClock.soon(run),
  };
  readonly #client: RemotingClient;
  readonly #settings: Settings | undefined;
  readonly #brokers: Broker[] = [];
  readonly #nameServer: Promise<NameServer>;

  constructor(t: TestContext, settings?: Settings) {
    this.#settings = settings;
    this.#host = hostOf(t);
    this.peerClock = this.#host.deps.clock;
    const deps = { ...this.#host.deps, fs: this.newDisk(), ...onlyLogging(this.logger) };
    this.#client = new RemotingClient({
      ...this.#host.deps,
      logger: this.logger,
      credentials: innerCredentials(settings),
      tls: tlsOf(settings, deps),
    });
    this.#nameServer = NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', deps });
    t.after(async () => {
      await this.#client.close();
      await Promise.all(this.#brokers.map((broker) => broker.stop()));
      await (await this.#nameServer).stop();
    });
  }

  newDisk(): MemoryFileSystem {
    return new MemoryFileSystem({ clock: this.peerClock });
  }

  async namesrvAddr(): Promise<string> {
    return (await this.#nameServer).address;
  }

  /** With `before`, the broker starts on the disk of that stopped one. */
  async start(
    config: Partial<BrokerConfig> = {},
    store: Partial<MessageStoreConfig> = {},
    before?: { readonly internals: Pick<Broker['internals'], 'fs'> },
    more: Partial<BrokerOptions> = {},
  ): Promise<Broker> {
    const bucket = new MemoryBucket(this.bucket.objects);
    const fs = before?.internals.fs ?? this.newDisk();
    const broker = await Broker.start({
      config: { ...QUICK, ...config },
      ...(this.#settings && { settings: this.#settings }),
      storeConfig: { ...SMALL, ...store, storePathRootDir: '/store' },
      namesrvAddrs: (await this.#nameServer).address,
      host: '127.0.0.1',
      haPort: 0,
      ...more,
      deps: {
        ...this.#host.deps,
        fs,
        bucket,
        clock: this.#clock,
        peerClock: this.peerClock,
        logger: this.logger,
        ...more.deps,
      },
    });
    this.#brokers.push(broker);
    return broker;
  }

  async startSlave(config: Partial<BrokerConfig> = {}, before?: Broker): Promise<Broker> {
    const slave = await this.start({ brokerId: 1, ...config }, { brokerRole: 'SLAVE' }, before);
    await this.until(() => slave.internals.role.hasMaster);
    if (config.enableSlaveActingMaster) await this.until(() => !slave.internals.state.lacksSnapshot);
    return slave;
  }

  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    const what = (): string => `${condition}\n${JSON.stringify(this.logger.lines.slice(-20), null, 1)}`;
    await this.#host.until(condition, { what, limitMs: LIMIT_MS });
  }

  /** Lets `slave` get only the log. The returned function ends that, and waits until it has copied the rest. */
  async holdState(master: Broker, slave: Broker): Promise<() => Promise<void>> {
    let isHeld = true;
    master.server.setGate((request, handle) => {
      if (!isHeld || request.code !== RequestCode.GANTRY_GET_STATE_CHANGES) handle(request);
      else request.respond(ResponseCode.SYSTEM_BUSY, 'refused by the test');
    });
    await this.until(() => !slave.internals.role.hasMaster);
    return () => {
      const since = this.peerClock.monotonic();
      isHeld = false;
      return this.until(() => slave.internals.role.hasCopiedSince(since));
    };
  }

  /** Waits until `slave` has the whole log of `master`. */
  copied(master: Broker, slave: Broker): Promise<void> {
    return this.until(() => slave.internals.store.watermarks.dispatched === master.internals.store.watermarks.wrote);
  }

  ask(server: { address: string }, code: number, ext: ExtFields, body = ''): Promise<RemotingResponse> {
    return this.#client.invoke(server.address, code, ext, Buffer.from(body), LIMIT_MS);
  }

  /** Returns the code of the answer. */
  async send(broker: Broker, properties: Record<string, string> = {}, topic: string = TOPIC): Promise<number> {
    const header = {
      producerGroup: 'P',
      topic,
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: 1,
      queueId: 0,
      sysFlag: 0,
      flag: 0,
      bornTimestamp: this.#clock.now(),
      properties: propertiesTextInJavaOrder(new Map(Object.entries(properties))),
    };
    return (await this.ask(broker, RequestCode.SEND_MESSAGE, header, 'body')).code;
  }

  pull(broker: Broker, queueOffset: number): Promise<RemotingResponse> {
    const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, queueOffset, maxMsgNums: 32 };
    const rest = { sysFlag: 4, subscription: '*', subVersion: 0, commitOffset: 0, suspendTimeoutMillis: 0 };
    return this.ask(broker, RequestCode.PULL_MESSAGE, { ...queue, ...rest });
  }

  /** Pops one message for an hour. */
  pop(broker: Broker): Promise<RemotingResponse> {
    const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, maxMsgNums: 1, initMode: 0 };
    return this.ask(broker, RequestCode.POP_MESSAGE, {
      ...queue,
      invisibleTime: HOUR_MS,
      pollTime: LIMIT_MS,
      bornTime: this.peerClock.now(),
    });
  }
}

export function stored(broker: Broker, topic: string = TOPIC): number {
  return broker.internals.store.maxOffsetInQueue(topic, 0);
}

export function offsetOf(broker: Broker): number {
  return broker.internals.offsets.query(GROUP, TOPIC, 0);
}
