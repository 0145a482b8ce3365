// Keeps the consumer offsets, which say how far each group has consumed each queue (config/consumerOffset.json). Every
// pull commits an offset, so a commit must be cheap: it takes two map lookups. The file is saved every few seconds if
// anything changed.
//
// Two more tables belong to it. One says how far each group has pulled; it is written into the file for tools, but
// never loaded. The other holds pending resets by an administrator (config/gantryResets.json): a reset overrides every
// commit until the next pull has received it.
//
// With enableLmq the file is config/lmqConsumerOffset.json. Its `lmqOffsetTable` holds the offsets of groups named like
// a light queue (LMQ), one per topic. With storeType=defaultRocksDB, or when the setting is turned off, the offsets have
// moved back to the first file before this table is loaded (store/tables/import.ts).
//
// RocketMQ has this in ConsumerOffsetManager and LmqConsumerOffsetManager.
//
// config/gantryResets.json is `{"table":{"TOPIC@GROUP":{"QUEUE_ID":OFFSET}}}`. A reset whose queue has another
// committed offset is ignored.

import {
  type GantryError,
  type JsonObject,
  listText,
  newList,
  newMap,
  type PrettyDocument,
  PrettyTable,
  toJson,
} from '../../../common/index.ts';
import { isBroadcast, isLightQueue, MARKS } from '../../../protocol/index.ts';
import { groupAt, layoutOf, tableFileName, usesLightFile } from '../../../store/tables/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { type Adoption, type ConfigDependencies, ConfigManager, type ConfigSource } from '../../base/config-manager.ts';
import { DataVersion } from '../../base/data-version.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { mapPieces } from '../../base/in-turns.ts';
import { readDataVersion, readInteger, readIntegerMap, readObject } from '../../base/json-fields.ts';
import type { Holder } from '../progress/queue-flow.ts';
import { GroupHistory } from './group-history.ts';
import { GroupOffsets } from './group-offsets.ts';
import { GroupStarts } from './group-starts.ts';
import { Jumps } from './jumps.ts';
import { Losses } from './losses.ts';

interface QueueEnds {
  maxOffsetInQueue(topic: string, queueId: number, committed?: boolean): number;
}

export type { GroupOffsets };

export class ConsumerOffsetManager extends ConfigManager {
  readonly dataVersion: DataVersion;
  /** This table has a file of its own, which is loaded and saved together with the offsets. */
  readonly starts: GroupStarts;
  /** An entry has the offset of each queue's pending reset. It is loaded and saved like `starts`. */
  readonly pendingResets: EntryTable;
  readonly history: GroupHistory;
  readonly losses: Losses;
  readonly #jumps: Jumps;
  readonly #changeListeners: Array<(offsets: GroupOffsets, isCommit: boolean) => void> = [];
  readonly #resetListeners: Array<(group: string, topic: string, queueId: number) => void> = [];
  readonly #config: BrokerConfig;
  readonly #byGroup = new Map<string, Map<string, GroupOffsets>>();
  /** The same entries without the marks, by topic. */
  readonly #byTopic = new Map<string, GroupOffsets[]>();
  #commitsSinceVersion = 0;
  readonly #lightQueues: boolean;
  readonly #hasLightFile: boolean;
  /** With storeType=defaultRocksDB, RocketMQ imports the file only if the counter of its version is above 0. */
  readonly #needsCounter: boolean;
  readonly #saveListeners: Array<() => boolean> = [];

