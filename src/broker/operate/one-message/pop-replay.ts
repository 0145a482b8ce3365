// Stores a dead letter again for a group that pops, in the retry topic of its pops. No client can send there: that topic
// may not exist yet, its V2 name is illegal for a send, and its V1 name would be taken for that of another group.

import {
  createOffsetMessageId,
  DELIVERY_PROPERTIES,
  PropertyName,
  popRetryTopic,
  type StoredMessage,
  SysFlag,
} from '../../../message/index.ts';
import { dlqTopic, type ReplayedMessage } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus, putStatusName } from '../../../store/index.ts';
import { copyOf, putInternal } from '../../base/internal-put.ts';
import { namesOtherMessage } from '../../base/message-identity.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { makeRetryTopic } from '../../consume/popped/retry-topics.ts';
import { isListedLater } from '../../produce/transaction/half-listing.ts';
import { isWriteable } from '../../state/topic/topic-config.ts';
import { originOf, replayTarget, type TargetContext } from './replay-target.ts';

export type ReplayContext = TargetContext & Pick<BrokerContext, 'config' | 'rights' | 'store' | 'storeHost'>;

/** Answers GANTRY_REPLAY_DEAD_LETTER. */
export function replayDeadLetter(context: ReplayContext, request: Request): void {
  const group = request.header.required('group');
  const offset = request.header.long('offset');
  const id = request.header.get('msgId');
  context.rights.expect(context.rights.callerOf(request), request.code, dlqTopic(group), ['Sub', 'Get']);
  answerLater(request, async (responder) => {
    const message = await messageAt(context.store, offset);
    // Bytes within a body can look like a record, but are in no queue.
    if (message?.topic !== dlqTopic(group) || !(await isListedLater(context.store, message))) {
      refuse(ResponseCode.SYSTEM_ERROR, `no dead letter of ${group} is at offset ${offset}`);
    }
    if (namesOtherMessage(message, id)) refuse(ResponseCode.SYSTEM_ERROR, `another message has the offset ${offset}`);
    if (!replayTarget(context, group, originOf(message, group)).isPopped) {
      refuse(ResponseCode.SYSTEM_ERROR, `group ${group} does not pop the topic of this dead letter`);
    }
    const result = await replayToPops(context, group, message);
    if (typeof result === 'string') refuse(ResponseCode.SYSTEM_ERROR, result);
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(result)));
  });
}

/** Returns where the copy is, or why it is not stored safely. */
export async function replayToPops(
  context: ReplayContext,
  group: string,
  message: StoredMessage,
): Promise<ReplayedMessage | string> {
  const { config, store, storeHost } = context;
  if (!isWriteable(config.brokerPermission)) return 'brokerPermission forbids writing';
  const topic = popRetryTopic(originOf(message, group), group, config.enableRetryTopicV2);
  await makeRetryTopic(context, topic, group);
  const sysFlag = message.sysFlag & (SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK);
  const copy = { ...copyOf(message), topic, queueId: 0, reconsumeTimes: 0, preparedTransactionOffset: 0, sysFlag };
  for (const name of DELIVERY_PROPERTIES) copy.properties.delete(name);
  // Two groups may share a retry topic, and each reads only the records that carry its own name.
  copy.properties.set(PropertyName.ORIGIN_GROUP, group);
  return await new Promise((resolve) => {
    putInternal(store, copy, storeHost, (status, { queueOffset, wroteOffset }, reason) => {
      if (status !== PutMessageStatus.PUT_OK) return resolve(`${putStatusName(status)}: ${reason}`);
      resolve({ topic, queueOffset, offsetMsgId: createOffsetMessageId(storeHost, wroteOffset) });
    });
  });
}
