// Acknowledges messages of lite topics, and changes when they become visible again. These are the requests ACK_MESSAGE
// (200051) and CHANGE_MESSAGE_INVISIBLETIME (200053) with a `liteTopic`. RocketMQ calls this ackLite and
// processChangeInvisibleTimeForLite.

import { isOrderHandle, parseReceiptHandle } from '../../../message/index.ts';
import { lightQueueOf } from '../../../protocol/index.ts';
import { type HeaderView, type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { Acknowledged } from '../../state/offset/order-info.ts';
import { bindTopicOf } from './lite-metadata.ts';

type Context = Pick<BrokerContext, 'clock' | 'groups' | 'lite' | 'offsets' | 'traffic'>;

export function isAboutLite(header: HeaderView): boolean {
  return (header.get('liteTopic') ?? '').trim() !== '';
}

/** Handles the acknowledgement of a message from a lite topic. */
export function ackLite(context: Context, request: Request): void {
  const { groups, lite, offsets, traffic } = context;
  const { header } = request;
  const group = header.required('consumerGroup');
  const topic = header.required('topic');
  const queue = lightQueueOf(topic, header.get('liteTopic')!);
  const queueId = header.int('queueId');
  const offset = header.long('offset');
  if (bindTopicOf(groups.find(group)) !== topic) {
    refuse(ResponseCode.INVALID_PARAMETER, 'group type or bind topic not match.');
  }
  if (offset > lite.endOf(queue)) refuse(ResponseCode.NO_MESSAGE, 'ack offset illegal.');
  const handle = parseReceiptHandle(header.required('extraInfo'));
  if (typeof handle === 'string') refuse(ResponseCode.SYSTEM_ERROR, handle);
  if (queueId !== 0 || !isOrderHandle(handle)) refuse(ResponseCode.INVALID_PARAMETER, 'ack queue illegal.');
  const committed = offsets.query(group, queue, 0);
  if (offset < committed) {
    request.respond(ResponseCode.SUCCESS);
    return;
  }
  const next = lite.order.ack(queue, group, offset, handle.popTime, committed);
  if (next === Acknowledged.ILLEGAL) refuse(ResponseCode.MESSAGE_ILLEGAL, 'ack offset illegal.');
  if (next >= 0) {
    if (!offsets.hasReset(group, queue, 0)) offsets.commit(request.channel.remoteAddress, group, queue, 0, next);
    // There may be millions of lite topics, so a flow is kept only while a message is out.
    if (!offsets.find(group, queue)?.flows?.get(0)?.isWaiting) forgetFlow(context, group, queue);
    if (!lite.order.isBlocked(undefined, queue, group, handle.invisibleTimeMs)) lite.events.dispatch(group, queue);
  }
  traffic.acknowledged(topic, group, 1);
  request.respond(ResponseCode.SUCCESS);
}

/**
 * Changes when a message of a lite topic becomes visible again. With `suspend`, the change applies to all outstanding
 * messages of the queue.
 */
export function changeLiteInvisible(context: Context, request: Request): void {
  const { clock, lite, offsets } = context;
  const { header } = request;
  const group = header.required('consumerGroup');
  const queue = lightQueueOf(header.required('topic'), header.get('liteTopic')!);
  const offset = header.long('offset');
  const invisibleTime = header.long('invisibleTime');
  const handle = parseReceiptHandle(header.required('extraInfo'));
  if (offset > lite.endOf(queue)) {
    request.respond(ResponseCode.NO_MESSAGE, null, { invisibleTime: 0, popTime: 0, reviveQid: 0 });
    return;
  }
  if (typeof handle === 'string') refuse(ResponseCode.SYSTEM_ERROR, handle);
  if (offset < offsets.query(group, queue, 0)) {
    request.respond(ResponseCode.SUCCESS, null, { invisibleTime: 0, popTime: 0, reviveQid: 0 });
    return;
  }
  const { popTime, reviveQueueId } = handle;
  const visibleAt = clock.now() + invisibleTime;
  if (header.bool('suspend', false)) {
    lite.order.suspend(queue, group, popTime, visibleAt);
    // A consumer that asks for a pause is not stuck.
    forgetFlow(context, group, queue);
  } else lite.order.changeVisible(queue, group, offset, popTime, visibleAt);
  request.respond(ResponseCode.SUCCESS, null, {
    invisibleTime: visibleAt - popTime,
    popTime,
    reviveQid: reviveQueueId,
  });
}

function forgetFlow({ offsets }: Context, group: string, queue: string): void {
  const entry = offsets.find(group, queue);
  if (entry !== undefined) entry.flows = undefined;
}
