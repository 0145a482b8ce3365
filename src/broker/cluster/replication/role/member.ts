// What replication needs to know of the broker that it runs in. Each service names the fields that it uses.

import type { FailStop, Findings, Random } from '../../../../common/index.ts';
import type { FileSystem } from '../../../../io/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import type { NameServers } from '../../../base/name-servers.ts';
import type { PeerDependencies } from '../../../state/dependencies.ts';
import type { HeldLog } from '../../../state/unconsumed/held-log.ts';
import type { Role } from './role.ts';

export interface Member extends PeerDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly config: BrokerConfig;
  /** Clients are told to connect to this `host:port`. */
  readonly brokerAddress: string;
  readonly fs: FileSystem;
  readonly heldLog: Pick<HeldLog, 'kept' | 'ownKeptFrom'>;
  readonly random: Random;
  readonly role: Role;
  /** Requests to name servers and other brokers. */
  readonly reach: NameServers;
}

/** The broker's registration with its name servers. */
export interface Registration {
  /** The DLedger term in which this broker became master. */
  term: number | undefined;
  /** `listener` is called whenever the answer to a slave's registration names its master. */
  whenMasterNamed(listener: (masterAddr: string, haAddress: string) => void): void;
  registerAll(): Promise<void>;
  registerAt(nameServer: string): Promise<void>;
  setWithdrawn(isWithdrawn: boolean): void;
  heartbeat(isOldNameServer: boolean): void;
  /** Lists all name servers. */
  states(): ReadonlyArray<{ readonly address: string }>;
  /** Lists the name servers that know this broker. */
  knownAt(): string[];
}
