// What a dimension of the scale benchmark is, and the names and requests that all of them use.

import type { GrpcWire } from '../grpc/grpc-wire.ts';
import { type Peer, until } from './peer.ts';
import type { Settings } from './servers.ts';

/** The current master, as its clients see it. */
export interface Target {
  readonly count: number;
  readonly admin: Peer;
  /** Opens connections, which end with the master or with `disconnect`. */
  connect(count: number): Promise<Peer[]>;
  connectGrpc(clientId: string): Promise<GrpcWire>;
  disconnect(): void;
  scrape(): Promise<string>;
  hasRoute(topic: string): Promise<boolean>;
}

export interface Dimension {
  readonly name: string;
  /** The larger of the two sizes. */
  readonly count: number;
  /** Its first use may take this much more memory than its creation. */
  readonly maxGrowthBytes?: number;
  readonly settings?: Settings;
  /** Where gRPC clients are served. */
  readonly proxy?: 'in the broker' | 'separate';
  create(target: Target): Promise<unknown>;
  /** Runs after the creation, and again with a replica after the restart, and after the failover. It fails if anything is missing. */
  use(target: Target, round: number): Promise<unknown>;
  remove(target: Target): Promise<unknown>;
}

export const TOPIC = 'orders';
export const GROUP = 'workers';
export const LONG_BYTES = 4_000_000;

export const topicName = (i: number): string => `shop-orders-events-${i}`;
export const groupName = (i: number): string => `GID-shop-service-${i}`;
export const range = (count: number, from = 0): number[] => Array.from({ length: count }, (_, i) => from + i);
export const uniqueKey = (i: number): string => `UNIQ_KEY\x01AC110001${i.toString(16).padStart(24, '0')}\x02`;

export function createTopics({ admin }: Target, names: string[], attributes = {}, queues = 8): Promise<unknown> {
  const fields = { readQueueNums: queues, writeQueueNums: queues, perm: 6, attributes };
  const topicConfigList = names.map((topicName) => ({ topicName, ...fields }));
  return admin.must('UPDATE_AND_CREATE_TOPIC_LIST', {}, { topicConfigList });
}

export function createGroups({ admin }: Target, names: string[]): Promise<unknown> {
  const groupConfigList = names.map((groupName) => ({ groupName }));
  return admin.must('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST', {}, { groupConfigList });
}

export const deleteTopic = ({ admin }: Target, topic: string = TOPIC): Promise<unknown> =>
  admin.must('DELETE_TOPIC_IN_BROKER', { topic });
export const deleteGroup = ({ admin }: Target, groupName: string): Promise<unknown> =>
  admin.must('DELETE_SUBSCRIPTIONGROUP', { groupName, cleanOffset: true });

export async function leaveAll({ admin, disconnect }: Target, consumerGroup: string): Promise<void> {
  disconnect();
  await until(
    'all to leave',
    async () => (await admin.ask('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup })).code !== 0,
  );
}

/** Creates a topic, and a group for each consumer. */
export async function createReaders(target: Target): Promise<void> {
  await createTopics(target, [TOPIC]);
  await createGroups(target, range(target.count).map(groupName));
}
