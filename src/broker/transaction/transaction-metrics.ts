// How many half messages of each topic are open (config/transactionMetrics), for monitoring. The numbers are running
// counts, and are not checked against the log at a start, so a crash may leave them slightly wrong. If the file is
// unreadable, they restart at 0. RocketMQ calls this TransactionMetrics and TransactionMetricsFlushService.

import { errorText, type JsonObject, type PrettyDocument, type Timer, toJson } from '../../common/index.ts';
import type { BrokerConfig } from '../broker-config.ts';
import { type ConfigDependencies, ConfigManager, type ConfigSource } from '../config-manager.ts';
import { DataVersion } from '../data-version.ts';
import { readDataVersion, readInteger, readObject } from '../json-fields.ts';

interface Count {
  count: number;
  /** The time of the last change, in ms since 1970. */
  timeStamp: number;
}

export class TransactionMetrics extends ConfigManager {
  readonly dataVersion: DataVersion;
  readonly #config: BrokerConfig;
  readonly #counts = new Map<string, Count>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: ConfigDependencies, config: BrokerConfig) {
    super(deps, 'transactionMetrics');
    this.#config = config;
    this.dataVersion = new DataVersion(deps.clock.now());
  }

  override load(): ConfigSource {
    try {
      return super.load();
    } catch (error) {
      this.deps.logger.warn(`the counts of open transactions begin from scratch: ${errorText(error)}`);
      return 'defaults';
    }
  }

  /** Returns the number of open half messages of a topic. */
  count(topic: string): number {
    return this.#counts.get(topic)?.count ?? 0;
  }

  topics(): IterableIterator<string> {
    return this.#counts.keys();
  }

  add(topic: string, change: number): void {
    const now = this.deps.clock.now();
    const entry = this.#counts.get(topic);
    if (entry === undefined) this.#counts.set(topic, { count: change, timeStamp: now });
    else {
      entry.count += change;
      entry.timeStamp = now;
    }
    this.dataVersion.next(now);
    this.markChanged();
    this.#saveLater();
  }

  start(): void {
    this.#stopped = false;
  }

  /** Stops the timer; only `persistLast` saves from now on. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Starts a timer for the save, unless one is running. */
  #saveLater(): void {
    if (this.#stopped) return;
    this.#timer ??= this.deps.clock.after(this.#config.transactionMetricFlushInterval, () => {
      this.#timer = undefined;
      this.persistInSlices(() => {
        if (this.changed) this.#saveLater();
      });
    });
  }

  protected override document(): PrettyDocument {
    const transactionCount = new Map([...this.#counts].map(([topic, count]) => [topic, { ...count }]));
    return { dataVersion: this.dataVersion.fields(), transactionCount };
  }

  protected override format(document: PrettyDocument): Iterable<string> {
    return [toJson(document)];
  }

  protected override decode(json: JsonObject): void {
    const table = readObject(json, 'transactionCount') ?? {};
    const version = readDataVersion(json);
    for (const topic of Object.keys(table)) {
      const entry = readObject(table, topic);
      if (entry === undefined) continue;
      this.#counts.set(topic, {
        count: readInteger(entry, 'count') ?? 0,
        timeStamp: readInteger(entry, 'timeStamp') ?? 0,
      });
    }
    if (version !== undefined) this.dataVersion.assign(version);
  }
}
