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
import { copyOf, type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { namesOtherMessage } from '../../base/message-identity.ts';
import { answerLater, refuse } from '../../base/requests/handler-registry.ts';
import { expectTimelySyncs } from '../../base/requests/timely-syncs.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { makeRetryTopic } from '../../consume/popped/retry-topics.ts';
import { isListedLater } from '../../produce/transaction/half-listing.ts';
import { isWriteable } from '../../state/topic/topic-config.ts';
import { originOf, replayTarget, type TargetContext } from './replay-target.ts';

export type ReplayContext = TargetContext &
  Pick<BrokerContext, 'clock' | 'config' | 'isGiven' | 'rights' | 'store' | 'storeHost'>;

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
    const { store, storeHost } = context;
    const topic = await preparePopReplay(context, group, originOf(message, group));
    const result = await new Promise<ReplayedMessage | string>((resolve) => {
      putInternal(
        store,
        popCopyOf(message, group, topic),
        storeHost,
        (status, { queueOffset, wroteOffset }, reason) => {
          if (status !== PutMessageStatus.PUT_OK) return resolve(`${putStatusName(status)}: ${reason}`);
          resolve({ topic, queueOffset, offsetMsgId: createOffsetMessageId(storeHost, wroteOffset) });
        },
      );
    });
    if (typeof result === 'string') refuse(ResponseCode.SYSTEM_ERROR, result);
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(result)));
  });
}

/** Creates the retry topic of a group's pops of the topic `origin`, and returns its name. */
export async function preparePopReplay(context: ReplayContext, group: string, origin: string): Promise<string> {
  const { config } = context;
  if (!isWriteable(config.brokerPermission)) refuse(ResponseCode.SYSTEM_ERROR, 'brokerPermission forbids writing');
  expectTimelySyncs(context.store);
  const topic = popRetryTopic(origin, group, config.enableRetryTopicV2);
  await makeRetryTopic(context, topic, group);
  return topic;
}

/** Returns the copy of a dead letter for the retry topic of pops. The copy begins again with its first attempt. */
export function popCopyOf(letter: StoredMessage, group: string, topic: string): InternalMessage {
  const sysFlag = letter.sysFlag & (SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK);
  const copy = { ...copyOf(letter), topic, queueId: 0, reconsumeTimes: 0, preparedTransactionOffset: 0, sysFlag };
  for (const name of DELIVERY_PROPERTIES) copy.properties.delete(name);
  // Two groups may share a retry topic, and each reads only the records that carry its own name.
  copy.properties.set(PropertyName.ORIGIN_GROUP, group);
  return copy;
}
