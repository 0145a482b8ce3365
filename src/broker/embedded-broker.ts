// What a program sees of `Broker`. All its other members can change with any release.

import type { HARuntimeInfo } from '../cluster/replication/ha/index.ts';
import type { Clock, GantryError, Logger, Random } from '../common/index.ts';
import type { Disk } from '../io/index.ts';
import type { StoreEngine } from '../store/index.ts';
import type { BrokerConfig } from './base/broker-config.ts';
import type { BrokerContext } from './broker-context.ts';

/** What a program may read of a running broker. To change a broker, use `AdminClient` or send it a request. */
export interface BrokerView {
  readonly config: BrokerConfig;
  /** Clients are told to connect to this `ip:port`. */
  readonly brokerAddress: string;
  readonly store: StoreEngine;
  readonly clock: Clock;
  readonly fs: Disk;
  readonly random: Random;
  readonly logger: Logger;
}

export interface RegistrationView {
  /**
   * Calls `listener` whenever a name server tells this slave its master's address for clients and its address for
   * replication.
   */
  whenMasterNamed(listener: (masterAddr: string, haServerAddr: string) => void): void;
}

export interface ReplicationView {
  /** Whether the log of a slave is known to be a copy of its master's. */
  readonly isFollowing: boolean;
  /** Returns what `mqadmin haStatus` shows. */
  runtimeInfo(): HARuntimeInfo;
}

export interface EmbeddedBroker {
  /** Clients are told to connect to this `ip:port`. */
  readonly address: string;
  readonly port: number;
  /** Slaves connect to this `ip:port`, if that port is open. */
  readonly haAddress: string | undefined;
  /**
   * Resolves if the broker finds one of its invariants broken, or a master that it must not follow. It then refuses all
   * requests until it is stopped.
   */
  readonly failed: Promise<GantryError>;
  /** The broker's settings, clock, disk and store. It is the argument of `brokerSnapshot` and similar functions. */
  readonly context: BrokerView;
  /** @internal This is `context`, with all its tables and services. */
  readonly internals: BrokerContext;
  /** The service that registers this broker with the name servers. */
  readonly registration: RegistrationView;
  /** The service that streams the log to this broker's slaves, or from its master. It is undefined without `haPort`. */
  readonly ha: ReplicationView | undefined;
  /**
   * Does what the commands do at SIGTERM: an elected master hands over, and forwards for clients with an old route. It
   * resolves within `gantryStopHandoverSeconds`, and logs what could not be done. Call `stop` afterwards.
   */
  prepareToStop(): Promise<void>;
  /**
   * Stops in order: leaves the name servers, answers requests in progress, syncs and closes the store, saves the
   * tables. A second call returns the same promise.
   */
  stop(): Promise<void>;
}
