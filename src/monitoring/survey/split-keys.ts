// A broker keeps the order of a key only among its own queues. This finds keys that producers send to two brokers in
// turn. A key that has gone from one broker to another for good is not reported.

import type { Finding } from '../../broker/index.ts';
import { listText } from '../../common/index.ts';
import { byKey } from './cluster-lag.ts';
import type { Survey } from './survey.ts';

export function* splitKeys({ lag: brokers }: Survey): Iterable<Finding> {
  const samples = brokers.flatMap(({ brokerName, groups }) =>
    groups.flatMap(({ group, topics }) =>
      topics.flatMap(({ sampledKeys = [], topic }) =>
        sampledKeys.map((sampled) => ({ ...sampled, brokerName, group, topic })),
      ),
    ),
  );
  for (const ofTopic of byKey(samples, ({ group, topic }) => `${topic}@${group}`)) {
    const split = byKey(ofTopic, ({ key }) => key).find(
      ([a, b]) => b && a!.firstMs < b.lastMs && b.firstMs < a!.lastMs,
    );
    if (split === undefined) continue;
    const { group, key, topic } = split[0]!;
    yield {
      id: 'order-not-in-force',
      severity: 'warning',
      figures: { group, topic, key },
      text:
        `Group ${group} is ordered by key, but the key ${JSON.stringify(key)} of ` +
        `${topic} is sent to several brokers, ` +
        `${listText(split.map(({ brokerName }) => brokerName))}, so its messages can ` +
        'overtake each other.',
      advice:
        'Make all producers use the same hash function to select queues, or keep the topic on one broker. ' +
        "With shardingHash: 'proxy', Gantry's Producer uses the same hash function as gRPC clients.",
    };
  }
}
