// Handles RESUME_CHECK_HALF_MESSAGE (323): an operator asks for new checks of a half message, or of a parked one.
// RocketMQ calls this AdminBrokerProcessor#resumeCheckHalfMessage.

import { attempt } from '../../../common/index.ts';
import { decodeOffsetMessageId, PropertyName } from '../../../message/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus, putStatusName } from '../../../store/index.ts';
import { namesOtherMessage } from '../../base/message-identity.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';

type Context = Pick<BrokerContext, 'rights' | 'store' | 'transactions' | 'recordEvent'>;

const RESUME_FAILED = 'Put message back to RMQ_SYS_TRANS_HALF_TOPIC failed.';
const RESUME_THROWN = 'Exception was thrown when putting message back to RMQ_SYS_TRANS_HALF_TOPIC.';

export function registerResumeCheck(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.RESUME_CHECK_HALF_MESSAGE, (request) => resumeCheck(context, request));
}

function resumeCheck(context: Context, request: Request): void {
  const id = request.header.required('msgId');
  const { offset } = attempt(() => decodeOffsetMessageId(id)) ?? refuse(ResponseCode.SYSTEM_ERROR, RESUME_THROWN);
  const messageId = request.header.get('gantryMsgId');
  const by = senderOf(request);
  const caller = context.rights.callerOf(request);
  answerLater(request, async (responder) => {
    if (caller !== undefined) {
      await context.rights.expectAt(caller, RequestCode.RESUME_CHECK_HALF_MESSAGE, offset, 'Update');
    }
    const half = await messageAt(context.store, offset);
    if (half === undefined) refuse(ResponseCode.SYSTEM_ERROR, RESUME_THROWN);
    if (namesOtherMessage(half, messageId)) {
      refuse(ResponseCode.SYSTEM_ERROR, `${RESUME_FAILED} (another message has this offset)`);
    }
    const resumed = context.transactions.resume(half, (status, reason) => {
      if (status !== PutMessageStatus.PUT_OK) {
        return responder.respond(ResponseCode.SYSTEM_ERROR, `${RESUME_FAILED} (${putStatusName(status)} ${reason})`);
      }
      const topic = half.properties.get(PropertyName.REAL_TOPIC);
      const text = 'A transaction is being checked again.';
      context.recordEvent({ kind: 'resumed', topic, msgIds: [half.messageId], by, text });
      responder.respond(ResponseCode.SUCCESS);
    });
    if (!resumed) {
      responder.respond(ResponseCode.SYSTEM_ERROR, `${RESUME_FAILED} (it is no half message, or it has ended)`);
    }
  });
}
