// Marks of a topic that brokers, name servers and tools share.

/** The bits of `topicSysFlag`. */
export const TopicSysFlag = { UNIT: 1, UNIT_SUB: 2 } as const;

/**
 * This namespace of a name server holds the queue layouts of ordered topics. A key is a topic, and its value looks like
 * `broker-a:4;broker-b:4`.
 */
export const ORDER_TOPIC_CONFIG = 'ORDER_TOPIC_CONFIG';
