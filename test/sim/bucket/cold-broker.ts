// One process of a broker: the real uploader, cold tier and reads of older messages, on a model of a store. They are
// connected as in src/broker/cluster/replication/backup/broker-backup.ts.

import { Uploader, type UploadSizes } from '../../../src/bucket/backup/index.ts';
import { AdaptedBucket, type Bucket, ColdTier, intercept, writerOfMarker } from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import type { DrawnProvider } from '../../../src/bucket/target/provider.test.support.ts';
import {
  FailStop,
  type FakeClock,
  type Logger,
  loggedFindings,
  type Random,
  silentLogger,
} from '../../../src/common/index.ts';
import type { MemoryFileSystem } from '../../../src/io/index.ts';
import type { MessageStore } from '../../../src/store/index.ts';
import { TieredReads, type TieredReadsDependencies } from '../../../src/store/read/tiered-reads.ts';
import { COLD_FILE_BYTES, type Disk, RESERVED_HOURS } from './cold-model.ts';

const LOOK_MS = 500;
const LARGE_CACHE_BYTES = 1 << 24;

/** What the brokers of one history share. */
export interface SharedByBrokers {
  readonly clock: FakeClock;
  readonly random: Random;
  readonly fs: MemoryFileSystem;
  readonly objects: Map<string, Uint8Array>;
  /** Without one, the brokers use the bucket in memory as it is. */
  readonly provider?: DrawnProvider;
  readonly sizes: UploadSizes;
  readonly trace: ((line: string) => void) | undefined;
  /** Called before each PUT of a broker. */
  onPut(broker: ColdBroker, key: string, body: Buffer): void;
  /** Called when a broker breaks an invariant. */
  onBroken(failure: Error): void;
}

interface Queue {
  readonly minOffset: number;
  readonly maxOffset: number;
}

export class ColdBroker {
  readonly disk: Disk;
  readonly name: string;
  readonly uploader: Uploader;
  readonly cold: ColdTier;
  readonly older: TieredReads;
  readonly config: {
    brokerClusterName: string;
    brokerName: string;
    gantryBucketMaxLagMillis: number;
    gantryBucketTakeOver: number;
  } = { brokerClusterName: 'C', brokerName: 'b', gantryBucketMaxLagMillis: 1000, gantryBucketTakeOver: 0 };
  /** The election that has made it master, or undefined for a slave. */
  term: number | undefined;
  isAlive = true;
  /** The ids under which it has claimed the backup. */
  readonly markers: Set<string | undefined> = new Set();
  /** Its requests wait until this time. */
  pausedUntil = 0;
  /** Called once, when the cold tier next changes the bucket. The request is under way by then. */
  atNextChange: (() => void) | undefined;
  readonly #world: SharedByBrokers;
  /** The uploader's client of the bucket, and the cold tier's. */
  readonly #clients: readonly [MemoryBucket, MemoryBucket];
  readonly #queues = new Map<string, Queue>();
  #isCalm = false;

  constructor(world: SharedByBrokers, disk: Disk) {
    const { clock, fs, random, sizes, trace } = world;
    this.#world = world;
    this.disk = disk;
    this.name = disk.config.storePathRootDir;
    disk.restart();
    Object.assign(disk.config, {
      cleanResourceInterval: LOOK_MS,
      gantryBucketReservedHours: RESERVED_HOURS,
      gantryRetentionGraceHours: 3 * random.int(2),
      gantryColdCacheBytes: [10_000, 40_000, LARGE_CACHE_BYTES][random.int(3)],
    });
    const say = (text: string): void => trace?.(`  ${this.name}: ${text}`);
    const logger = { ...silentLogger, info: say, warn: say, error: say };
    const failStop = new FailStop(logger);
    failStop.onFailure(world.onBroken);
    this.#clients = [this.#newClient(false), this.#newClient(true)];
    const bucket = this.#bucketOf(this.#clients[0]);
    const coldBucket = this.#bucketOf(this.#clients[1]);
    this.older = this.#newOlderReads(logger, failStop);
    const store = this.#newStore();
    const common = {
      store,
      fs,
      clock,
      random,
      logger,
      findings: loggedFindings(logger),
      failStop,
      elections: () => disk.elections,
    };
    this.uploader = new Uploader({
      ...{ ...common, bucket, sizes, config: this.config, settings: () => ({}) },
      term: () => this.term ?? 0,
      tables: () => [],
      entriesFrom: disk.hasEntries ? 0 : undefined,
    });
    this.cold = new ColdTier({
      ...{ ...common, bucket: coldBucket, uploader: this.uploader },
      isMaster: () => this.term !== undefined,
      replicasHaveKept: () => true,
      isOfGroup: () => true,
      keepMs: (topic) => disk.keepMs.get(topic),
    });
    this.cold.start();
  }

  becomeMaster(term: number): void {
    const { disk } = this;
    this.term = term;
    if (disk.elections.at(-1)?.epoch !== term) {
      disk.elections = [...disk.elections, { epoch: term, startOffset: disk.end }];
    }
    this.uploader.start();
  }

