// What brokers and a controller send each other. Field names are RocketMQ's. Header fields travel as text.
//
// `CONTROLLER_GET_SYNC_STATE_DATA` sends a set's `uncleanAtMs` as `gantryUncleanAtMs`, and
// `CONTROLLER_ALTER_SYNC_STATE_SET` with `gantryAcknowledge=true` clears it. Every header that names a master to a
// broker says in `gantryUnclean` whether it is set. Every body with a sync state set lists the eligible replicas, if
// there are any, as `gantryEligible`. `gantryAddressReused` in the answer to `CONTROLLER_GET_SYNC_STATE_DATA` lists the
// dead replicas whose last address another one has now. An empty controller sends its peers
// `CONTROLLER_GET_METADATA_INFO` with `gantryHistory=true`. The same field of the answer says whether the peer has
// entries, or waits to be added. One that waits has the group's members, without itself, in its snapshot at index 0.

import type { Trust } from '../../store/index.ts';

/** The header of CONTROLLER_GET_NEXT_BROKER_ID. The answer's header has `nextBrokerId`. */
export type GetNextBrokerIdRequest = { clusterName: string; brokerName: string };

/**
 * The header of CONTROLLER_APPLY_BROKER_ID. `registerCheckCode` is `address;time`. It lets the controller recognise a
 * repeated request, which succeeds again.
 */
export type ApplyBrokerIdRequest = GetNextBrokerIdRequest & { appliedBrokerId: number; registerCheckCode: string };

/**
 * The header of CONTROLLER_REGISTER_BROKER, which is sent once after each start. The answer has a MasterHeader
 * and a SyncStateSet.
 */
export type RegisterBrokerRequest = GetNextBrokerIdRequest & IdRequest;

/**
 * Names the process that asks under an id. A Gantry broker also adds these fields when it asks for its role, and gets
 * CONTROLLER_BROKER_ID_INVALID if another process has that id.
 */
export type IdRequest = {
  brokerId: number;
  brokerAddress: string;
  /** A random number that a Gantry broker draws at each start. */
  gantryRunId?: number | undefined;
  /** The other end of the request's connection. It is no field of the header. */
  from?: string | undefined;
};

/** A broker that is refused because the broker at `owner` has its id. */
export type Rival = { brokerId: number; address: string; from: string | undefined; owner: string };

/**
 * The header of CONTROLLER_ELECT_MASTER. `brokerId` is the sender, or with `designateElect` the wanted master. Both
 * SUCCESS and CONTROLLER_MASTER_STILL_EXIST come with MasterHeader and ElectMasterBody.
 */
export type ElectMasterRequest = GetNextBrokerIdRequest & { brokerId: number; designateElect: boolean };

/**
 * The header of CONTROLLER_ALTER_SYNC_STATE_SET. The request's body has the new set and the old epoch. The answer's
 * body has the new epoch.
 */
export type AlterSyncStateSetRequest = {
  brokerName: string;
  masterBrokerId: number;
  masterEpoch: number;
  /** The master's minInSyncReplicas, or 0 without allAckInSyncStateSet. */
  gantryMinInSync?: number | undefined;
};

/** The header of CLEAN_BROKER_DATA. The ids are separated by semicolons; none means the whole replica set. */
export type CleanBrokerDataRequest = {
  brokerName: string;
  brokerControllerIdsToClean: string;
  isCleanLivingBroker: boolean;
};

/** The header of BROKER_HEARTBEAT, sent one-way to every controller. */
export type BrokerHeartbeat = {
  clusterName: string;
  brokerName: string;
  brokerAddr: string;
  brokerId: number;
  /** The last epoch in the broker's log. */
  epoch: number;
  maxOffset: number;
  confirmOffset: number;
  heartbeatTimeoutMills: number;
  /** Among replicas with equal logs, the one with the smallest value is elected. */
  electionPriority: number;
  /** This field and the next ones come only from Gantry brokers. */
  gantryTrust?: Trust | undefined;
  gantryRunId?: number | undefined;
  /** Counts the heartbeats of a run, since one on a replaced connection may arrive after newer ones. */
  gantrySequence?: number | undefined;
  /**
   * As a master, the broker acknowledges and confirms nothing while its sync state set is smaller than this. The field
   * is sent only with allAckInSyncStateSet.
   */
  gantryMinInSync?: number | undefined;
  /** From a master: for how long its set has been below that minimum, in this epoch. */
  gantryShortMs?: number | undefined;
  /** From a slave that is cut off from its master: the other slaves that it reaches. */
  gantryReaches?: readonly number[] | undefined;
  /**
   * The offset at which the broker's log begins, if the messages before that offset would not have expired yet.
   * Otherwise it is 0.
   */
  gantryLacksBefore?: number | undefined;
  /** The offset at which the broker's log begins. A broker with a bucket omits this field. */
  gantryLogBegin?: number | undefined;
  /** Its disk is full, has failed, or hangs. */
  gantryUnfit?: boolean | undefined;
  /** It is about to stop. */
  gantryLeaving?: boolean | undefined;
  /** For how long the broker has stored nothing, if its disk hangs. */
  gantryStalledMs?: number | undefined;
  /** The longest time that a write or sync has taken lately. */
  gantryDiskMs?: number | undefined;
  /** The broker has a log, but has not yet received the snapshot of the primary state that belongs to that log. */
  gantryIncomplete?: boolean | undefined;
  /** The last election that it has heard of. */
  gantryMasterEpoch?: number | undefined;
  /** Only a master sends this. The ids travel separated by commas. */
  gantrySyncStateSet?: readonly number[] | undefined;
  gantrySyncStateSetEpoch?: number | undefined;
};

/** The header of the answers that name a master, and of NOTIFY_BROKER_ROLE_CHANGED (whose body is a SyncStateSet). */
export type MasterHeader = {
  masterBrokerId: number | undefined;
  masterAddress: string | undefined;
  masterEpoch: number;
  syncStateSetEpoch: number;
};

/** A MasterHeader for a broker, which must know at its promotion whether it may lack messages. */
export type ElectionHeader = MasterHeader & { gantryUnclean: boolean };

/** The header of the answer to CONTROLLER_GET_METADATA_INFO. */
export type ControllerMetadata = {
  group: string;
  controllerLeaderId: string | undefined;
  controllerLeaderAddress: string | undefined;
  isLeader: boolean;
  /** This has `id:host:port;` for each member. */
  peers: string;
};

export interface SyncStateSet {
  syncStateSet: readonly number[];
  syncStateSetEpoch: number;
  /** These replicas can be elected too, so the master must acknowledge nothing until the controller drops them. */
  gantryEligible?: readonly number[];
}

export interface ElectMasterBody extends Omit<SyncStateSet, 'syncStateSetEpoch'> {
  brokerMemberGroup?: { cluster: string; brokerName: string; brokerAddrs: Record<string, string> };
}
