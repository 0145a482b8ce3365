// What the account needs from the state of pops. The classes in ../pop implement it, and explain each member. They build
// on this folder, so it imports none of them.

import type { Clock } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { QueueKeeper } from '../by-queue/queue-keeper.ts';
import type { Keeper, Receipt, Unfinished } from '../popped/keeper.ts';

export interface AccountDependencies extends Pick<ConsumptionTables, 'groups' | 'offsets'> {
  readonly clock: Clock;
  readonly store: MessageStore;
  readonly pop: PopSources;
  /** Calls `run` when a delivery of an earlier master has been adopted, if that is needed and safe. */
  adoptIfUnknown(receipt: Receipt, offset: number, isLease: boolean, run: () => void): void;
}

interface PopSources {
  readonly checkPoints: Keeper<never>;
  readonly keys: Keeper<never> & {
    current(queue: GroupQueue): KeyedQueue | undefined;
    headBefore(group: string, message: StoredMessage): KeyHead | 'finished' | undefined;
  };
  readonly order: {
    readonly byQueue: QueueKeeper;
    readonly byKey: { peek(queue: GroupQueue): KeyedQueue | undefined };
  };
  readonly queues: {
    find(topic: string, group: string, queueId: number): PoppedQueue | undefined;
    noteAcknowledged(receipt: Receipt, offsets: readonly number[]): void;
    hasAcknowledged(topic: string, group: string, sinceMs: number): boolean;
  };
  readonly copies: { list(queue: GroupQueue): WaitingCopy[] };
  readonly leases: { readonly inheritedTo: number; mayAdopt(popTime: number): boolean };
  readonly rebuild: { readonly isKnown: boolean; readonly isUnderway: boolean; whenDone(run: () => void): () => void };
}

/** A pop holds it while it reads from disk. */
export interface Lock {
  readonly isLocked: boolean;
  whenFree(run: () => void): void;
}

interface PoppedQueue extends Lock {
  readonly latest: number;
  readonly inFlight: number;
  readonly usedMs: number;
  readonly busyMs: number;
  readonly open: { readonly size: number; readonly newestDoneSinceMs: number };
}

/** A queue of a group that is ordered by key. */
export interface KeyedQueue {
  readonly scanned: number;
  readonly isFull: boolean;
  readonly table: Lock & { readonly sample: { list(nowMs: number): SampledKey[] } };
  unfinishedBetween(from: number, to: number): number;
}

/** The message that holds up a key. At least `ahead` messages come before the one that was asked about. */
export interface KeyHead {
  readonly head: Unfinished & { readonly queue: GroupQueue };
  readonly ahead: number;
}

/** The times are store times. */
export interface SampledKey {
  readonly key: string;
  readonly firstMs: number;
  lastMs: number;
}

/** The copy of a failed message, which waits in the timer or at a delay level for its retry. */
export interface WaitingCopy {
  readonly msgId: string | undefined;
  readonly key: string | undefined;
  readonly failures: number;
  readonly lastError: string | undefined;
  readonly bornMs: number;
  readonly dueMs: number;
  /** Its delay level, or 0 for the timer, and its offset in that one's queue. */
  readonly level: number;
  readonly queueOffset: number;
}
