// Brokers with small files and one bucket in memory. Nothing is uploaded, indexed or removed until a test says so.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Bucket, ColdTier } from '../../../../bucket/index.ts';
import { MemoryBucket } from '../../../../bucket/target/memory-bucket.test.support.ts';
import { type Clock, systemClock, withWallTime } from '../../../../common/index.ts';
import { type FileSystem, MemoryFileSystem } from '../../../../io/index.ts';
import { decodeMessages, type StoredMessage } from '../../../../message/index.ts';
import { type ExtFields, type RemotingResponse, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { type MessageStoreConfig, PutMessageStatus } from '../../../../store/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import { putInternal } from '../../../base/internal-put.ts';
import { Broker } from '../../../broker.ts';
import { messageWith } from '../../../broker-fixture.test.support.ts';
import { GROUP, Group, HOUR_MS } from '../role/group.test.support.ts';

export const FILE_BYTES = 65_536;
export const DAY_MS: number = 24 * HOUR_MS;

const CONFIG: Partial<BrokerConfig> = {
  listenPort: 0,
  gantryBucket: 'file:///bucket',
  gantryBucketMaxLagMillis: HOUR_MS,
  slaveReadEnable: true,
  gantrySpreadNewTopics: false,
  gantrySlaveSyncInterval: 30,
  syncBrokerMemberGroupPeriod: 30,
  syncBrokerMetadataPeriod: 100,
  timerFlushIntervalMs: 20,
  reviveInterval: 20,
  reviveQueueNum: 1,
  mappedFileSizeTimerLog: 65_536,
};

const STORE: Partial<MessageStoreConfig> = {
  mappedFileSizeCommitLog: FILE_BYTES,
  mappedFileSizeConsumeQueue: 20_000,
  mapperFileSizeBatchConsumeQueue: 4600,
  maxHashSlotNum: 100,
  maxIndexNum: 4000,
  messageDelayLevel: '1h 2h',
  cleanResourceInterval: HOUR_MS,
  deleteWhen: '',
  deleteCommitLogFilesInterval: 0,
  deleteConsumeQueueFilesInterval: 0,
  // Every file but the newest may leave the disk.
  gantryLocalReservedBytes: 1,
};

export interface Specs {
  readonly config?: Partial<BrokerConfig>;
  readonly store?: Partial<MessageStoreConfig>;
  readonly fs?: FileSystem;
  /** Takes the place of the bucket in memory. */
  readonly bucket?: Bucket;
}

export class BucketBrokers {
  readonly bucket: MemoryBucket = new MemoryBucket();
  readonly group: Group;
  readonly clock: Clock;
  broker!: Broker;
  readonly #brokers: Broker[] = [];

  constructor(t: TestContext) {
    t.after(async () => {
      this.bucket.outage = undefined;
      for (const broker of this.#brokers.reverse()) await broker.stop();
    });
    this.group = new Group(t);
    this.clock = withWallTime(systemClock, { ...systemClock, now: () => systemClock.now() + this.group.aheadMs });
  }

  static async start(t: TestContext, wishes: Specs = {}): Promise<BucketBrokers> {
    const world = new BucketBrokers(t);
    world.broker = await world.add(wishes);
    await world.broker.internals.backup?.uploader.uploadNow();
    return world;
  }

  async add({
    config,
    store,
    bucket = this.bucket,
    fs = new MemoryFileSystem({ clock: this.clock }),
  }: Specs = {}): Promise<Broker> {
    const broker = await Broker.start({
      config: { ...CONFIG, ...config },
      storeConfig: { ...STORE, ...store, storePathRootDir: '/store' },
      namesrvAddrs: await this.group.namesrvAddr(),
      host: '127.0.0.1',
      haPort: 0,
      deps: { fs, clock: this.clock, peerClock: systemClock, logger: this.group.logger, bucket },
    });
    this.#brokers.push(broker);
    return broker;
  }

  async restart(wishes: Specs = {}): Promise<void> {
    await this.broker.stop();
    this.broker = await this.add({ fs: this.broker.internals.fs, ...wishes });
  }

  get cold(): ColdTier {
    return this.broker.internals.backup!.cold;
  }

  setTopic(topic: string, attributes = '', queues = 1): Promise<RemotingResponse> {
    const fields = { topic, defaultTopic: 'TBW102', perm: 6, topicFilterType: 'SINGLE_TAG', attributes };
    return this.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, { ...fields, readQueueNums: queues, writeQueueNums: queues });
  }

  ask(code: number, fields: ExtFields, broker: Broker = this.broker): Promise<RemotingResponse> {
    return this.group.ask(broker, code, fields);
  }

  /**
   * Stores messages whose bodies begin with their queue offsets. Each has the key `kOFFSET`, and the tag `odd` or
   * `even`.
   */
  async fill(
    topic: string,
    count: number,
    { queueId = 0, bytes = 400 }: { queueId?: number; bytes?: number } = {},
  ): Promise<void> {
    const { store } = this.broker.internals;
    for (let i = 0; i < count; i++) this.put(topic, queueId, bytes);
    await store.whenDispatched(store.watermarks.wrote);
  }

  put(topic: string, queueId: number, bytes: number): void {
    const { store, storeHost } = this.broker.internals;
    const offset = store.maxOffsetInQueue(topic, queueId, false);
    const properties = new Map(Object.entries({ KEYS: `k${offset} all`, TAGS: offset % 2 ? 'odd' : 'even' }));
    const message = messageWith({ topic, queueId, properties, body: Buffer.from(`${offset}`.padEnd(bytes)) });
    putInternal(store, message, storeHost, (status) => assert.equal(status, PutMessageStatus.PUT_OK));
  }

  /** Uploads, indexes, and lets expire what is due. */
  async settle(): Promise<void> {
    await this.broker.internals.backup!.uploader.uploadNow();
    // The first look may join one that began before the upload.
    await this.cold.check();
    await this.cold.check();
  }

  /** Ends the present file with messages of another topic, and lets all finished files leave the disk. */
  async freeze(): Promise<void> {
    const { store } = this.broker.internals;
    await this.fill('Filler', 3, { bytes: store.config.mappedFileSizeCommitLog / 3 });
    await this.settle();
    await this.emptyDisk();
  }

  emptyDisk(broker: Broker = this.broker): Promise<void> {
    const { store } = broker.internals;
    return this.group.until(() => {
      store.retention.request();
      return store.statistics.logFiles === 1;
    });
  }

  pull(topic: string, queueOffset: number, fields: ExtFields = {}, broker?: Broker): Promise<RemotingResponse> {
    const queue = { consumerGroup: GROUP, topic, queueId: 0, queueOffset, maxMsgNums: 32 };
    const rest = { sysFlag: 4, subscription: '*', subVersion: 0, commitOffset: 0, suspendTimeoutMillis: 0 };
    return this.ask(RequestCode.PULL_MESSAGE, { ...queue, ...rest, ...fields }, broker);
  }

  /** Pulls as a client does, from offset 0 to the end of a queue. */
  async drain(topic: string, fields: ExtFields = {}, broker?: Broker): Promise<StoredMessage[]> {
    const all: StoredMessage[] = [];
    for (let offset = 0; ;) {
      const { code, ext, body, remark } = await this.pull(topic, offset, fields, broker);
      if (Number(ext['maxOffset']) === offset) return all;
      assert.ok(ext['nextBeginOffset'] !== undefined, `${code}: ${remark}`);
      if (code === ResponseCode.SUCCESS) all.push(...decodeMessages(body));
      assert.ok(Number(ext['nextBeginOffset']) > offset, `no progress at ${offset}: ${remark}`);
      offset = Number(ext['nextBeginOffset']);
    }
  }

  async numbers(topic: string, fields: ExtFields = {}, broker?: Broker): Promise<number[]> {
    return numbersOf(await this.drain(topic, fields, broker));
  }

  async byKey(topic: string, key: string): Promise<number[]> {
    const times = { beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER };
    const { code, body, remark } = await this.ask(RequestCode.QUERY_MESSAGE, { topic, key, maxNum: 32, ...times });
    assert.ok(code === ResponseCode.SUCCESS || code === ResponseCode.QUERY_NOT_FOUND, remark ?? '');
    return code === ResponseCode.SUCCESS ? numbersOf(decodeMessages(body)) : [];
  }

  async offsetAt(topic: string, timestamp: number, boundaryType = 'LOWER'): Promise<number> {
    const fields = { topic, queueId: 0, timestamp, boundaryType };
    return Number((await this.ask(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, fields)).ext['offset']);
  }

  async minOffset(topic: string): Promise<number> {
    return Number((await this.ask(RequestCode.GET_MIN_OFFSET, { topic, queueId: 0 })).ext['offset']);
  }

  keys(prefix: string): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  findings(broker: Broker = this.broker): string[] {
    return broker.internals.findings.list().map(({ id }) => id);
  }

  logged(pattern: RegExp): boolean {
    return this.group.logger.lines.some((line) => pattern.test(JSON.stringify(line)));
  }
}

export function numbersOf(messages: readonly StoredMessage[]): number[] {
  return messages.map(({ body }) => Number(Buffer.from(body).toString()));
}

export function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i);
}
