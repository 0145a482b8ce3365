// Saves what the next master must know of consumers before they have connected to it, whether that master is this
// broker after a restart or one of its replicas. Otherwise the member that is back first would be the whole group for a
// moment. It would get the locks of queues in which others still work, and skip the messages that wait for them.
// RocketMQ saves neither.
//
// config/gantryQueueLocks.json maps a group to its `locks`, each with `queue` (`topic@broker@id`), `clientId` and
// `renewedMs`.
//
// While members differ, config/gantrySubscriptions.json maps `topic@group` to `group`, `topic`, `sinceMs`, `isOver` and
// `members`, each with `clientId` and, if it reads the topic, `subscription` (`subString`, `expressionType`).

import { type Clock, errorText, InTurns, type JsonObject, type Logger, type Timer } from '../../../common/index.ts';
import { readSubscription } from '../../../protocol/heartbeat/index.ts';
import { groupAt } from '../../../store/tables/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { readInteger, readObject, readText } from '../../base/json-fields.ts';
import type { ConsumerManager } from './consumer-manager.ts';
import type { RebalanceLockManager } from './rebalance-lock-manager.ts';
import { objects } from './request-bodies.ts';
import type { Variant } from './subscription-difference.ts';

/** A new owner of a lock is saved at once, and renewals at this interval. */
const RENEWALS_MS = 10_000;
/** A time of renewal is worked out from two clocks, so it varies by a few ms without a renewal. */
const MAX_JITTER_MS = 50;
/** A saved subscription counts for this long without a member. Clients send a heartbeat at least every 30 s. */
const RETURN_MS = 45_000;

export interface FilterChange {
  /** The subscription that remains of a difference. */
  readonly left?: Variant | undefined;
  /** Whether the change may have come at any time since the last one, as before a broker became master. */
  readonly isLate?: boolean;
  /** Whether the broker is just becoming master, and so has not seen the members' last pulls. */
  readonly isTakeover?: boolean;
}

interface Dependencies {
  /** The clock by which locks and subscriptions age. */
  readonly peerClock: Clock;
  readonly consumers: ConsumerManager;
  readonly locks: RebalanceLockManager;
  /** Is called on a master whenever the filters of a group's members may have changed. */
  noteFilters(group: string, topic: string, change?: FilterChange): void;
}

export class SavedClients {
  /** The key is the group. */
  readonly locks: EntryTable;
  /** The key is `topic@group`. */
  readonly differences: EntryTable;
  readonly #deps: Dependencies;
  readonly #logger: Logger;
  readonly #changedGroups = new Set<string>();
  readonly #saving: InTurns;
  /** It runs only on a master. The tables of a slave are copies. */
  #timer: Timer | undefined;
  /** When this broker last ceased to lead, by the monotonic clock. */
  #stoppedMs: number | undefined;
  #isTakeover = false;
  /** The `changeCount` of the locks that `prepare` has restored. */
  #preparedAt: number | undefined;

