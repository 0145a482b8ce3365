// The types of `Broker.context` and `Broker.ha`. They are frozen: when the broker changes, `broker-views.ts` adapts it
// to these types. They name none of the broker's services, only values in RocketMQ's shapes.

import type { BrokerConfig } from '../broker/base/broker-config.ts';
import type { BrokerEvents } from '../broker/base/broker-events.ts';
import type { NameServers } from '../broker/base/name-servers.ts';
import type { SubscriptionGroupConfig } from '../broker/state/subscription/subscription-group-config.ts';
import type { TopicConfig } from '../broker/state/topic/topic-config.ts';
import type { HARuntimeInfo } from '../cluster/replication/ha/runtime-info.ts';
import type { Settings } from '../common/config/index.ts';
import type { Clock, Logger, Random } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import type { MessageStore } from '../store/index.ts';
import type { OpenTables } from '../store/tables/index.ts';
import type { Unmaintained } from './view.ts';

/** Names a kind of finding. Any release can add ids, so a program must expect ones that it does not know. */
export type FindingId = string;

interface Table extends Unmaintained {
  load(): 'file' | 'backup' | 'defaults';
  persist(): void;
  persistIfChanged(): void;
  /** Returns the table as RocketMQ's JSON. */
  text(): string;
}

interface NamedTable<Row> extends Table {
  readonly size: number;
  has(name: string): boolean;
  all(): IterableIterator<Row>;
  delete(name: string): boolean;
}

interface Topics extends NamedTable<TopicConfig> {
  select(topic: string): TopicConfig | undefined;
  update(wishes: ReadonlyArray<{ topic: TopicConfig; attributes: ReadonlyMap<string, string> }>): Promise<void>;
  whenDeleted(listener: (topic: string) => void): void;
  /** Called with the name of each deleted topic. */
  onDeleted: (topic: string) => void;
}

interface Groups extends NamedTable<SubscriptionGroupConfig> {
  find(group: string): SubscriptionGroupConfig | undefined;
  findOrCreate(group: string): SubscriptionGroupConfig | undefined;
  update(wishes: readonly SubscriptionGroupConfig[]): void;
}

interface Offsets extends Table {
  /** Returns the committed offset, or -1 if there is none. */
  query(group: string, topic: string, queueId: number): number;
  commit(clientAddress: string, group: string, topic: string, queueId: number, offset: number): void;
  topicsOf(group: string): string[];
  groupsOf(topic: string): string[];
  /** Called before each save. If it returns true, another save follows. */
  beforeSave: () => boolean;
}

interface ConsumerGroup extends Unmaintained {
  readonly groupName: string;
  clientIds(): string[];
}

interface Consumers extends Unmaintained {
  find(group: string): ConsumerGroup | undefined;
  groups(): IterableIterator<ConsumerGroup>;
  groupsOfTopic(topic: string): string[];
}

interface Role extends Unmaintained {
  readonly isSlave: boolean;
  readonly isOnline: boolean;
  readonly isActing: boolean;
  readonly masterAddr: string | undefined;
}

interface Stats extends Unmaintained {
  events: BrokerEvents | undefined;
}

interface RuntimeSettings extends Unmaintained {
  value(name: string): string | number | boolean | null;
  text(): string;
}

/** The other services that a release has had in its context. */
export const OTHER_SERVICES = [
  'arrivals',
  'backup',
  'beginnings',
  'broadcasts',
  'coldData',
  'doubleWriteCheck',
  'drain',
  'filters',
  'keeping',
  'lite',
  'locks',
  'mappingCleaner',
  'mappings',
  'orders',
  'peers',
  'pop',
  'producers',
  'requestModes',
  'revive',
  'schedule',
  'slowConsumers',
  'timer',
  'traffic',
  'transactions',
  'unordered',
  'unread',
  'watch',
] as const;

/** A view of what a broker runs on. To change a broker, use `AdminClient` or send it a request. */
export interface BrokerContext extends Readonly<Record<(typeof OTHER_SERVICES)[number], Unmaintained[string]>> {
  readonly config: BrokerConfig;
  readonly fs: FileSystem;
  readonly clock: Clock;
  /** Measures how long clients wait or stay silent. */
  readonly peerClock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly store: MessageStore;
  /** Clients are told to connect to this `ip:port`. */
  readonly brokerAddress: string;
  /** Records store `brokerAddress` in this form: 4 or 16 address bytes, then the port as i32. */
  readonly storeHost: Uint8Array;
  /** @deprecated Use `RemotingClient`. */
  readonly reach: NameServers;
  /** @deprecated Use `topicSnapshots` or `AdminClient`. */
  readonly topics: Topics;
  /** @deprecated Use `groupSnapshots` or `AdminClient`. */
  readonly groups: Groups;
  /** @deprecated Use `groupSnapshots` or `AdminClient`. */
  readonly offsets: Offsets;
  /** @deprecated Use `groupSnapshots`. */
  readonly consumers: Consumers;
  /** @deprecated Use `brokerSnapshot`. */
  readonly role: Role;
  /** @deprecated Use `brokerSnapshot`. */
  readonly stats: Stats;
  /** @deprecated Read `config` and `store.config`. */
  readonly settings: RuntimeSettings;
}

/** The context of a broker, or a part of it. */
export type SnapshotSource = Pick<BrokerContext, 'clock' | 'store' | 'topics'> & Unmaintained;

/** @deprecated Use `Broker.start` and `BrokerOptions`. */
export interface BrokerContextOptions
  extends Pick<BrokerContext, 'clock' | 'config' | 'fs' | 'logger' | 'random' | 'store' | 'storeHost'>,
    Partial<Pick<BrokerContext, 'peerClock' | 'reach'>>,
    Unmaintained {
  readonly tables?: OpenTables;
  readonly settings?: Settings;
  /** Called with new and changed topics. */
  readonly registerTopics: (topics: readonly TopicConfig[]) => void;
  /** Called with each topic that a send has created. */
  readonly spreadTopic?: (topic: TopicConfig) => void;
}

/** The service that streams the log between a master and its slaves. */
export interface ReplicationView extends Unmaintained {
  /** Whether the log of a slave is known to be a copy of its master's. */
  readonly isFollowing: boolean;
  runtimeInfo(): HARuntimeInfo;
}