  /** @param lightQueues the setting enableLmq */
  constructor(deps: ConfigDependencies, config: BrokerConfig, lightQueues = false, storeType?: string) {
    const hasLightFile = usesLightFile({ enableLmq: lightQueues, storeType });
    super(deps, tableFileName('consumerOffsets', hasLightFile));
    this.#config = config;
    this.#lightQueues = lightQueues;
    this.#hasLightFile = hasLightFile;
    this.#needsCounter = layoutOf({ storeType }) !== 'json';
    this.dataVersion = new DataVersion(deps.clock.now());
    // These tables finish no message, so their saves need not wait for the log.
    const others = { ...deps, log: undefined };
    this.starts = new GroupStarts(others);
    this.pendingResets = new EntryTable(others, 'gantryResets.json', { isReadOffline: true, check: resetsIn });
    this.history = new GroupHistory(others, 'gantryGroupHistory.json');
    this.losses = new Losses(others);
    this.#jumps = new Jumps(config, this.history);
    this.pendingResets.whenChanged((key) => this.#mirrorResets(key));
  }

  /** Calls `listener` whenever the committed offsets of an entry change, or the entry is removed. */
  whenChanged(listener: (offsets: GroupOffsets, isCommit: boolean) => void): void {
    this.#changeListeners.push(listener);
  }

  /**
   * Calls `listener` before each save, to update `unsaved`. The listener returns true if it holds offsets back for a
   * later save.
   */
  beforeEachSave(listener: () => boolean): void {
    this.#saveListeners.push(listener);
  }

  override load(): ConfigSource {
    const source = this.#loadOffsets();
    if (this.#needsCounter && source !== 'defaults' && this.dataVersion.counter === 0) this.markChanged();
    this.starts.load();
    this.pendingResets.load();
    // A reset that was not saved with its offset, or that another broker has gone past since, is not pending.
    for (const key of [...this.pendingResets.keys()]) this.#dropOvertakenResets(this.#mirrorResets(key)!);
    return source;
  }

  /**
   * With enableLmq just turned on, the new file doesn't exist yet: take the offsets from the old one. Unlike Gantry,
   * RocketMQ starts without any offsets.
   */
  #loadOffsets(): ConfigSource {
    const source = super.load();
    if (!this.#hasLightFile || source !== 'defaults') return source;
    const before = new ConsumerOffsetManager(this.deps, this.#config);
    const earlier = before.#loadOffsets();
    for (const { topic, group, committed } of before.entries()) {
      const offsets = this.of(group, topic);
      for (const [queueId, offset] of committed) offsets.committed.set(queueId, offset);
    }
    return earlier;
  }

  override check(imported?: JsonObject): void {
    for (const table of [this.starts, this.pendingResets]) table.check();
    super.check(imported);
  }

  override persistInSlices(done?: (failure: GantryError | undefined) => void): void {
    for (const table of [this.starts, this.pendingResets]) table.persistInSlices();
    super.persistInSlices(done);
  }

  override async persistLast(): Promise<void> {
    await Promise.all([this.starts.persistLast(), this.pendingResets.persistLast(), super.persistLast()]);
  }

  find(group: string, topic: string): GroupOffsets | undefined {
    return this.#byGroup.get(group)?.get(topic);
  }

  /** Does the same as `find`, but creates the entry if it is missing. */
  of(group: string, topic: string): GroupOffsets {
    const topics = this.#byGroup.getOrInsertComputed(group, newMap);
    let offsets = topics.get(topic);
    if (offsets === undefined) {
      offsets = new GroupOffsets(topic, group);
      topics.set(topic, offsets);
      if (!MARKS.includes(group)) this.#byTopic.getOrInsertComputed(topic, newList).push(offsets);
    }
    return offsets;
  }

  /** Stores the next offset to consume. It may go backwards. */
  commit(clientAddress: string, group: string, topic: string, queueId: number, offset: number): void {
    this.commitTo(this.of(group, topic), clientAddress, queueId, offset);
  }

  /** Does the same as `commit`, for an offset that a client has chosen and that may thus lie beyond what it was given. */
  commitOfClient(clientAddress: string, group: string, topic: string, queueId: number, offset: number): void {
    const offsets = this.of(group, topic);
    this.#jumps.committing(offsets, queueId, offset);
    this.commitTo(offsets, clientAddress, queueId, offset);
  }

  /** Does the same as `commit`, for a caller that keeps the entry. */
  commitTo(offsets: GroupOffsets, clientAddress: string, queueId: number, wanted: number): void {
    // Offsets are limited to safe integers. Java's Long.MAX_VALUE or MIN_VALUE would be rounded, and the saved number
    // would no longer fit into an i64.
    const offset = Math.max(Number.MIN_SAFE_INTEGER, Math.min(wanted, Number.MAX_SAFE_INTEGER));
    const before = offsets.committed.get(queueId);
    if (before === offset) return;
    if (before === undefined) this.#noteBeginning(offsets, queueId, offset);
    const flow = offsets.flows?.get(queueId);
    if (flow !== undefined) {
      const now = this.deps.clock.monotonic();
      const finished = flow.committed(offset, now);
      // The successes of pops are counted with their acknowledgements.
      if (flow.pulledTo >= 0) offsets.successes.finished(finished, now);
    }
    offsets.committed.set(queueId, offset);
    if (before !== undefined && offset < before) {
      this.deps.logger.warn(
        `offset of ${offsets.key} queue ${queueId} goes back from ${before} to ${offset} (client ${clientAddress})`,
      );
    }
    this.#changedEntry(offsets, true);
    if (++this.#commitsSinceVersion >= this.#config.consumerOffsetUpdateVersionStep) {
      this.#commitsSinceVersion = 0;
      this.dataVersion.next(this.deps.clock.now());
    }
  }

  /** Records that the client at `address` has pulled a queue from the offset `from` up to `offset`. Returns the entry. */
  commitPull(
    group: string,
    topic: string,
    queueId: number,
    offset: number,
    from = 0,
    address = '',
    holder?: Holder,
  ): GroupOffsets {
    const offsets = this.of(group, topic);
    const isSameClient = offsets.pullers?.get(queueId) === address;
    if (!isSameClient) {
      this.#noteBeginning(offsets, queueId, from);
      offsets.pullers = (offsets.pullers ?? new Map()).set(queueId, address);
    }
    if (from < (offsets.pulled.get(queueId) ?? Number.POSITIVE_INFINITY)) offsets.rewinds++;
    offsets.pulled.set(queueId, offset);
    const flow = offsets.flowOf(queueId);
    if (flow.pulledTo < 0 && holder !== undefined && offset >= from) {
      // After a restart or a failover, the client still holds what it has fetched and not committed, and may be stuck there.
      const head = offsets.committed.get(queueId) ?? from;
      if (head < from) flow.delivered(head, from, holder, this.deps.clock.monotonic());
    }
    this.#jumps.pulled(offsets, flow, queueId, from, offset, isSameClient);
    return offsets;
  }

  /** Forgets what this broker has delivered, because it ceases or begins to be the one that serves the groups. */
  forgetFlows(): void {
    for (const entry of this.entries()) entry.flows = undefined;
  }

  /** Notes where a group begins in a queue, if this is its first pull or commit there. */
  #noteBeginning({ committed, group, key, pulled, topic }: GroupOffsets, queueId: number, offset: number): void {
    const isFirst = offset > 0 && !committed.has(queueId) && !pulled.has(queueId);
    if (isFirst && this.starts.sinceMs(group, topic)) this.history.began(key, queueId, offset);
  }

  /** Whether a `topic@group` key has an entry. */
  has(key: string): boolean {
    return this.find(...namesOf(key)) !== undefined;
  }

  /** Returns the pending reset, else the committed offset, else -1. */
  query(group: string, topic: string, queueId: number): number {
    const offsets = this.find(group, topic);
    if (offsets === undefined) return -1;
    if (this.#config.useServerSideResetOffset) {
      const reset = offsets.resets?.get(queueId);
      if (reset !== undefined) return reset;
    }
    return offsets.committed.get(queueId) ?? -1;
  }

  /** How far the group has pulled; if it never pulled, same as `query`. */
  queryPull(group: string, topic: string, queueId: number): number {
    return this.find(group, topic)?.pulled.get(queueId) ?? this.query(group, topic, queueId);
  }

  /** Reports the last commit as an administrative change. The journal leaves out ordinary commits. */
  reportAsChange(group: string, topic: string): void {
    const offsets = this.find(group, topic);
    if (offsets === undefined) return;
    this.#changedEntry(offsets);
    // A consumer may just have taken a reset. If that were still pending after a crash, it would undo the change.
    this.pendingResets.entryNamed(offsets.key);
  }

  /** Stores a reset for the next pull. The committed offset changes immediately. */
  assignReset(group: string, topic: string, queueId: number, offset: number): void {
    if (queueId < 0 || offset < 0) return;
    const offsets = this.of(group, topic);
    this.#setReset(offsets, queueId, offset);
    offsets.flows?.delete(queueId);
    offsets.committed.set(queueId, offset);
    this.#changedEntry(offsets);
    this.#changedTable();
    for (const listener of this.#resetListeners) listener(group, topic, queueId);
  }

  whenReset(listener: (group: string, topic: string, queueId: number) => void): void {
    this.#resetListeners.push(listener);
  }

  hasReset(group: string, topic: string, queueId: number): boolean {
    return this.find(group, topic)?.resets?.has(queueId) ?? false;
  }

  /** Removes and returns the pending reset of a queue; -1 if there is none. */
  takeReset(group: string, topic: string, queueId: number): number {
    const offsets = this.find(group, topic);
    const reset = offsets?.resets?.get(queueId);
    if (offsets === undefined || reset === undefined) return -1;
    this.#setReset(offsets, queueId, undefined);
    return reset;
  }

  #setReset({ key, resets }: GroupOffsets, queueId: number, offset: number | undefined): void {
    const changed = new Map(resets);
    if (offset === undefined) changed.delete(queueId);
    else changed.set(queueId, offset);
    this.pendingResets.adoptEntry(key, changed.size === 0 ? undefined : Object.fromEntries(changed));
  }

  #mirrorResets(key: string): GroupOffsets | undefined {
    const json = this.pendingResets.entry(key);
    const offsets = json === undefined ? this.find(...namesOf(key)) : this.of(...namesOf(key));
    if (offsets !== undefined) offsets.resets = json && resetsIn(json);
    return offsets;
  }

  /** While a reset is pending, the committed offset of its queue is the reset's. */
  #dropOvertakenResets(offsets: GroupOffsets): void {
    for (const [queueId, reset] of offsets.resets ?? []) {
      if ((offsets.committed.get(queueId) ?? reset) !== reset) this.#setReset(offsets, queueId, undefined);
    }
  }

