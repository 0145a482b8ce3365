// A table of one running count for each topic, which RocketMQ saves as compact JSON.

import { type PrettyDocument, toJson } from '../../common/index.ts';
import { ConfigManager } from './config-manager.ts';
import { DataVersion } from './data-version.ts';

export interface TopicCount {
  count: number;
  /** The time of the last change, in ms since 1970. */
  timeStamp: number;
}

export abstract class TopicCounts extends ConfigManager {
  readonly dataVersion: DataVersion = new DataVersion(this.deps.clock.now());
  protected readonly counts: Map<string, TopicCount> = new Map();

  count(topic: string): number {
    return this.counts.get(topic)?.count ?? 0;
  }

  add(topic: string, change: number): void {
    const now = this.deps.clock.now();
    const entry = this.counts.get(topic);
    if (entry === undefined) this.counts.set(topic, { count: change, timeStamp: now });
    else {
      entry.count += change;
      entry.timeStamp = now;
    }
    this.dataVersion.next(now);
    this.markChanged();
  }

  protected override format(document: PrettyDocument): Iterable<string> {
    return [toJson(document)];
  }
}
