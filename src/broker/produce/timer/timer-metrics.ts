// How many timed messages wait for each topic (config/timermetrics, in Java's JSON format). These are statistics;
// delivery doesn't depend on them. RocketMQ calls this TimerMetrics.

import { type JsonObject, javaStringHash, type PrettyDocument } from '../../../common/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { readDataVersion } from '../../base/json-fields.ts';
import { type TopicCount, TopicCounts } from '../../base/topic-counts.ts';

/** RocketMQ writes the topics in the order of a Java hash map with this many buckets. */
const JAVA_TABLE = 2048;

export class TimerMetrics extends TopicCounts {
  constructor(deps: ConfigDependencies) {
    super(deps, 'timermetrics');
  }

  get topics(): Iterable<string> {
    return this.counts.keys();
  }

  /** Sets the result of a recount. */
  set(topic: string, count: number): void {
    if (this.count(topic) === count) return;
    this.counts.set(topic, { count, timeStamp: this.deps.clock.now() });
    this.markChanged();
  }

  remove(topic: string): void {
    if (this.counts.delete(topic)) this.markChanged();
  }

  protected override document(): PrettyDocument {
    const slot = (topic: string): number => {
      const hash = javaStringHash(topic);
      return (hash ^ (hash >>> 16)) & (JAVA_TABLE - 1);
    };
    const sorted = [...this.counts].sort((a, b) => slot(a[0]) - slot(b[0]));
    const timingCount = new Map(sorted.map(([topic, metric]) => [topic, { ...metric }]));
    return { dataVersion: this.dataVersion.fields(), timingCount };
  }

  protected override decode(json: JsonObject, alone = false): void {
    const counts = json['timingCount'];
    const version = readDataVersion(json);
    if (alone) this.counts.clear();
    if (counts !== null && typeof counts === 'object' && !Array.isArray(counts)) {
      for (const [topic, value] of Object.entries(counts)) {
        const metric = value as Partial<TopicCount> | null;
        if (typeof metric?.count !== 'number' || typeof metric.timeStamp !== 'number') continue;
        this.counts.set(topic, { count: metric.count, timeStamp: metric.timeStamp });
      }
    }
    if (version !== undefined) this.dataVersion.assign(version);
  }
}
