// Acknowledges messages of lite topics, and changes their invisible time. These are the requests ACK_MESSAGE (200051)
// and CHANGE_MESSAGE_INVISIBLETIME (200053) with a `liteTopic`. RocketMQ calls this ackLite and
// processChangeInvisibleTimeForLite.

import { isOrderHandle, parseReceiptHandle } from '../../../message/index.ts';
import { lightQueueOf } from '../../../protocol/index.ts';
import { type HeaderView, type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bindTopicOf } from './lite-metadata.ts';

type Context = Pick<BrokerContext, 'groups' | 'lite' | 'offsets' | 'pop' | 'traffic'>;

export function isAboutLite(header: HeaderView): boolean {
  return (header.get('liteTopic') ?? '').trim() !== '';
}

/** Handles the acknowledgement of a message from a lite topic. */
export function ackLite(context: Context, request: Request): void {
  const { groups, lite, offsets, pop, traffic } = context;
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
  const receipt = { group, topic: queue, queueId, handle };
  const isOfEarlierRun = offset === committed && handle.popTime < lite.order.sinceMs;
  const isKnown =
    lite.order.lastPop(receipt) || (isOfEarlierRun && offset < pop.pending.receipts.inheritedEnd(receipt));
  if (!isKnown || lite.order.acknowledge(receipt, [offset]) !== undefined) {
    refuse(ResponseCode.MESSAGE_ILLEGAL, 'ack offset illegal.');
  }
  // There may be millions of lite topics, so the delivery statistics (`flows`) of a lite topic are kept only while one
  // of its messages is unacknowledged.
  if (!offsets.find(group, queue)?.flows?.get(0)?.isWaiting) forgetFlow(context, group, queue);
  traffic.acknowledged(topic, group, 1);
  request.respond(ResponseCode.SUCCESS);
}

/**
 * Changes the invisible time of a popped message of a lite topic. If the request has the flag `suspend`, the change
 * applies to all unacknowledged messages of that lite topic.
 */
export function changeLiteInvisible(context: Context, request: Request): void {
  const { lite, offsets } = context;
  const { header } = request;
  const group = header.required('consumerGroup');
  const queue = lightQueueOf(header.required('topic'), header.get('liteTopic')!);
  const offset = header.long('offset');
  const invisibleTimeMs = header.long('invisibleTime');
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
  const isSuspended = header.bool('suspend', false);
  const reason = { kind: isSuspended ? 'unseen' : 'renewal' } as const;
  const change = { group, topic: queue, queueId: 0, handle, offset, reason, invisibleTimeMs, isLease: false };
  const { popTime, invisibleTimeMs: invisibleTime } = lite.order.change(change);
  if (isSuspended) {
    for (const other of lite.order.list(change)) lite.order.change({ ...change, offset: other.offset });
    // The consumer has asked for a pause, so diagnosis must not report this lite topic as stuck.
    forgetFlow(context, group, queue);
  }
  request.respond(ResponseCode.SUCCESS, null, { invisibleTime, popTime, reviveQid: handle.reviveQueueId });
}

function forgetFlow({ offsets }: Context, group: string, queue: string): void {
  const entry = offsets.find(group, queue);
  if (entry !== undefined) entry.flows = undefined;
}
