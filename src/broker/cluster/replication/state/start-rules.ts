// Decides what a master with a fixed role does at its start: lead, wait for its slaves, or copy its log back from one.
// Facts go in and a step comes out, without clock, disk or network. `CopyBack` gathers the facts and takes the step.
// docs/design/replication.md has the same table.
//
// The name servers keep no state on disk. So if they have all restarted, an empty `ASYNC_MASTER` knows only the slaves
// that have registered since, which a running slave does within about a second. A slave that comes later keeps its log,
// and `doctor` reports `master-behind-slave`.

import type { LossCause } from '../../../../store/index.ts';

export interface StartFacts {
  /** How this store last ran. It is `new` if it is empty or has never been in a group, and `copy` if it is restored. */
  readonly store: 'master' | 'slave' | 'new' | 'copy';
  /** Whether this start follows a crash. */
  readonly hasCrashed: boolean;
  /** Whether an earlier run was stopped while it waited for its slaves or copied from one. */
  readonly wasInterrupted: boolean;
  readonly lacksSnapshot: boolean;
  /** Where this log ended at the start, and the highest end that any slave has reported since. */
  readonly ownEnd: number;
  readonly slaveEnd: number;
  /** How many slaves have answered the last question. */
  readonly answering: number;
  /**
   * How many slaves are or were registered and have not answered. It is undefined while none was seen, although the group may
   * have some: no name server answers, or one remembers another member.
   */
  readonly silent: number | undefined;
  /** How many slaves the group should have, and without how many this master can acknowledge nothing. */
  readonly configured: number;
  readonly needed: number;
  readonly hasNameServers: boolean;
  /** The state of gantryElectionWaitMillis. */
  readonly wait: 'running' | 'over' | 'unlimited';
  /** The setting gantryUncleanElections. */
  readonly acceptsLoss: boolean;
}

export type StartStep = { readonly type: 'lead' | 'copy' } | { readonly type: 'wait'; readonly slaves: number };

interface WaitRule {
  readonly when: string;
  readonly applies: (facts: StartFacts) => boolean;
  /** Returns how many slaves are still awaited. */
  readonly absent: (facts: StartFacts) => number;
}

const none = (): number => 0;
const missing = ({ answering, needed }: StartFacts): number => needed - answering;

/** The first row that applies says how many slaves the master waits for. */
export const WAIT_RULES: readonly WaitRule[] = [
  {
    when: 'the store is a copy',
    applies: ({ store }) => store === 'copy',
    absent: ({ answering, configured }) => configured - answering,
  },
  { when: 'no name server is set', applies: ({ hasNameServers }) => !hasNameServers, absent: none },
  {
    when: 'a copy back onto a new disk was interrupted',
    applies: ({ lacksSnapshot, store, wasInterrupted }) => store === 'new' && lacksSnapshot && wasInterrupted,
    absent: ({ answering }) => 1 - answering,
  },
  { when: '`gantryElectionWaitMillis` have passed', applies: ({ wait }) => wait === 'over', absent: none },
  // The group may be new too, and its slaves may never have run.
  {
    when: 'the store is new',
    applies: ({ store }) => store === 'new',
    absent: (facts) => facts.silent ?? missing(facts),
  },
  // A slave may have records that this log had not synced.
  {
    when: 'it has crashed',
    applies: ({ hasCrashed, wasInterrupted }) => hasCrashed || wasInterrupted,
    absent: missing,
  },
  // A disk that was rolled back to a snapshot can look like a graceful shutdown.
  {
    when: 'it was the master, and the wait is unlimited',
    applies: ({ store, wait }) => store === 'master' && wait === 'unlimited',
    absent: missing,
  },
];

export function nextStartStep(facts: StartFacts): StartStep {
  if (facts.acceptsLoss) return { type: 'lead' };
  const slaves = WAIT_RULES.find(({ applies }) => applies(facts))?.absent(facts) ?? 0;
  if (slaves > 0) return { type: 'wait', slaves };
  return { type: isBehind(facts) ? 'copy' : 'lead' };
}

/** Returns why consumers may have read more than this master will have. The store finds a power failure by itself. */
export function lossOf(facts: StartFacts): LossCause | undefined {
  const { acceptsLoss, silent = 0, slaveEnd, store, wasInterrupted } = facts;
  if (isBehind(facts) || (store === 'new' && wasInterrupted && slaveEnd > 0)) return 'copy-back';
  if (store === 'new' && (acceptsLoss || silent > 0)) return 'unclean-election';
  return store === 'slave' ? 'failover' : undefined;
}

/** Whether a slave has more log, or the state that belongs to a copy which was interrupted. */
function isBehind({ lacksSnapshot, ownEnd, slaveEnd }: StartFacts): boolean {
  return slaveEnd > ownEnd || (lacksSnapshot && slaveEnd === ownEnd);
}
