// What the model knows of a parcel (fate.ts), and which answers of `gantry trace` agree with that.

import assert from 'node:assert/strict';
import type { GroupFate, MessageFate } from '../../../src/protocol/index.ts';
import { HOUR_MS, MAX_SKEW_MS } from './set-up.ts';

/** The timer works in whole seconds, and the clocks of two machines differ. */
const MARGIN_MS = 1000 + 2 * MAX_SKEW_MS;

export interface Parcel {
  readonly kind: 'plain' | 'timed' | 'recalled' | 'committed' | 'rolled back';
  readonly tag: string;
  readonly sentAt: number;
  /** The sorters fail at a broken parcel, and give it up at once. */
  readonly isBroken: boolean;
  /** This is 0 unless the parcel is timed. */
  dueAt: number;
  /** Whether its send, and its recall, were answered with success. */
  isStored?: boolean;
  /** Whether a pair's master may show it without its slave, and then lose it. That excuses nothing once `isStored` is set. */
  mayVanish?: boolean;
  /** Whether the producer does not know the outcome of its transaction yet. */
  isUndecided?: boolean;
  /** While this is set, a sorter's handler that gets it does not return. */
  isJammed?: boolean;
  /** Whether a sorter's handler has returned from it, or has failed at it. */
  isSorted?: boolean;
  /** When the last pop of it ends, or 0 if no courier has got it. */
  hiddenUntil: number;
  /** Whether a courier has sent an acknowledgement, even if that failed. */
  isAcknowledged?: boolean;
  /** Whether a pop or acknowledgement of it may have been lost or repeated. */
  mayRepeat?: boolean;
  /** Whether there was a time at which no member wanted it. */
  mayBeFiltered?: boolean;
  /** Whether only some members wanted it after the grace period. */
  mayBeUnprotected?: boolean;
  /** Whether the couriers were reset after its send, and whether that has skipped it for certain. */
  mayBeReset?: boolean;
  isReset?: boolean;
  /** Whether the sorters were reset after its send. */
  maySortersBeReset?: boolean;
  /** Whether a fault came after the send of the parcel before it, so that the master may not be the broker that has delivered it. */
  mayBeUnseen?: boolean;
  /** Whether its trace has shown that nothing more happens to it. */
  isOver?: boolean;
}

export function newParcel(kind: Parcel['kind'], tag: string, sentAt: number, isBroken: boolean): Parcel {
  return { kind, tag, sentAt, isBroken, dueAt: 0, hiddenUntil: 0 };
}

const PENDING: readonly string[] = ['scheduled', 'transaction-open', 'waiting', 'in-flight', 'retrying'];
/** The reasons of a master that has not seen a delivery. It gives the second if it has lost the group's first offset too. */
const UNSEEN = /before a restart or failover|when this broker began to track the group/;

export function isFinal(fate: MessageFate | undefined): boolean {
  return fate === undefined || [fate, ...fate.groups].every(({ state }) => !PENDING.includes(state));
}

