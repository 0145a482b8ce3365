// Builds what a client tells each broker: its id, its producer groups, and what its consumer groups subscribe to.
// RocketMQ calls this HeartbeatData.

import { BUILD } from '../../common/index.ts';
import type { SubscriptionData } from '../message/subscription.ts';

/** With CLUSTERING, the members of a group share the messages. With BROADCASTING, each member gets all of them. */
export type MessageModel = 'CLUSTERING' | 'BROADCASTING';
/** Where a group begins in a queue for which it has no saved offset. */
export type ConsumeFromWhere = 'CONSUME_FROM_LAST_OFFSET' | 'CONSUME_FROM_FIRST_OFFSET' | 'CONSUME_FROM_TIMESTAMP';

export interface ConsumerData {
  groupName: string;
  consumeType: 'CONSUME_ACTIVELY' | 'CONSUME_PASSIVELY';
  messageModel: MessageModel;
  consumeFromWhere: ConsumeFromWhere;
  unitMode: false;
  subscriptionDataSet: SubscriptionData[];
}

/**
 * Tells this client from Java's in the list of a group's members. Our frames name the language JAVA, because older
 * versions of RocketMQ know no NODE_JS. A Java broker ignores these properties.
 */
const OWN_PROPERTIES = { gantryLibrary: `Gantry ${BUILD.version}` };

/** Returns the body of a HEART_BEAT request. */
export function heartbeatBody(
  clientID: string,
  producerGroups: Iterable<string>,
  consumers: Iterable<ConsumerData>,
): Uint8Array {
  const consumerDataSet = [...consumers];
  return Buffer.from(
    JSON.stringify({
      clientID,
      consumerDataSet,
      gantryClientProperties: consumerDataSet.length > 0 ? OWN_PROPERTIES : undefined,
      heartbeatFingerprint: 0,
      producerDataSet: Array.from(producerGroups, (groupName) => ({ groupName })),
      withoutSub: false,
    }),
    'utf8',
  );
}
