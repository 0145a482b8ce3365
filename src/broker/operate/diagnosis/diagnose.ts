// Says what is wrong with a broker, from its snapshot alone.

import { type Clock, isSlaveRole, TimeSlice } from '../../../common/index.ts';
import { backupBehind, withOneBucketFinding } from './bucket-checks.ts';
import { noMaster, noSnapshot, notRegistered, openToAll, replicas, wrongAddress } from './cluster-checks.ts';
import {
  abandonedGroups,
  consumersBehind,
  delayLevelStuck,
  hangingTransactions,
  queuesNotRead,
  queuesNotReadable,
  timerBehind,
} from './delivery-checks.ts';
import { logHeld, messagesKept } from './held-log-checks.ts';
import { keysBlocked, successorsExpire, tooManyOpenKeys } from './key-checks.ts';
import { unacknowledgedLosses } from './loss-checks.ts';
import {
  coldReads,
  diskNearlyFull,
  dispatchBehind,
  filesNotDeleted,
  logFolders,
  longRestart,
  sendsRefused,
  slowKeyLookups,
  slowSync,
} from './store-checks.ts';
import { consumersStuck, deadLettersGrowing, deadLettersWaiting, messagesKeepFailing } from './stuck-checks.ts';
import type { BrokerSnapshot, Finding, GroupSnapshot } from './types.ts';

type Check = (broker: BrokerSnapshot, groups: readonly GroupSnapshot[]) => Iterable<Finding>;

/** Causes come before their effects. */
const CHECKS: readonly Check[] = [
  loggedFindings,
  backupBehind,
  logHeld,
  messagesKept,
  diskNearlyFull,
  logFolders,
  filesNotDeleted,
  slowSync,
  dispatchBehind,
  replicas,
  noMaster,
  noSnapshot,
  sendsRefused,
  wrongAddress,
  notRegistered,
  coldReads,
  slowKeyLookups,
  longRestart,
  openToAll,
];
/** Each of these judges every group by itself. */
const GROUP_CHECKS: readonly Check[] = [
  consumersStuck,
  keysBlocked,
  tooManyOpenKeys,
  successorsExpire,
  messagesKeepFailing,
  queuesNotRead,
  queuesNotReadable,
  consumersBehind,
  deadLettersGrowing,
  deadLettersWaiting,
];
/**
 * Only a master also checks the progress of services and consumers, because a slave has just a delayed copy of that
 * progress.
 */
const MASTER_CHECKS: readonly Check[] = [
  ...CHECKS,
  delayLevelStuck,
  timerBehind,
  hangingTransactions,
  ...GROUP_CHECKS,
  abandonedGroups,
  unacknowledgedLosses,
];
/** One step of a time slice checks this many groups. */
const STEP_GROUPS = 64;
const RANK = { error: 0, warning: 1, note: 2 };

/** The worst finding comes first. */
export function diagnose(broker: BrokerSnapshot, groups: readonly GroupSnapshot[] = []): Finding[] {
  return ranked(checksOf(broker).flatMap((check) => [...check(broker, groups)]));
}

/** Works like `diagnose`, between other work. A check of groups gets only those among which it has found something. */
export async function diagnoseInTurns(
  clock: Clock,
  broker: BrokerSnapshot,
  groups: readonly GroupSnapshot[] = [],
): Promise<Finding[]> {
  const slice = new TimeSlice(clock);
  const findings: Finding[] = [];
  for (const check of checksOf(broker)) {
    const isDivided = GROUP_CHECKS.includes(check) && groups.length > STEP_GROUPS;
    const suspects: GroupSnapshot[] = [];
    for (let at = 0; isDivided && at < groups.length; at += STEP_GROUPS) {
      const some = groups.slice(at, at + STEP_GROUPS);
      if ([...check(broker, some)].length > 0) suspects.push(...some);
      if (slice.step()) await slice.next();
    }
    findings.push(...check(broker, isDivided ? suspects : groups));
  }
  return ranked(findings);
}

function checksOf({ replication }: BrokerSnapshot): readonly Check[] {
  return isSlaveRole(replication.role) ? CHECKS : MASTER_CHECKS;
}

function ranked(findings: Finding[]): Finding[] {
  return withOneBucketFinding(findings).sort((a, b) => RANK[a.severity] - RANK[b.severity]);
}

function loggedFindings(broker: BrokerSnapshot): Finding[] {
  return broker.standing.map(({ id, severity, subject, text, advice }) => ({
    id,
    severity,
    figures: { subject },
    text,
    advice,
  }));
}
