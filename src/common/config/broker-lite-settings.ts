// Settings of the broker: lite topics, which are small topics below a parent topic.

export const LITE_TOPICS = {
  enableLiteEventMode: {
    type: 'bool',
    default: true,
    text: 'Wake a consumer of lite topics only for the topics that have new messages. With false it looks through all its topics.',
  },
  liteEventCheckInterval: {
    type: 'long',
    default: 10_000,
    unit: 'ms',
    text: 'Time between two checks for consumers that were told of new messages in lite topics and do not fetch them. Other consumers of the group then get these topics.',
  },
  liteEventFullDispatchDelayTime: {
    type: 'long',
    default: 10_000,
    unit: 'ms',
    text: 'How long the broker waits before it looks through all lite topics of a consumer again. It does so if it could not tell the consumer about all of them at once.',
  },
  liteEventFullDispatchDelayTimeForWildcardGroup: {
    type: 'long',
    default: 10_000,
    unit: 'ms',
    text: 'How long the broker waits before it looks through all lite topics of a group again. It applies to groups that subscribe to every lite topic of a parent topic.',
  },
  liteTtlCheckInterval: {
    type: 'long',
    default: 120_000,
    unit: 'ms',
    text: 'Time between two searches for lite topics that have expired. They are deleted.',
  },
  minLiteTTl: {
    type: 'long',
    default: 900_000,
    unit: 'ms',
    text: 'Shortest lifetime of a lite topic: none is deleted earlier than this after its last message, or after a start of the broker.',
  },
  liteSubscriptionCheckInterval: {
    type: 'long',
    default: 120_000,
    unit: 'ms',
    text: 'Time between two searches for subscriptions to lite topics whose client is gone.',
  },
  liteSubscriptionCheckTimeoutMills: {
    type: 'long',
    default: 180_000,
    unit: 'ms',
    text: 'How long a client of lite topics may be silent before its subscriptions are removed.',
  },
  maxLiteSubscriptionCount: {
    type: 'long',
    default: 100_000,
    unit: 'subscriptions',
    text: 'Largest number of subscriptions to lite topics on this broker. Further ones are refused.',
  },
  maxClientEventCount: {
    type: 'int',
    default: 100,
    unit: 'events',
    text: 'How many notices of new messages in lite topics may wait for one client.',
  },
  enableLitePopLog: {
    type: 'bool',
    default: false,
    text: 'Write a log line for each fetch from lite topics. Use it to look for faults only.',
  },
  liteLagLatencyCollectEnable: {
    type: 'bool',
    default: false,
    text: 'Measure how old the oldest unread message of each lite topic is.',
  },
  liteLagLatencyMetricsEnable: {
    type: 'bool',
    default: false,
    config: 'metrics',
    text: 'Whether metrics include the age of the oldest unread message of lite topics.',
  },
  liteLagCountMetricsEnable: {
    type: 'bool',
    default: false,
    config: 'metrics',
    text: 'Whether metrics include the number of unread messages of lite topics.',
  },
  liteLagLatencyTopK: {
    type: 'int',
    default: 50,
    unit: 'topics',
    text: 'How many lite topics a report names, those with the oldest unread messages first.',
  },
  enableLmqStats: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Count traffic for each light queue apart. With false all light queues are counted together, which saves memory.',
  },
} as const;
