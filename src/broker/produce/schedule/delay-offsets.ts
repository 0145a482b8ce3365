// The delivery progress of each delay level (config/delayOffset.json). The file contains only offsets whose deliveries
// are synced (I5). So a power failure repeats deliveries of the last seconds and loses none.

import { type JsonObject, type PrettyDocument, sameEntries } from '../../../common/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { type Adoption, type ConfigDependencies, ConfigManager } from '../../base/config-manager.ts';
import { DataVersion } from '../../base/data-version.ts';
import { readDataVersion, readIntegerMap } from '../../base/json-fields.ts';

export class DelayOffsets extends ConfigManager {
  readonly dataVersion: DataVersion;
  readonly #config: BrokerConfig;
  readonly #store: MessageStore;
  /** The next offset, by level. */
  readonly #offsets = new Map<number, number>();
  /** The offsets that may be saved, because their deliveries are synced. */
  #safe = new Map<number, number>();
  /** These offsets may be saved once the log is flushed up to `end`. */
  #pending: { offsets: Map<number, number>; end: number } | undefined;
  #updates = 0;
  /** When adopted offsets were last saved, on the monotonic clock. */
  #adoptedSaveMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ConfigDependencies, { config, store }: { config: BrokerConfig; store: MessageStore }) {
    super(deps, 'delayOffset.json');
    this.#config = config;
    this.#store = store;
    this.dataVersion = new DataVersion(deps.clock.now());
  }

  of(level: number): number {
    return this.#offsets.get(level) ?? 0;
  }

  /** Returns the offset up to which a level's deliveries are synced. */
  safeOf(level: number): number {
    return this.#safe.get(level) ?? 0;
  }

  /** Returns the next offsets of all levels that have delivered something. */
  entries(): Iterable<[number, number]> {
    return this.#offsets;
  }

  protected override document(): PrettyDocument {
    const ordered = new Map([...this.#safe].sort((a, b) => a[0] - b[0]));
    return { dataVersion: this.dataVersion.fields(), offsetTable: ordered };
  }

  protected override decode(json: JsonObject): void {
    const offsets = readIntegerMap(json, 'offsetTable');
    const version = readDataVersion(json);
    for (const [level, offset] of offsets) this.#offsets.set(level, offset);
    this.#safe = new Map(this.#offsets);
    if (version !== undefined) this.dataVersion.assign(version);
  }

  /**
   * Takes over the offsets of another broker of the group, whose deliveries are durable.
   * @throws on invalid content.
   */
  adopt(json: JsonObject, what: Adoption): void {
    const offsets = readIntegerMap(json, 'offsetTable');
    const version = readDataVersion(json);
    for (const level of new Set([...offsets.keys(), ...this.#offsets.keys()])) {
      const offset = Math.min(offsets.get(level) ?? 0, this.#store.maxOffsetInQueue(SCHEDULE_TOPIC, level - 1));
      if (what === 'all' || offset > this.of(level)) this.set(level, offset);
    }
    if (version !== undefined) this.dataVersion.assign(version);
    this.#safe = new Map(this.#offsets);
    this.#pending = undefined;
    // A slave gets new offsets several times a second, so it saves them only once in each flushDelayOffsetInterval.
    const now = this.deps.clock.monotonic();
    if (!this.changed || now - this.#adoptedSaveMs < this.#config.flushDelayOffsetInterval) return;
    this.#adoptedSaveMs = now;
    this.persistInSlices();
  }

  /**
   * Moves each offset into the range of its queue. An offset can be out of range after a store was copied or its log
   * was truncated, and the level would then never deliver.
   */
  correct(): void {
    const store = this.#store;
    for (const [level, offset] of this.#offsets) {
      const min = store.minOffsetInQueue(SCHEDULE_TOPIC, level - 1);
      const max = store.maxOffsetInQueue(SCHEDULE_TOPIC, level - 1);
      const corrected = Math.min(Math.max(offset, min), Math.max(min, max));
      if (corrected === offset) continue;
      this.deps.logger.warn(
        `delay level ${level}: position ${offset} is outside its queue, ${min} to ${max}; it continues at ${corrected}`,
      );
      this.set(level, corrected);
      this.#safe.set(level, corrected);
      this.#pending = undefined;
    }
  }

  /** Sets the next offset of a level; everything before it must be in the log. */
  set(level: number, offset: number): void {
    if (this.#offsets.get(level) === offset) return;
    this.#offsets.set(level, offset);
    this.markChanged();
    if (++this.#updates >= this.#config.delayOffsetUpdateVersionStep) {
      this.#updates = 0;
      this.dataVersion.next(this.deps.clock.now());
    }
  }

  /**
   * Saves the offsets whose deliveries are synced. An idle log with ASYNC_FLUSH is synced only every ten seconds, and a
   * crash would repeat the deliveries of several intervals. So the sync is asked for, and the save follows it.
   */
  save(): void {
    const { watermarks } = this.#store;
    this.#settlePending();
    if (this.#pending === undefined) {
      if (watermarks.flushed >= watermarks.wrote) this.#setSafe(new Map(this.#offsets));
      else this.#pending = { offsets: new Map(this.#offsets), end: watermarks.wrote };
    }
    this.persistInSlices();
    if (sameEntries(this.#safe, this.#offsets)) return;
    const synced = (): void => {
      this.#settlePending();
      this.persistInSlices();
    };
    // The store reports a sync that fails.
    this.#store.flushLog().then(synced, () => {});
  }

  /** Saves for the last time, after the store has closed. */
  async close(): Promise<void> {
    const { flushed, wrote } = this.#store.watermarks;
    // If the last sync has failed, only the earlier offsets may be saved.
    this.#settlePending();
    if (flushed >= wrote) this.#safe = new Map(this.#offsets);
    this.#pending = undefined;
    this.markChanged();
    await this.persistLast();
  }

  #settlePending(): void {
    if (this.#pending === undefined || this.#store.watermarks.flushed < this.#pending.end) return;
    this.#setSafe(this.#pending.offsets);
    this.#pending = undefined;
  }

  #setSafe(offsets: Map<number, number>): void {
    if (!sameEntries(this.#safe, offsets)) this.markChanged();
    this.#safe = offsets;
  }
}
