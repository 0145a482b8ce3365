// How many half messages of each topic are open (config/transactionMetrics), for monitoring. The numbers are running
// counts, and are not checked against the log at a start, so a crash may leave them slightly wrong. If the file is
// unreadable, they restart at 0. RocketMQ calls this TransactionMetrics and TransactionMetricsFlushService.

import { errorText, type JsonObject, type PrettyDocument, type Timer } from '../../../common/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConfigDependencies, ConfigSource } from '../../base/config-manager.ts';
import { readDataVersion, readInteger, readTable } from '../../base/json-fields.ts';
import { TopicCounts } from '../../base/topic-counts.ts';

export class TransactionMetrics extends TopicCounts {
  readonly #config: BrokerConfig;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: ConfigDependencies, config: BrokerConfig) {
    super(deps, 'transactionMetrics');
    this.#config = config;
  }

  override load(): ConfigSource {
    try {
      return super.load();
    } catch (error) {
      this.deps.logger.warn(`the counts of open transactions begin from scratch: ${errorText(error)}`);
      return 'defaults';
    }
  }

  topics(): IterableIterator<string> {
    return this.counts.keys();
  }

  override add(topic: string, change: number): void {
    super.add(topic, change);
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
    const transactionCount = new Map([...this.counts].map(([topic, count]) => [topic, { ...count }]));
    return { dataVersion: this.dataVersion.fields(), transactionCount };
  }

  protected override decode(json: JsonObject): void {
    const version = readDataVersion(json);
    for (const [topic, entry] of readTable(json, 'transactionCount', (found) => found)) {
      this.counts.set(topic, {
        count: readInteger(entry, 'count') ?? 0,
        timeStamp: readInteger(entry, 'timeStamp') ?? 0,
      });
    }
    if (version !== undefined) this.dataVersion.assign(version);
  }
}
