// A store with small files that uploads to a bucket in memory, and restores of that bucket onto disks in memory.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { CollectingLogger, FakeClock, onlyLogging, SeededRandom } from '../../common/index.ts';
import { MemoryFileSystem, readWhole } from '../../io/index.ts';
import { hostField } from '../../message/index.ts';
import { MessageStore, PutMessageStatus, PutRequest, PutResult } from '../../store/index.ts';
import { Uploader } from '../backup/index.ts';
import { QUEUE_ENDS } from '../format/index.ts';
import { MemoryBucket } from '../target/memory-bucket.test.support.ts';
import { type Restored, type RestoreOptions, restoreStore } from './restore.ts';

export const ROOT = '/store';
export const FILE_BYTES = 16_384;
const SMALL = {
  mappedFileSizeCommitLog: FILE_BYTES,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 50,
  maxIndexNum: 400,
};

export class Origin {
  readonly clock: FakeClock = new FakeClock();
  readonly bucket: MemoryBucket = new MemoryBucket();
  readonly logger: CollectingLogger = new CollectingLogger();
  readonly fs: MemoryFileSystem = new MemoryFileSystem({ clock: this.clock });
  /** These go up as tables of progress, beside the ends of the queues. */
  readonly tables: Map<string, string> = new Map([['config/topics.json', '{"topicConfigTable":{"T":{},"Old":{}}}']]);
  store!: MessageStore;
  uploader!: Uploader;
  maxLagMs = 3_600_000;

  static async start(t: TestContext, maxLagMs?: number): Promise<Origin> {
    const origin = new Origin();
    origin.maxLagMs = maxLagMs ?? origin.maxLagMs;
    origin.store = await origin.open(origin.fs);
    origin.uploader = origin.uploaderOf(origin.store, origin.fs);
    t.after(() => origin.store.close());
    return origin;
  }

  open(fs: MemoryFileSystem): Promise<MessageStore> {
    return MessageStore.open({ ...SMALL, storePathRootDir: ROOT }, { fs, clock: this.clock });
  }

  uploaderOf(store: MessageStore, fs: MemoryFileSystem, gantryBucketTakeOver = 0): Uploader {
    const { bucket, clock, maxLagMs } = this;
    const ends = (): string => {
      const topics = new Set([...store.queues()].map(({ topic }) => topic));
      return JSON.stringify(Object.fromEntries([...topics].map((one) => [one, { 0: store.maxOffsetInQueue(one, 0) }])));
    };
    const uploader = new Uploader({
      ...{
        bucket,
        store,
        fs,
        clock,
        random: new SeededRandom(bucket.counts.puts),
        ...onlyLogging(new CollectingLogger()),
      },
      config: { brokerClusterName: 'c', brokerName: 'b', gantryBucketMaxLagMillis: maxLagMs, gantryBucketTakeOver },
      term: () => 0,
      tables: () => {
        const deleted = Buffer.from(readWhole(fs, `${ROOT}/gantry/deleted-topics.json`) ?? []).toString();
        return [...this.tables, [QUEUE_ENDS, ends()], ['gantry/deleted-topics.json', deleted]].map(([name, text]) => ({
          name: name!,
          isProgress: true,
          read: () => (text ? Buffer.from(text) : undefined),
        }));
      },
      settings: () => Object.fromEntries(Object.entries(SMALL).map(([key, value]) => [key, String(value)])),
      sizes: { logObjectBytes: 4096, smallBytes: 1, smallLogObjects: 1000, pageEntries: 4 },
    });
    uploader.start();
    return uploader;
  }

  /** Stores records of about 500 bytes, a second apart. */
  async send(count: number, topic = 'T', store: MessageStore = this.store): Promise<void> {
    for (let i = 0; i < count; i++) {
      this.clock.jump(1000);
      const body = Buffer.alloc(400, `${this.clock.now()}`);
      const host = hostField('127.0.0.1', 1);
      const fields = {
        topic,
        topicBytes: Buffer.from(topic),
        body,
        bodyEnd: body.length,
        bornHost: host,
        storeHost: host,
      };
      const result = new PutResult();
      store.put(Object.assign(new PutRequest(), fields), result);
      assert.equal(result.status, PutMessageStatus.PUT_OK, result.reason);
    }
    await store.whenDispatched(store.watermarks.wrote);
  }

  /** The clock stands still, so the round's timer has to be fired. */
  async upload(uploader: Uploader = this.uploader, also?: () => Promise<void>): Promise<void> {
    const round = also?.() ?? uploader.uploadNow();
    this.clock.advance(0);
    await round;
  }

  newDisk(): MemoryFileSystem {
    return new MemoryFileSystem({ clock: this.clock, directories: [ROOT] });
  }

  restore(fs: MemoryFileSystem, options: RestoreOptions = {}): Promise<Restored> {
    const { bucket, clock, logger } = this;
    return restoreStore(bucket, ROOT, { patienceMs: 0, ...options }, { fs, clock, logger });
  }

  /** Returns the offsets [min, max) of queue 0 in the store on `fs`. */
  async boundsOn(fs: MemoryFileSystem, topic = 'T'): Promise<number[]> {
    const store = await this.open(fs);
    const bounds = [store.minOffsetInQueue(topic, 0), store.maxOffsetInQueue(topic, 0)];
    assert.ok(store.recovery.clean);
    await store.close();
    return bounds;
  }

  keys(prefix: string): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }
}

/** Returns the files with the log's checksums. */
export function checksumsOn(fs: MemoryFileSystem): Buffer[] {
  return fs
    .list(`${ROOT}/commitlog`)
    .sort()
    .map((name) => Buffer.from(readWhole(fs, `${ROOT}/gantry/sums/${name}`) ?? []));
}

/** Returns the log from the physical offset `from` on, without the zeros at its end. */
export function logOn(fs: MemoryFileSystem, from = 0): Buffer {
  const names = fs.list(`${ROOT}/commitlog`).sort();
  const all = Buffer.concat(
    names.flatMap((name) => (Number(name) < from ? [] : readWhole(fs, `${ROOT}/commitlog/${name}`)!)),
  );
  return all.subarray(0, all.findLastIndex((byte) => byte !== 0) + 1);
}