  becomeSlave(): void {
    this.uploader.stop();
    this.term = undefined;
  }

  /** Its requests that are under way may still arrive. */
  kill(): void {
    this.isAlive = false;
    this.cold.stop();
    this.uploader.stop();
  }

  setOutage(outage: MemoryBucket['outage']): void {
    for (const client of this.#clients) client.outage = outage;
  }

  deliverLate(): void {
    for (const client of this.#clients) client.deliverLate();
  }

  /** From now on its requests neither fail nor wait, and its cache is large. */
  calmDown(): void {
    this.#isCalm = true;
    this.disk.config.gantryColdCacheBytes = LARGE_CACHE_BYTES;
    this.atNextChange = undefined;
    for (const client of this.#clients) Object.assign(client, { faults: undefined, outage: undefined });
  }

  /** Returns the first offset of a queue whose message is on the disk. */
  localMin(topic: string, queueId: number): number {
    return this.disk.messagesOf(topic, queueId).filter(({ position }) => position < this.disk.minimum).length;
  }

  #newClient(isCold: boolean): MemoryBucket {
    const { clock, objects, random } = this.#world;
    const client = new MemoryBucket(objects);
    client.provider = this.#world.provider;
    client.pageObjects = 3 + random.int(40);
    client.faults = { random, fails: random.fraction() * 0.03, losesAnswer: 0.03, arrivesLate: 0.03 };
    client.before = (operation) => {
      if (!this.isAlive) return new Promise(() => {});
      if (this.#isCalm) return undefined;
      if (isCold && (operation === 'put' || operation === 'delete') && random.int(3) === 0) {
        const act = this.atNextChange;
        this.atNextChange = undefined;
        act?.();
      }
      const delayMs = random.int(4) > 0 ? 0 : random.int(random.int(30) === 0 ? 1500 : 40);
      const ms = Math.max(this.pausedUntil - clock.monotonic(), delayMs);
      return ms > 0 ? new Promise((resolve) => clock.after(ms, resolve)) : undefined;
    };
    return client;
  }

  #bucketOf(client: MemoryBucket): Bucket {
    const { clock, provider, random } = this.#world;
    const bucket: Bucket =
      provider === undefined ? client : new AdaptedBucket(client, { clock, random }, provider.listsLate);
    return {
      ...intercept(bucket, (request) => request()),
      put: async (key, body, options) => {
        if (writerOfMarker(key) !== undefined) this.markers.add(writerOfMarker(key));
        this.#world.onPut(this, key, Buffer.concat(body instanceof Uint8Array ? [body] : body));
        return await bucket.put(key, body, options);
      },
    };
  }

  /** Returns the parts of a store that the uploader and the cold tier use. */
  #newStore(): MessageStore {
    const { disk, older } = this;
    const store = {
      config: disk.config,
      get watermarks() {
        return disk.watermarks;
      },
      older,
      kept: { all: [], settled: [], whenChanged: () => {} },
      readRaw: disk.readRaw.bind(disk),
      flushLog: () => disk.flushLog(),
      watchLog: disk.watchLog.bind(disk),
      deletedBelow: (topic: string) => disk.deletedBelow(topic),
      retention: {
        addFloor: () => {},
        announce: () => {},
        whoNeedsOlder: async () => undefined,
        capacityBytes: () => 8 * COLD_FILE_BYTES,
      },
      replication: { hasBatchQueues: () => false },
    };
    return store as unknown as MessageStore;
  }

  /** Readers ask only for messages that have left the disk, so the store's own reader finds none. */
  #newOlderReads(logger: Logger, failStop: FailStop): TieredReads {
    const { disk } = this;
    const offsetByTime = async (topic: string, queueId: number, time: number): Promise<number> =>
      disk.messagesOf(topic, queueId).filter((each) => each.position < disk.minimum || each.timeMs < time).length;
    const deps = {
      clock: this.#world.clock,
      logger,
      failStop,
      config: disk.config,
      log: {
        get minimum() {
          return disk.minimum;
        },
        get wrote() {
          return disk.end;
        },
      },
      queueStores: { find: (topic: string, queueId: number) => this.#queue(topic, queueId) },
      deleted: { endOf: (topic: string) => disk.deletedBelow(topic) },
      reads: { charge: () => 0 },
      reader: { selectSteps: () => [], recordAt: async () => undefined, offsetByTime },
    };
    return new TieredReads(deps as unknown as TieredReadsDependencies);
  }

  /** As in a store, a queue is another object after its topic was deleted. */
  #queue(topic: string, queueId: number): Queue {
    const name = `${topic} ${queueId} ${this.disk.deletedBelow(topic)}`;
    const minOffset = (): number => this.localMin(topic, queueId);
    const maxOffset = (): number => this.disk.messagesOf(topic, queueId).length;
    const queue = this.#queues.get(name) ?? {
      get minOffset() {
        return minOffset();
      },
      get maxOffset() {
        return maxOffset();
      },
    };
    this.#queues.set(name, queue);
    return queue;
  }
}
