// The older parts of a static topic's queue may be stored on other brokers (see topic-queue-mapping.ts). This file
// forwards a pull of such a part to the broker that has the part. Offsets are translated in both directions. The other
// broker never lets such a pull wait. RocketMQ calls this PullMessageProcessor#rewriteRequestForStaticTopic.

import { callerFields } from '../../../auth/index.ts';
import { pause } from '../../../common/index.ts';
import { NO_MESSAGES, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerLater } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { unexpected } from './broker-peers.ts';
import type { MappedPull } from './mapped-pull.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'peers' | 'rights'>;

/** The bits of a pull's sysFlag. RocketMQ calls them PullSysFlag. */
const COMMIT_OFFSET = 1;
const SUSPEND = 2;

export function forwardPull(context: Context, request: Request, mapped: MappedPull): void {
  const { header } = request;
  const { item } = mapped;
  const fields = {
    ...header.toObject(),
    ...callerFields(context.rights.callerOf(request)),
    queueId: item.queueId,
    queueOffset: mapped.queueOffset,
    maxMsgNums: mapped.limit(header.int('maxMsgNums')),
    sysFlag: header.int('sysFlag') & ~(SUSPEND | COMMIT_OFFSET),
    lo: false,
    bname: item.bname,
  };
  const waits = (header.int('sysFlag') & SUSPEND) !== 0;
  answerLater(request, async (responder) => {
    const { forwardTimeout } = context.config;
    const response = await context.peers.invoke(item.bname, RequestCode.PULL_MESSAGE, fields, null, forwardTimeout);
    if (response.code !== ResponseCode.SUCCESS && !NO_MESSAGES.includes(response.code)) throw unexpected(response);
    const { ext } = response;
    const { code, ...place } = mapped.placeOf(response.code, {
      nextBeginOffset: Number(ext['nextBeginOffset']),
      minOffset: Number(ext['minOffset']),
      maxOffset: Number(ext['maxOffset']),
    });
    // The client has read all of this part, and the offset at which the next part starts is not set yet.
    // Without this pause, a waiting client would ask again
    // immediately.
    if (code === ResponseCode.PULL_NOT_FOUND && waits) await pause(context.clock, context.config.shortPollingTimeMills);
    const answer = { ...ext, ...place, offsetDelta: mapped.offsetDelta };
    responder.respond(code, response.remark ?? null, answer, response.body.length === 0 ? null : response.body);
  });
}
