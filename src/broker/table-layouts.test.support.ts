// The three tables of a broker, opened as its start does, without store and sockets.

import { CollectingLogger, FakeClock, onlyLogging, silentLogger } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import type { TableLayout } from '../store/tables/index.ts';
import { defaultBrokerConfig } from './base/broker-config.ts';
import type { ConfigManager } from './base/config-manager.ts';
import { checkTables, prepareTables } from './open-store.ts';
import { ConsumerOffsetManager } from './state/offset/consumer-offset-manager.ts';
import { defaultGroupConfig } from './state/subscription/subscription-group-config.ts';
import { FORBIDDEN_READ, SubscriptionGroupManager } from './state/subscription/subscription-group-manager.ts';
import { TopicConfig } from './state/topic/topic-config.ts';
import { TopicConfigManager } from './state/topic/topic-config-manager.ts';

export const ROOT = '/store';
export const ROW_LAYOUTS = ['v1', 'single', 'v2'] as const;

export class BrokerTables {
  readonly fs: MemoryFileSystem;
  readonly clock: FakeClock = new FakeClock();
  readonly logger: CollectingLogger = new CollectingLogger();
  topics!: TopicConfigManager;
  groups!: SubscriptionGroupManager;
  offsets!: ConsumerOffsetManager;

  constructor(fs: MemoryFileSystem = new MemoryFileSystem({ directories: [`${ROOT}/config`] })) {
    this.fs = fs;
  }

  get all(): ConfigManager[] {
    return [this.topics, this.groups, this.offsets];
  }

  /** Starts with the settings under which RocketMQ would use this layout. */
  async start(layout: TableLayout, enableLmq = true): Promise<this> {
    const { fs, clock, logger } = this;
    clock.advance(1000);
    const deps = { fs, clock, ...onlyLogging(logger), folder: `${ROOT}/config` };
    const config = {
      ...defaultBrokerConfig(),
      ...{ brokerClusterName: 'GoldenCluster', brokerName: 'golden-a', reviveQueueNum: 1 },
      configManagerVersion: layout === 'v2' ? 'v2' : 'v1',
      useSingleRocksDBForAllConfigs: layout === 'single',
    };
    const storeType = layout === 'v1' || layout === 'single' ? 'defaultRocksDB' : 'default';
    const place = { storePathRootDir: ROOT, storeType, enableLmq };
    checkTables({ ...deps, ...onlyLogging(silentLogger) }, config, place);
    prepareTables(deps, config, place);
    this.topics = new TopicConfigManager(deps, config, () => {});
    this.groups = new SubscriptionGroupManager(deps, config);
    this.offsets = new ConsumerOffsetManager(deps, config, enableLmq, storeType);
    for (const table of this.all) table.load();
    return this;
  }

  async stop(): Promise<void> {
    for (const table of this.all) await table.persistLast();
  }

  async restart(layout: TableLayout): Promise<void> {
    await this.stop();
    await this.start(layout);
  }

  putTopic(name: string, writeQueueNums = 1): Promise<void> {
    return this.topics.update([{ topic: new TopicConfig(name, { writeQueueNums }), attributes: new Map() }]);
  }

  /** Durably adds a topic and a group of this name, with offsets of every kind. */
  async add(name: string, value: number): Promise<void> {
    await this.putTopic(name, value);
    this.groups.update([{ ...defaultGroupConfig(name), retryMaxTimes: value }]);
    this.groups.setForbidden(name, name, FORBIDDEN_READ, true);
    await this.groups.saved();
    for (const group of [name, `${name}@broadcast`]) this.offsets.commit('', group, name, 3, value);
    for (const group of [name, `%LMQ%${name}`]) this.offsets.commit('', group, '%LMQ%ä@b', 0, value);
    await this.offsets.saved();
  }

  async remove(name: string): Promise<void> {
    this.groups.delete(name);
    await this.groups.saved();
    this.topics.delete(name);
    this.offsets.removeTopic(name);
    for (const table of this.all) await table.saved();
  }

  /** All content, without versions. */
  state(): unknown {
    const { topics, groups, offsets } = this;
    return {
      topics: new Map(Array.from(topics.all(), (topic) => [topic.topicName, String(topic)])),
      groups: new Map(Array.from(groups.all(), (group) => [group.groupName, group])),
      forbidden: structuredClone(groups.forbiddenTable()),
      offsets: new Map(Array.from(offsets.entries(), (one) => [`${one.topic} ${one.group}`, new Map(one.committed)])),
    };
  }
}