/** @throws if the trace differs from what has happened */
export function checkFate(
  name: string,
  parcel: Parcel,
  fate: MessageFate | undefined,
  now: number,
  mayHaveExpired: boolean,
): void {
  const expect = (who: string, allowed: readonly string[], { state, text }: { state: string; text: string }): void =>
    assert.ok(
      allowed.includes(state),
      `the trace of ${name} says "${text}" ${who}, and not ${allowed.join(' or ')}: ${JSON.stringify(parcel)}`,
    );
  if (fate === undefined) return assert.ok(!parcel.isStored || mayHaveExpired, `the trace does not find ${name}`);
  // Some of the copies of an old parcel may be gone, such as its recall.
  if (mayHaveExpired && fate.state !== 'visible') return;
  // A sorter has stored the dead letter on the next master, which never had the parcel.
  if (parcel.mayVanish && !parcel.isStored && fate.state === 'expired') return;
  expect('of the message', statesOf(parcel, now), fate);
  if (fate.state === 'scheduled') assert.equal(fate.atMs, parcel.dueAt, `${name} is due at another time`);
  if (fate.state !== 'visible') return assert.deepEqual(fate.groups, [], `groups have ${name}, which is not visible`);
  const [couriers, sorters] = fate.groups;
  assert.deepEqual([couriers?.group, sorters?.group], ['couriers', 'sorters'], `the trace of ${name} lacks a group`);
  const further: string[] = [];
  // A group may have begun after the parcel had expired on an earlier master. And a file may expire during the trace,
  // after the parcel was found in it and before its dead letter is looked up.
  if (mayHaveExpired) further.push('before-start', 'passed');
  // A new master can't tell how far the group had come on the former one when its filters changed.
  const isUnclear = parcel.mayBeFiltered && parcel.mayBeUnseen && /from another replica/.test(couriers!.reason ?? '');
  expect('of the couriers', [...courierStates(parcel, now), ...further, ...(isUnclear ? ['unknown'] : [])], couriers!);
  if (parcel.mayBeUnseen && UNSEEN.test(sorters!.reason ?? '')) further.push('unknown');
  expect('of the sorters', [...sorterStates(parcel), ...further], sorters!);
}

function statesOf({ dueAt, isStored, isUndecided, kind, sentAt }: Parcel, now: number): Array<MessageFate['state']> {
  if (kind === 'plain') return ['visible'];
  if (kind === 'timed' || kind === 'recalled') {
    if (kind === 'recalled' && isStored) return ['recalled'];
    const states: Array<MessageFate['state']> = now < dueAt - MARGIN_MS ? ['scheduled'] : ['scheduled', 'visible'];
    return kind === 'recalled' ? [...states, 'recalled'] : states;
  }
  const states: Array<MessageFate['state']> = ['transaction-open'];
  // A broker stops checking a transaction that is as old as its oldest files.
  if (now - sentAt > 48 * HOUR_MS) states.push('transaction-parked');
  // A producer rolls back a half message whose send has failed.
  if (!isStored || (!isUndecided && kind === 'rolled back')) states.push('rolled-back');
  return !isUndecided && kind === 'committed' ? [...states, 'visible'] : states;
}

/** The states in which a group has gone past a parcel that it did not get, with a reason that the model knows. */
function skipsOf({ mayBeFiltered, mayBeUnprotected }: Parcel): Array<GroupFate['state']> {
  return [...(mayBeFiltered ? (['filtered'] as const) : []), ...(mayBeUnprotected ? (['unknown'] as const) : [])];
}

function courierStates(parcel: Parcel, now: number): Array<GroupFate['state']> {
  const { hiddenUntil, isAcknowledged, isReset, kind, mayBeReset, mayRepeat } = parcel;
  // After a failover, the timer or a check may store a parcel a second time.
  const isSingle = kind === 'plain';
  if (isReset && isSingle) return ['skipped-by-reset'];
  const states: Array<GroupFate['state']> = ['waiting', ...skipsOf(parcel)];
  if (mayBeReset) states.push('skipped-by-reset');
  if (mayRepeat || !isSingle) {
    return [...states, 'in-flight', 'retrying', ...(isAcknowledged ? (['passed'] as const) : [])];
  }
  if (isAcknowledged) return parcel.mayBeUnprotected ? ['passed', 'unknown'] : ['passed'];
  if (hiddenUntil > now + MARGIN_MS) return ['in-flight'];
  return hiddenUntil === 0 ? states : [...states, 'in-flight', 'retrying'];
}

function sorterStates(parcel: Parcel): Array<GroupFate['state']> {
  const states: Array<GroupFate['state']> = ['waiting', 'in-flight', ...skipsOf(parcel)];
  // The master does not see a pull from a slave, and so can't tell whether it came before a change of the filters.
  if (parcel.mayBeFiltered) states.push('unknown');
  if (parcel.maySortersBeReset) states.push('skipped-by-reset', 'unknown');
  return parcel.isSorted ? [...states, parcel.isBroken ? 'dead-letter' : 'passed'] : states;
}
