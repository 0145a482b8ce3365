// PEEK_MESSAGE (200052) shows what a group would pop next, without popping it. Only proxies send it, and rarely.
// RocketMQ calls this PeekMessageProcessor.

import { MATCH_ALL } from '../../../filter/index.ts';
import { type ExtFields, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { GetMessageStatus } from '../../../store/index.ts';
import { answerLater, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { recordsOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { ownRetries } from '../../state/subscription/shared-retry-topics.ts';
import type { PopWants } from './pop.ts';
import { PopChecks } from './pop-checks.ts';
import { retryTopicsToRead } from './retry-topics.ts';

type Context = Pick<
  BrokerContext,
  'config' | 'groups' | 'logger' | 'peerClock' | 'pop' | 'random' | 'rights' | 'store' | 'topics' | 'findings'
>;

/** This limit holds for all queues together. The last message may exceed it. */
const MAX_BYTES = 4 * 1024 * 1024;
/** As in RocketMQ, one in this many peeks reads the retry topic first. */
const RETRY_FIRST = 5;
const HUNDRED = 100;
/** As in RocketMQ, the primitive fields of PopMessageResponseHeader are always present. */
const NO_FIELDS: ExtFields = { popTime: 0, invisibleTime: 0, reviveQid: 0, restNum: 0 };

type Peek = Pick<PopWants, 'group' | 'topic' | 'queueId' | 'maxMessages'>;

export function registerPeekMessage(registry: HandlerRegistry, context: Context): void {
  const checks = new PopChecks(context);
  registry.register(RequestCode.PEEK_MESSAGE, (request) => {
    const { header } = request;
    const peek: Peek = {
      group: header.required('consumerGroup'),
      topic: header.required('topic'),
      queueId: header.intOr('queueId', 0),
      maxMessages: header.intOr('maxMsgNums', 0),
    };
    const refusal = checks.refusalOfLook({ ...peek, channel: request.channel }, false);
    if (refusal !== undefined) {
      request.respond(refusal.code, refusal.remark, NO_FIELDS);
      return;
    }
    const caller = context.rights.callerOf(request);
    answerLater(request, async (responder) => {
      const { body, rest } = await look(context, peek);
      context.rights.expect(caller, RequestCode.PEEK_MESSAGE, peek.topic, ['Sub'], peek.group);
      const fields = { ...NO_FIELDS, restNum: rest };
      if (body.length > 0) responder.respond(ResponseCode.SUCCESS, 'FOUND', fields, body);
      else responder.respond(ResponseCode.PULL_NOT_FOUND, 'NO_MESSAGE_IN_QUEUE', fields);
    });
  });
}

/** Returns the queues in the order in which they are read. */
function queuesOf(context: Context, peek: Peek): Array<{ topic: string; queueId: number }> {
  const { config, random, topics } = context;
  const chance = random.int(HUNDRED);
  const all = (topic: string): Array<{ topic: string; queueId: number }> => {
    const queues = topics.select(topic)?.readQueueNums ?? 0;
    return Array.from({ length: queues }, (_, i) => ({ topic, queueId: (chance + i) % queues }));
  };
  const own = peek.queueId < 0 ? all(peek.topic) : [{ topic: peek.topic, queueId: peek.queueId }];
  const retries = retryTopicsToRead(config, peek.topic, peek.group).flatMap(all);
  return chance % RETRY_FIRST === 0 ? [...retries, ...own] : [...own, ...retries];
}

async function look(context: Context, peek: Peek): Promise<{ body: Uint8Array; rest: number }> {
  const { pop, store } = context;
  const bodies: Uint8Array[] = [];
  let count = 0;
  let rest = 0;
  let room = MAX_BYTES;
  for (const { topic, queueId } of queuesOf(context, peek)) {
    const next = pop.nextOffset(topic, peek.group, queueId);
    let offset = next < 0 ? store.minOffsetInQueue(topic, queueId) : next;
    rest += store.maxOffsetInQueue(topic, queueId) - offset;
    const wanted = peek.maxMessages - count;
    if (wanted <= 0 || room <= 0) continue;
    const filter = ownRetries(context, topic, peek.group, MATCH_ALL);
    let result = await selectLater(store, topic, queueId, offset, wanted, room, filter);
    const { nextBeginOffset, status } = result;
    if (status === GetMessageStatus.OFFSET_TOO_SMALL || status === GetMessageStatus.OFFSET_OVERFLOW_BADLY) {
      offset = nextBeginOffset;
      result = await selectLater(store, topic, queueId, offset, wanted, room, filter);
    }
    if (result.count === 0) continue;
    bodies.push(await recordsOf(store, result));
    room -= result.totalBytes;
    count += result.count;
  }
  return { body: Buffer.concat(bodies), rest };
}
