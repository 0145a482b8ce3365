// The three tables of a broker, opened as its start does, without store and sockets.

import { CollectingLogger, FakeClock, onlyLogging } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { OpenTables, type TableLayout } from '../store/tables/index.ts';
import { defaultBrokerConfig } from './base/broker-config.ts';
import type { ConfigManager } from './base/config-manager.ts';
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
  #tables!: OpenTables;

  constructor(fs: MemoryFileSystem = new MemoryFileSystem({ directories: [`${ROOT}/config`] })) {
    this.fs = fs;
  }

  get all(): ConfigManager[] {
    return [this.topics, this.groups, this.offsets];
  }

  async start(layout: TableLayout, enableLmq = true): Promise<this> {
    this.clock.advance(1000);
    this.#tables = new OpenTables(this, ROOT, { layout, enableLmq });
    for (const table of this.#create(enableLmq)) table.check();
    await this.#tables.open(3_600_000);
    for (const table of this.#create(enableLmq)) table.load();
    return this;
  }

  #create(enableLmq: boolean): ConfigManager[] {
    const { fs, clock, logger } = this;
    const deps = { fs, clock, ...onlyLogging(logger), tables: this.#tables, folder: `${ROOT}/config` };
    const golden = { brokerClusterName: 'GoldenCluster', brokerName: 'golden-a', reviveQueueNum: 1 };
    const config = { ...defaultBrokerConfig(), ...golden };
    this.topics = new TopicConfigManager(deps, config, () => {});
    this.groups = new SubscriptionGroupManager(deps, config);
    this.offsets = new ConsumerOffsetManager(deps, config, enableLmq);
    return this.all;
  }

  async stop(): Promise<void> {
    for (const table of this.all) await table.persistLast();
    await this.#tables.close();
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
