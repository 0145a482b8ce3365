// Defines the types of the route tables and of their answers. JSON.stringify of an answer gives the body that RocketMQ
// sends (TopicRouteData, ClusterInfo, BrokerMemberGroup): the fields are in alphabetical order, as Java writes them.

import type { QueueData } from '../../remoting/index.ts';

/** The version of a broker's topic table. Two are equal only if all three fields are. */
export interface DataVersion {
  counter: number;
  stateVersion: number;
  /** The time of the last change, in ms since the Unix epoch. */
  timestamp: number;
}

/** The part of a TopicConfig that a route is made of. */
export interface RegisteredTopic {
  topicName: string;
  readQueueNums: number;
  writeQueueNums: number;
  /** The permissions, as bits of Perm. */
  perm: number;
  topicSysFlag: number;
}

/** Which logical queues of a static topic a broker holds. RocketMQ calls this TopicQueueMappingInfo. */
export interface QueueMappingInfo {
  bname: string;
  currIdMap: Record<string, number>;
  dirty: boolean;
  epoch: number;
  scope: string;
  topic: string;
  totalQueues: number;
}

/** The decoded body of REGISTER_BROKER. */
export interface RegisteredTables {
  dataVersion: DataVersion;
  topics: RegisteredTopic[];
  queueMappings: QueueMappingInfo[];
  filterServers: string[];
}

/** Addresses of one broker name; the key is the broker id as text, "0" is the master. */
export interface BrokerData {
  brokerAddrs: Record<string, string>;
  brokerName: string;
  cluster: string;
  enableActingMaster: boolean;
  zoneName?: string;
}

export interface TopicRouteData {
  brokerDatas: BrokerData[];
  filterServerTable: Record<string, string[]>;
  orderTopicConf?: string;
  queueDatas: QueueData[];
  topicQueueMappingByBroker?: Record<string, QueueMappingInfo>;
}

export interface ClusterInfo {
  brokerAddrTable: Record<string, BrokerData>;
  clusterAddrTable: Record<string, string[]>;
}

export interface TopicList {
  brokerAddr?: string;
  topicList: string[];
}

export interface BrokerMemberGroup {
  brokerAddrs: Record<string, string>;
  brokerName: string | undefined;
  cluster: string | undefined;
}

/** Returns whether two versions are the same in all fields. */
export function sameDataVersion(a: DataVersion, b: DataVersion): boolean {
  return a.counter === b.counter && a.stateVersion === b.stateVersion && a.timestamp === b.timestamp;
}
