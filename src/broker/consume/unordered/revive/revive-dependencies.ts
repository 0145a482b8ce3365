// The parts of the broker that reviving needs, and the counters of what it did. If a message was popped but not
// acknowledged in time, reviving makes it available again.

import type { BaseDependencies, FailStop, RecordEvent } from '../../../../common/index.ts';
import type { BrokerStats } from '../../../base/broker-stats.ts';
import type { NameServers } from '../../../base/name-servers.ts';
import type { TimerMessageService } from '../../../produce/timer/timer-message-service.ts';
import type { ConsumptionTables, PutDependencies } from '../../../state/dependencies.ts';
import type { Leases } from '../../popped/leases.ts';
import type { JobTracker } from '../job-tracker.ts';
import type { LateResults } from '../late-results.ts';
import type { PopQueues } from '../pop-queues.ts';
import type { RevivePut } from '../revive-put.ts';

export interface ReviveDependencies extends BaseDependencies, PutDependencies, ConsumptionTables {
  readonly isGiven: (setting: string) => boolean;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  readonly timer: TimerMessageService;
  readonly stats: BrokerStats;
  readonly checkPoints: RevivePut;
  readonly jobs: Pick<JobTracker, 'expired' | 'postponed'>;
  readonly queues: Pick<PopQueues, 'of' | 'revivedToMs'>;
  readonly late: LateResults;
  readonly leases: Pick<Leases, 'protectedAt'>;
  readonly reach: NameServers;
}

/** Counts what the revive service has done. RocketMQ keeps these counters in PopMetricsManager. */
export class ReviveCounts {
  checkPoints = 0;
  acks = 0;
  /** Acknowledgements without a check point: the pop was already finished, or never existed. */
  strays = 0;
  /** Messages stored in a retry topic. */
  revived = 0;
  /** Messages whose retry had already been stored before the last restart. */
  done = 0;
  /** Messages that no longer existed. */
  gone = 0;
  /** Check points of topics or groups that were deleted, or deleted and created again. */
  dropped = 0;
  /** Check points that were stored again for a later try. */
  rePut = 0;
  /** Records that are invalid or unreadable. */
  setAside = 0;
}