  /** Returns the topics in which a group has committed offsets. */
  topicsOf(group: string): string[] {
    const entries = [...(this.#byGroup.get(group)?.values() ?? [])];
    return entries.filter(({ committed }) => committed.size > 0).map(({ topic }) => topic);
  }

  /** Returns the groups with committed offsets in a topic, without broadcasting groups. */
  groupsOf(topic: string): string[] {
    const chosen = this.inTopic(topic).filter(({ committed, group }) => committed.size > 0 && !isBroadcast(group));
    return chosen.map(({ group }) => group);
  }

  /** Returns the groups that have committed or pulled in a topic, with the broadcasting ones. */
  readersOf(topic: string): string[] {
    const chosen = this.inTopic(topic).filter(({ committed, pulled }) => committed.size > 0 || pulled.size > 0);
    return chosen.map(({ group }) => group);
  }

  /** Returns the entries of all groups in a topic. */
  inTopic(topic: string): readonly GroupOffsets[] {
    return this.#byTopic.get(topic) ?? [];
  }

  /** Removes the offsets of a group: in all topics, or in those that `shouldRemove` chooses. */
  removeGroup(group: string, shouldRemove: (topic: string) => boolean = () => true): void {
    this.history.remove((topic, name) => name === group && shouldRemove(topic));
    const chosen = [...(this.#byGroup.get(group)?.values() ?? [])].filter(({ topic }) => shouldRemove(topic));
    if (chosen.length === 0) return;
    for (const offsets of chosen) this.#remove(offsets);
    this.deps.logger.info(`offsets of group ${group} are removed`);
    this.#changedTable();
  }

  /** Removes all offsets of a topic. */
  removeTopic(topic: string): void {
    this.removeTopics(new Set([topic]));
  }

  removeTopics(names: ReadonlySet<string>): void {
    this.history.remove((name) => names.has(name));
    const chosen: GroupOffsets[] = [];
    for (const offsets of this.entries()) if (names.has(offsets.topic)) chosen.push(offsets);
    if (chosen.length === 0) return;
    for (const offsets of chosen) this.#remove(offsets);
    this.deps.logger.info(`offsets of ${listText(chosen.map(({ key }) => key))} are removed`);
    this.#changedTable();
  }

  /** Removes the offsets of the given groups in a topic or light queue. It costs no more than those groups. */
  removeOfGroups(topic: string, groups: Iterable<string>): void {
    for (const group of groups) {
      const offsets = this.find(group, topic);
      if (offsets === undefined) continue;
      this.history.adoptEntry(offsets.key, undefined);
      this.#remove(offsets);
      this.#changedTable();
    }
  }

  /** Copies the offsets of `from` in a topic to `to`. */
  clone(from: string, to: string, topic: string): void {
    const source = this.find(from, topic);
    if (source === undefined || source.committed.size === 0) return;
    const target = this.of(to, topic);
    target.committed.clear();
    target.flows = undefined;
    for (const [queueId, offset] of source.committed) target.committed.set(queueId, offset);
    this.#changedEntry(target);
    this.#changedTable();
  }

  /**
   * Called after a start, to lower offsets that are past the end of their queue. Their messages were lost with the
   * unsynced end of the log, and new messages would be skipped. Logs each one, and returns how many.
   */
  clampTo(store: QueueEnds, entries: Iterable<GroupOffsets | undefined> = this.entries()): number {
    let lowered = 0;
    for (const offsets of entries) {
      if (offsets === undefined) continue;
      for (const [queueId, offset] of offsets.committed) {
        const max = store.maxOffsetInQueue(offsets.topic, queueId, false);
        if (offset <= max) continue;
        this.deps.logger.warn(
          `offset of ${offsets.key} queue ${queueId} is lowered from ${offset} to the queue's end ${max}`,
        );
        offsets.committed.set(queueId, max);
        if (offsets.resets?.has(queueId)) this.#setReset(offsets, queueId, max);
        this.#changedEntry(offsets);
        lowered++;
      }
    }
    if (lowered > 0) this.#changedTable();
    return lowered;
  }

  /**
   * Yields the table for a slave or a tool, as compact JSON in pieces. It includes offsets that are not durable yet.
   */
  *compactPieces(): Generator<string> {
    yield `{"dataVersion":${toJson(this.dataVersion.fields())},"groupTopicMap":`;
    yield* mapPieces(this.#groupTopics(true));
    yield ',"offsetTable":';
    yield* mapPieces(this.#all('committed'));
    yield ',"pullOffsetTable":';
    yield* mapPieces(this.#all('pulled'));
    yield '}';
  }

  *#all(which: 'committed' | 'pulled'): Generator<[string, ReadonlyMap<number, number>] | undefined> {
    for (const offsets of this.entries()) yield offsets[which].size === 0 ? undefined : [offsets.key, offsets[which]];
  }

  *entries(group?: string): Generator<GroupOffsets> {
    if (group !== undefined) yield* this.#byGroup.get(group)?.values() ?? [];
    else for (const topics of this.#byGroup.values()) yield* topics.values();
  }

  /**
   * Lets the listeners of `beforeEachSave` update `unsaved`. If one still holds offsets back, the table stays marked as
   * changed, so that a later save writes them.
   */
  settle(): void {
    for (const holdsBack of this.#saveListeners) if (holdsBack()) this.markChanged();
  }

  protected override toSave(): PrettyDocument {
    this.settle();
    if (this.#needsCounter && this.dataVersion.counter === 0) this.dataVersion.next(this.deps.clock.now());
    return super.toSave();
  }

  protected override document(): PrettyDocument {
    return {
      dataVersion: this.dataVersion.fields(),
      groupTopicMap: PrettyTable.of(this.#groupTopics(false), (topics) => topics),
      lmqOffsetTable: this.#hasLightFile ? PrettyTable.of(this.#lightOffsets(), (offset) => offset) : undefined,
      offsetTable: PrettyTable.of(this.#tables('committed'), inOrder),
      pullOffsetTable: PrettyTable.of(this.#tables('pulled'), inOrder),
    };
  }

  /**
   * Takes the offsets of another broker of the group, each capped at the end of its queue here.
   * @throws on invalid content.
   */
  adopt(json: JsonObject, store: QueueEnds, what: Adoption): void {
    const loaded = this.read(json);
    const version = readDataVersion(json);
    // An older table is ignored: its higher offsets could undo a reset to an earlier offset.
    if (what === 'further' && version !== undefined && this.dataVersion.isNewerThan(version)) return;
    if (what === 'all') {
      const table = new Map(loaded);
      for (const entry of this.entries()) this.#keepOnly(entry, table.get(entry.key));
    }
    for (const [key, offsets] of loaded) this.#take(this.of(...namesOf(key)), offsets, store, what);
    if (version !== undefined) this.dataVersion.assign(version);
  }

  /** Does the same as `adopt`, for all offsets of one group in one topic. An empty map removes the entry. */
  adoptEntry(group: string, topic: string, offsets: ReadonlyMap<number, number>, store: QueueEnds): void {
    const entry = this.of(group, topic);
    if (offsets.size === 0) return this.#remove(entry);
    this.#keepOnly(entry, offsets);
    this.#take(entry, offsets, store, 'all');
  }

  #take(entry: GroupOffsets, offsets: ReadonlyMap<number, number>, store: QueueEnds, what: Adoption): void {
    for (const [queueId, wanted] of offsets) {
      const offset = Math.min(wanted, store.maxOffsetInQueue(entry.topic, queueId, false));
      const own = entry.committed.get(queueId) ?? -1;
      if (offset === own || (what === 'further' && offset < own)) continue;
      entry.committed.set(queueId, offset);
      entry.flows = undefined;
      this.#changedEntry(entry);
    }
    this.#dropOvertakenResets(entry);
  }

  #keepOnly(entry: GroupOffsets, kept: ReadonlyMap<number, number> | undefined): void {
    for (const queueId of entry.committed.keys()) {
      if (kept?.has(queueId)) continue;
      entry.committed.delete(queueId);
      this.#changedEntry(entry);
    }
  }

  #remove(entry: GroupOffsets): void {
    const topics = this.#byGroup.get(entry.group)!;
    entry.removed = true;
    this.pendingResets.adoptEntry(entry.key, undefined);
    topics.delete(entry.topic);
    if (topics.size === 0) this.#byGroup.delete(entry.group);
    const others = this.inTopic(entry.topic).filter((one) => one !== entry);
    if (others.length === 0) this.#byTopic.delete(entry.topic);
    else this.#byTopic.set(entry.topic, others);
    this.#changedEntry(entry);
  }

  /** Returns the entries of a table in the form of the file. @throws on invalid content. */
  read(json: JsonObject): Array<[key: string, offsets: ReadonlyMap<number, number>]> {
    const loaded: Array<[key: string, offsets: ReadonlyMap<number, number>]> = [];
    const light = (this.#lightQueues ? readObject(json, 'lmqOffsetTable') : undefined) ?? {};
    for (const key of keysOf(light)) {
      const offset = readInteger(light, key);
      if (offset !== undefined) loaded.push([key, new Map([[0, offset]])]);
    }
    const table = readObject(json, 'offsetTable') ?? {};
    for (const key of keysOf(table)) loaded.push([key, readIntegerMap(table, key)]);
    return loaded;
  }

  protected override decode(json: JsonObject): void {
    const loaded = this.read(json);
    const version = readDataVersion(json);
    for (const [key, offsets] of loaded) {
      const entry = this.of(...namesOf(key));
      for (const [queueId, offset] of offsets) entry.committed.set(queueId, offset);
    }
    const pulled = this.#lightQueues ? keysOf(Object(json['pullOffsetTable'])) : [];
    for (const key of pulled.filter(isLightQueue)) this.of(...namesOf(key)).wasPulled = true;
    if (version !== undefined) this.dataVersion.assign(version);
  }

  #changedEntry(entry: GroupOffsets, isCommit = false): void {
    this.markChanged();
    for (const listener of this.#changeListeners) listener(entry, isCommit);
  }

  #changedTable(): void {
    this.markChanged();
    this.dataVersion.next(this.deps.clock.now());
  }

  /**
   * These generators yield undefined for entries that they skip, so that the caller can pause between any two entries.
   * `light` includes groups named like light queues.
   */
  *#groupTopics(light: boolean): Generator<[string, string[]] | undefined> {
    for (const group of this.#byGroup.keys()) {
      const isOut = isBroadcast(group) || (!light && this.#isLight(group));
      const topics = isOut ? [] : this.topicsOf(group);
      yield topics.length > 0 ? [group, topics] : undefined;
    }
  }

  #isLight(group: string): boolean {
    return this.#hasLightFile && isLightQueue(group);
  }

  *#lightOffsets(): Generator<[string, number] | undefined> {
    for (const offsets of this.entries()) {
      const offset = this.#isLight(offsets.group) ? durableOf(offsets).get(0) : undefined;
      yield offset === undefined ? undefined : [offsets.key, offset];
    }
  }

  *#tables(which: 'committed' | 'pulled'): Generator<[string, ReadonlyMap<number, number>] | undefined> {
    for (const offsets of this.entries()) {
      const table = which === 'committed' ? durableOf(offsets) : offsets[which];
      const isIn = table.size > 0 && !(which === 'committed' && this.#isLight(offsets.group));
      yield isIn ? [offsets.key, table] : undefined;
    }
  }
}

/** Splits a `topic@group` key. */
export function namesOf(key: string): [group: string, topic: string] {
  return [key.slice(groupAt(key) + 1), key.slice(0, groupAt(key))];
}

/** @throws unless the entry has whole numbers by queue id. */
function resetsIn(entry: JsonObject): Map<number, number> {
  return readIntegerMap({ entry }, 'entry');
}

function inOrder(table: ReadonlyMap<number, number>): Map<number, number> {
  return new Map([...table].sort((a, b) => a[0] - b[0]));
}

/** Returns the offsets that may be saved. */
function durableOf({ committed, unsaved }: GroupOffsets): ReadonlyMap<number, number> {
  if (unsaved === undefined || unsaved.size === 0) return committed;
  const durable = new Map(committed);
  for (const [queueId, offset] of unsaved) durable.set(queueId, Math.min(offset, committed.get(queueId) ?? offset));
  return durable;
}

/** Returns the keys of the form `topic@group`. Unlike Gantry, RocketMQ also skips a key with more than one "@". */
function keysOf(table: JsonObject): string[] {
  return Object.keys(table).filter((key) => key.indexOf('@') > 0);
}
