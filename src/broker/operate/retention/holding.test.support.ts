// A master without sockets whose log has small files, and on which days pass at once.

import type { TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HOUR_MS, SeededRandom } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { dlqTopic } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { MessageStoreConfig, PutResult } from '../../../store/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { BrokerFixture, messageWith } from '../../broker-fixture.test.support.ts';
import { brokerSnapshot, diagnose, type Finding } from '../diagnosis/index.ts';
import { Backlogs } from './backlogs.ts';

export const FILE_BYTES = 16_384;
export const SHORT = 0.87;
export const FULL = 0.93;
export const RESERVE = 0.97;

export class HoldingBroker {
  readonly broker: BrokerFixture;
  readonly context: BrokerContext;
  readonly #t: TestContext;
  readonly #settings: Partial<MessageStoreConfig>;
  #isOpen = true;

  private constructor(t: TestContext, broker: BrokerFixture, settings: Partial<MessageStoreConfig>) {
    this.#t = t;
    this.broker = broker;
    this.context = broker.context;
    this.#settings = settings;
    t.after(() => this.#close());
  }

  static async open(
    t: TestContext,
    settings: Partial<MessageStoreConfig> = {},
    before?: Pick<BrokerFixture, 'fs' | 'clock'>,
  ): Promise<HoldingBroker> {
    const store = {
      mappedFileSizeCommitLog: FILE_BYTES,
      deleteCommitLogFilesInterval: 0,
      deleteConsumeQueueFilesInterval: 0,
      deleteFileBatchMax: 1000,
      ...settings,
    };
    const broker = await BrokerFixture.open({ store, ...(before && { fs: before.fs, clock: before.clock }) });
    const { context } = broker;
    broker.registerRest();
    for (const table of context.state.tables) table.load();
    await context.timer.load();
    context.claims.hideMarked();
    context.role.addMasterDuty(new Backlogs(context));
    context.keeping.start();
    context.role.start();
    context.store.retention.lookWhenShort();
    const holding = new HoldingBroker(t, broker, settings);
    await holding.pass(61_000);
    return holding;
  }

  async #close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.context.keeping.stop();
    await this.context.role.stop();
    await this.context.store.close();
  }

  /** The power fails, and the broker starts again. */
  async afterPowerCut(seed = 1): Promise<HoldingBroker> {
    const { clock, fs } = this.broker;
    fs.powerCut(new SeededRandom(seed));
    const survivor = fs.successor();
    fs.failInterrupted();
    await this.#close().catch(() => {});
    return await HoldingBroker.open(this.#t, this.#settings, { fs: survivor, clock });
  }

  /** The broker stops gracefully, and starts again after `meanwhile`. */
  async afterRestart(meanwhile: () => void): Promise<HoldingBroker> {
    await this.#close();
    meanwhile();
    return await HoldingBroker.open(this.#t, this.#settings, this.broker);
  }

  set disk(usedFraction: number) {
    this.broker.fs.reportedUsedFraction = usedFraction;
  }

  /** The number of files that have left the log. */
  get removedFiles(): number {
    return this.context.store.watermarks.minimum / FILE_BYTES;
  }

  async turns(count = 300): Promise<void> {
    for (let turn = 0; turn < count; turn++) await setImmediate();
  }

  /** Lets timers run in steps of ten seconds. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 10_000) {
      this.broker.clock.advance(Math.min(left, 10_000));
      await this.turns(left > 60_000 ? 30 : 300);
    }
  }

  /** Moves the wall clock ahead, and gives absent groups time to count as absent. */
  async age(hours: number): Promise<void> {
    this.broker.clock.jump(hours * HOUR_MS);
    await this.pass(11 * 60_000);
  }

  /** Lets retention work as it does at the hour `deleteWhen`. */
  async clean(): Promise<void> {
    await this.broker.ask(RequestCode.DELETE_EXPIRED_COMMITLOG);
    await this.pass(60_000);
  }

  createTopic(topic: string): void {
    this.context.topics.createInSend(topic, 'TBW102', 'test', 4, 0);
    this.context.topics.persistIfChanged();
  }

  /** Makes a group known as a reader of a topic, which has read nothing yet. */
  subscribe(group: string, topic: string): void {
    const { groups, offsets, subscriptions } = this.context;
    this.createTopic(topic);
    groups.findOrCreate(group);
    groups.persistIfChanged();
    subscriptions.noteRead(group, topic, 'pull', undefined);
    offsets.commit('test', group, topic, 0, 0);
  }

  async put(topic: string, body: string, queueId = 0, properties: Record<string, string> = {}): Promise<PutResult> {
    if (!this.context.topics.has(topic)) this.createTopic(topic);
    const result = await this.broker.put(
      messageWith({ topic, queueId, body: Buffer.from(body), properties: new Map(Object.entries(properties)) }),
    );
    await this.broker.dispatched();
    return result;
  }

  /** Fills about so many files with messages that their group has consumed. */
  async traffic(files: number): Promise<void> {
    const { offsets, store } = this.context;
    if (!this.context.groups.has('live')) this.subscribe('live', 'clicks');
    for (let n = 0; n < 3 * files; n++) await this.put('clicks', 'x'.repeat(5000));
    offsets.commit('test', 'live', 'clicks', 0, store.maxOffsetInQueue('clicks', 0));
    for (const table of this.context.state.tables) table.persistIfChanged();
  }

  /** Returns the messages of a queue that can be read. */
  async messages(topic: string, queueId = 0, from = 0): Promise<StoredMessage[]> {
    const all: StoredMessage[] = [];
    for await (const batch of batchesFrom(this.context.store, topic, queueId, from)) all.push(...batch);
    return all;
  }

  async bodies(topic: string, queueId = 0, from = 0): Promise<string[]> {
    return (await this.messages(topic, queueId, from)).map(({ body }) => Buffer.from(body).toString());
  }

  letters(group: string): Promise<string[]> {
    return this.bodies(dlqTopic(group));
  }

  async findings(id = 'log-held'): Promise<Finding[]> {
    return diagnose(await brokerSnapshot(this.context), []).filter((finding) => finding.id === id);
  }
}
