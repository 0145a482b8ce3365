// Builds the body of a HEART_BEAT request for a gRPC client of the proxy, and decodes those of other clients. RocketMQ
// calls this HeartbeatData.

import { attempt, type JsonObject, parseJson } from '../../common/index.ts';
import { buildSubscription } from '../../protocol/filter/index.ts';
import { type HeartbeatData, readHeartbeat } from '../../protocol/heartbeat/index.ts';
import type { Membership } from './brokers.ts';

/**
 * Any number but 0 will do. With a fingerprint, the broker keeps the subscriptions that it knows if the heartbeat
 * leaves them out.
 */
const FINGERPRINT = 1;

export function heartbeatBody(clientId: string, { producers, consumer, properties = {} }: Membership): Uint8Array {
  const consumers = consumer === undefined ? [] : [consumer];
  return Buffer.from(
    JSON.stringify({
      clientID: clientId,
      gantryClientProperties: Object.keys(properties).length > 0 ? properties : undefined,
      gantryGrpc: true,
      heartbeatFingerprint: FINGERPRINT,
      withoutSub: consumer !== undefined && consumer.subscriptions === undefined,
      producerDataSet: producers.map((groupName) => ({ groupName })),
      consumerDataSet: consumers.map(({ group, isLite, isPush, subscriptions }) => ({
        groupName: group,
        consumeType: isPush ? 'CONSUME_PASSIVELY' : 'CONSUME_ACTIVELY',
        messageModel: isLite ? 'LITE_SELECTIVE' : 'CLUSTERING',
        consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
        unitMode: false,
        subscriptionDataSet: (subscriptions ?? []).map(({ topic, expression, isSql }) =>
          buildSubscription(topic, expression, isSql ? 'SQL92' : 'TAG'),
        ),
      })),
    }),
  );
}

/** Returns undefined if the heartbeat can't be read. The brokers refuse it then, and tell the client why. */
export function heartbeatIn(body: Uint8Array): HeartbeatData | undefined {
  return attempt(() => readHeartbeat(parseJson(body) as JsonObject));
}