  constructor(configDeps: ConfigDependencies, deps: Dependencies) {
    this.#deps = deps;
    this.#logger = configDeps.logger;
    this.#saving = new InTurns(deps.peerClock);
    this.locks = new EntryTable(configDeps, 'gantryQueueLocks.json');
    this.differences = new EntryTable(configDeps, 'gantrySubscriptions.json');
    deps.locks.onOwnerChange((group) => this.#saveLocksSoon(group));
    deps.consumers.differences.onChange((topic, group) => this.#saveDifference(topic, group));
    // A slave may still have the locks of a handover that has failed. The master's newer word replaces them.
    this.locks.whenChanged((group) => this.#timer === undefined && deps.locks.removeGroup(group));
    // A slave misses some members' departures, and must not begin to skip messages before its master does.
    this.differences.whenChanged((key) => {
      const own = deps.consumers.differences.of(key.slice(groupAt(key) + 1), key.slice(0, groupAt(key)));
      if (own !== undefined && this.#timer === undefined) own.sinceMs = deps.peerClock.monotonic();
    });
    const noteFilters = (topic: string, group: string, left?: Variant) =>
      this.#timer && deps.noteFilters(group, topic, { left, isTakeover: this.#isTakeover });
    deps.consumers.differences.onChange(noteFilters);
    deps.consumers.differences.onCompare(noteFilters);
  }

  /** Does the long part of `start` ahead, between other work. Call this just before the broker becomes master. */
  async prepare(): Promise<void> {
    const { changeCount } = this.locks;
    await forEachInTurns(this.#deps.peerClock, this.#restoreLocks(), () => {});
    this.#preparedAt = changeCount;
  }

  /** Is called when the broker becomes master. */
  start(): void {
    const { consumers, peerClock } = this.#deps;
    if (this.#preparedAt !== this.locks.changeCount) for (const _ of this.#restoreLocks());
    this.#preparedAt = undefined;
    consumers.differences.renew();
    const restoring = this.#restore(this.differences, (entry) => {
      const variants = objects(entry, 'members').map((member) => {
        const subscription = readObject(member, 'subscription');
        return { clientId: textOf(member, 'clientId'), data: subscription && readSubscription(subscription) };
      });
      const group = textOf(entry, 'group');
      const topic = textOf(entry, 'topic');
      consumers.differences.restore(group, topic, this.#ageOf(entry, 'sinceMs'), variants, RETURN_MS);
      this.#deps.noteFilters(group, topic, { isLate: true, isTakeover: true });
    });
    for (const _ of restoring);
    this.#timer = peerClock.every(RENEWALS_MS, () => this.#saving.isBusy || this.#saving.run(this.#saveAllLocks()));
    this.#saving.run(this.#compareAll());
  }

  *#restoreLocks(): Generator<void, void> {
    const { locks } = this.#deps;
    // Locks of an earlier term count only if the table still has them, since another master may have released them.
    locks.sweep(this.#stoppedMs);
    yield* this.#restore(this.locks, (entry, group) => {
      for (const lock of objects(entry, 'locks')) {
        const queue = textOf(lock, 'queue');
        const clientId = textOf(lock, 'clientId');
        locks.restore({ group, queue, clientId, ageMs: this.#ageOf(lock, 'renewedMs') }, RENEWALS_MS);
      }
    });
  }

  *#compareAll(): Generator<void, void> {
    const { consumers } = this.#deps;
    for (const info of consumers.groups()) {
      this.#isTakeover = true;
      consumers.differences.compare(info, 0);
      this.#isTakeover = false;
      yield;
    }
  }

  #ageOf(json: JsonObject, field: string): number {
    return Math.max(0, this.#deps.peerClock.now() - (readInteger(json, field) ?? 0));
  }

  stop(): void {
    if (this.#timer !== undefined) {
      this.#saving.stop();
      for (const group of this.#changedGroups) this.#saveLocks(group);
      this.#stoppedMs = this.#deps.peerClock.monotonic();
    }
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#deps.consumers.differences.renew();
  }

  /** An invalid entry must not keep the broker from becoming master, so it is logged and removed. */
  *#restore(table: EntryTable, restore: (entry: JsonObject, key: string) => void): Generator<void, void> {
    for (const key of table.keys()) {
      try {
        restore(table.entry(key)!, key);
      } catch (error) {
        this.#logger.warn(`the entry ${key} of ${table.path} is invalid, and is removed: ${errorText(error)}`);
        table.set(key, undefined);
      }
      yield;
    }
  }

  *#saveAllLocks(): Generator<void, void> {
    for (const group of new Set([...this.locks.keys(), ...this.#deps.locks.groups()])) yield this.#saveLocks(group);
  }

  /** A client locks its queues one by one, so the changes of a turn are saved together. */
  #saveLocksSoon(group: string): void {
    if (this.#timer === undefined || this.#changedGroups.has(group)) return;
    this.#changedGroups.add(group);
    this.#deps.peerClock.soon(() => {
      this.#changedGroups.delete(group);
      if (this.#timer !== undefined) this.#saveLocks(group);
    });
  }

  #saveLocks(group: string): void {
    const now = this.#deps.peerClock.now();
    const held = this.#deps.locks.heldIn(group);
    const locks = held.map(({ queue, clientId, ageMs }) => ({ queue, clientId, renewedMs: now - ageMs }));
    const saved = this.locks.entry(group)?.['locks'] as Array<(typeof locks)[number] | null> | undefined;
    const isSaved = ({ queue, clientId, renewedMs }: (typeof locks)[number], i: number): boolean =>
      saved?.[i]?.queue === queue &&
      saved[i].clientId === clientId &&
      Math.abs(saved[i].renewedMs - renewedMs) <= MAX_JITTER_MS;
    if (locks.length > 0 && saved?.length === locks.length && locks.every(isSaved)) return;
    this.locks.set(group, locks.length === 0 ? undefined : { locks });
  }

  #saveDifference(topic: string, group: string): void {
    if (this.#timer === undefined) return;
    const { consumers, peerClock } = this.#deps;
    const key = `${topic}@${group}`;
    const difference = consumers.differences.of(group, topic);
    if (difference === undefined || difference.isBroadcasting) return this.differences.set(key, undefined);
    const members = Array.from(difference.variants.values(), ({ clientId, data }) => ({
      clientId,
      ...(data && { subscription: { subString: data.subString, expressionType: data.expressionType } }),
    }));
    const sinceMs = Math.round(peerClock.now() - (peerClock.monotonic() - difference.sinceMs));
    this.differences.set(key, { group, topic, sinceMs, members, isOver: !difference.isProtecting });
  }
}

function textOf(json: JsonObject, field: string): string {
  return readText(json, field) ?? '';
}
