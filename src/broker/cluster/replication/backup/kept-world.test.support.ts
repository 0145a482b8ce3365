// A broker with a bucket, in which a few messages of the topic T wait amid traffic that is consumed.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { type Manifest, type Restored, type RestoreOptions, restoreStore } from '../../../../bucket/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import type { Broker } from '../../../broker.ts';
import { GROUP } from '../role/group.test.support.ts';
import { BucketBrokers, DAY_MS, FILE_BYTES, type Specs } from './bucket-brokers.test.support.ts';

export class KeptWorld extends BucketBrokers {
  /** T gets 8 messages, which GROUP has not read, in the first file of the log. */
  static async withBacklog(t: TestContext, specs: Specs = {}): Promise<KeptWorld> {
    const world = new KeptWorld(t);
    world.broker = await world.add(specs);
    await world.broker.internals.backup?.uploader.uploadNow();
    await world.setTopic('T');
    await world.setTopic('Busy');
    world.consume('T', 0);
    await world.fill('T', 8);
    return world;
  }

  /** Like `withBacklog`, and the first file has then expired from the bucket. */
  static async withKept(t: TestContext, specs: Specs = {}): Promise<KeptWorld> {
    const world = await KeptWorld.withBacklog(t, specs);
    await world.age();
    await world.untilExpired();
    return world;
  }

  get manifest(): Manifest {
    return this.broker.internals.backup!.uploader.manifest!;
  }

  /** The version of the newest manifest's format. */
  get version(): number {
    return this.versionOf(this.keys('manifests/')[0]!);
  }

  versionOf(key: string): number {
    return Buffer.from(this.bucket.objects.get(key)!).readInt32BE(4);
  }

  keptNames(broker: Broker = this.broker): string[] {
    return broker.internals.store.kept.all.map(({ name }) => name);
  }

  consume(topic: string, offset: number, group: string = GROUP): void {
    const { groups, offsets } = this.broker.internals;
    groups.findOrCreate(group);
    offsets.commit('test', group, topic, 0, offset);
  }

  /** Ends the present file with messages that are consumed. */
  async traffic(): Promise<void> {
    await this.fill('Busy', 3, { bytes: FILE_BYTES / 3 });
    this.consume('Busy', this.broker.internals.store.maxOffsetInQueue('Busy', 0), 'busy');
  }

  /** Lets the present file leave the disk, and grow too old for the bucket. The upkeep has not seen that yet. */
  async age(): Promise<void> {
    await this.traffic();
    await this.settle();
    await this.emptyDisk();
    this.group.aheadMs += 8 * DAY_MS;
  }

  untilSettled(condition: () => boolean): Promise<void> {
    return this.group.until(() => this.settle().then(condition));
  }

  untilExpired(to: number = FILE_BYTES): Promise<void> {
    return this.untilSettled(() => this.manifest.start >= to);
  }

  /** Lets retention remove or rewrite the kept files, and the backup follow. */
  async shrink(): Promise<void> {
    const { backup, store } = this.broker.internals;
    const before = this.keptNames().join();
    await this.group.until(() => {
      store.retention.request();
      return this.keptNames().join() !== before;
    });
    await backup!.uploader.storeKept();
  }

  async restore(
    options: RestoreOptions = {},
    fs: MemoryFileSystem = this.newDisk(),
  ): Promise<Restored & { fs: MemoryFileSystem }> {
    const deps = { fs, clock: this.clock, logger: this.group.logger };
    return { ...(await restoreStore(this.bucket, '/store', options, deps)), fs };
  }

  newDisk(): MemoryFileSystem {
    return new MemoryFileSystem({ clock: this.clock, directories: ['/store'] });
  }

  /** Returns the messages of T that a restored store has without its bucket. */
  async restoredNumbers(options: RestoreOptions = {}): Promise<number[]> {
    const { fs } = await this.restore(options);
    const broker = await this.add({ fs, config: { gantryBucket: '', brokerName: 'restored' } });
    return await this.numbers('T', {}, broker).finally(() => broker.stop());
  }

  /** Flips a bit of an object. */
  corrupt(key: string, at = 100): void {
    const bytes = Buffer.from(this.bucket.objects.get(key) ?? assert.fail(`${key} is missing`));
    bytes[at]! ^= 1;
    this.bucket.objects.set(key, bytes);
  }
}
