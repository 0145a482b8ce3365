// PEEK_MESSAGE (200052) shows what a group would pop next, without popping it. Only proxies send it, and rarely.
// RocketMQ calls this PeekMessageProcessor.

import { sumBy } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { type ExtFields, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { GetMessageStatus } from '../../../store/index.ts';
import { reportFailure } from '../../base/longpolling/failed-request.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { recordsOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ReadWay } from '../delivery/read-permissions.ts';
import { ReadRequest } from '../delivery/read-request.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import { retryTopicsToRead } from '../popped/retry-topics.ts';
import { POP } from './pop.ts';

type Context = Pick<
  BrokerContext,
  'config' | 'delivery' | 'failStop' | 'findings' | 'groups' | 'logger' | 'purges' | 'random' | 'store' | 'topics'
>;

/** The size limit of a peek's answer, for all queues together. The last message may exceed the limit. */
const MAX_BYTES = 4 * 1024 * 1024;
/** As in RocketMQ, one in this many peeks reads the retry topic first. */
const RETRY_FIRST = 5;
const HUNDRED = 100;

const PEEK: ReadWay = {
  code: RequestCode.PEEK_MESSAGE,
  kind: 'look',
  isLite: false,
  unknownGroup: 'assume',
  noFields: POP.noFields,
};

export function registerPeekMessage(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.PEEK_MESSAGE, (request) => {
    const peek = new Peek(context, request);
    if (!context.delivery.permits(request, PEEK, peek)) return;
    context.delivery.accept(request, peek);
    peek.run();
  });
}

class Peek extends ReadRequest {
  readonly group: string;
  readonly askedTopic: string;
  readonly queueId: number;
  readonly maxMessages: number;
  readonly #context: Context;

  constructor(context: Context, request: Request) {
    super(request, PEEK);
    const { header } = request;
    this.#context = context;
    this.group = header.required('consumerGroup');
    this.askedTopic = header.required('topic');
    this.queueId = header.intOr('queueId', 0);
    this.maxMessages = header.intOr('maxMsgNums', 0);
  }

  leftMs(): undefined {
    return undefined;
  }

  resume(): void {
    if (this.#context.delivery.readmits(this)) this.run();
  }

  run(): void {
    const { delivery, failStop, logger } = this.#context;
    if (!delivery.admits(this)) return;
    look(this.#context, this).catch((error: unknown) => {
      const remark = reportFailure(logger, failStop, `a peek of ${this.group} at ${this.askedTopic}`, error);
      this.refuse({ code: ResponseCode.SYSTEM_ERROR, remark });
    });
  }

  /** Answers without messages. The field `restNum` still tells the client how many messages the queues have. */
  putOff(): void {
    const fields = { ...fieldsOf(this.#context, this, queuesOf(this.#context, this)), ...this.roomFields };
    this.answer(ResponseCode.PULL_NOT_FOUND, 'NO_MESSAGE_IN_QUEUE', fields);
  }
}

type Queue = { readonly topic: string; readonly queueId: number };

/** Returns the queues in the order in which they are read. */
function queuesOf(context: Context, peek: Peek): Queue[] {
  const { config, random, topics } = context;
  const chance = random.int(HUNDRED);
  const all = (topic: string): Queue[] => {
    const queues = topics.select(topic)?.readQueueNums ?? 0;
    return Array.from({ length: queues }, (_, i) => ({ topic, queueId: (chance + i) % queues }));
  };
  const own = peek.queueId < 0 ? all(peek.askedTopic) : [{ topic: peek.askedTopic, queueId: peek.queueId }];
  const retries = retryTopicsToRead(config, peek.askedTopic, peek.group).flatMap(all);
  return chance % RETRY_FIRST === 0 ? [...retries, ...own] : [...own, ...retries];
}

function fieldsOf({ delivery, store }: Context, { group }: Peek, queues: readonly Queue[]): ExtFields {
  const restOf = ({ queueId, topic }: Queue): number =>
    store.maxOffsetInQueue(topic, queueId) - delivery.offsets.ofLook(group, topic, queueId);
  return { ...PEEK.noFields, restNum: sumBy(queues, restOf) };
}

async function look(context: Context, peek: Peek): Promise<void> {
  const { delivery, store } = context;
  const queues = queuesOf(context, peek);
  const bodies: Uint8Array[] = [];
  let count = 0;
  let batched = 0;
  let bytes = 0;
  peek.reserveLackingRoom();
  for (const { topic, queueId } of queues) {
    const wanted = peek.allowedMessages - count;
    const room = Math.min(MAX_BYTES, peek.maxAnswerBytes) - bytes;
    if (wanted <= 0 || room <= 0) break;
    const offset = delivery.offsets.ofLook(peek.group, topic, queueId);
    const filter = retryFilter(context, topic, peek.group, MATCH_ALL);
    let result = await selectLater(store, topic, queueId, offset, wanted, room, filter);
    const { nextBeginOffset, status } = result;
    if (status === GetMessageStatus.OFFSET_TOO_SMALL || status === GetMessageStatus.OFFSET_OVERFLOW_BADLY) {
      result = await selectLater(store, topic, queueId, nextBeginOffset, wanted, room, filter);
    }
    if (result.count === 0) continue;
    if (!peek.reserveRoom(result.totalBytes, bytes)) break;
    bodies.push(await recordsOf(store, result));
    bytes += result.totalBytes;
    count += result.count;
    batched += result.batched;
  }
  if (!delivery.hasRights(peek)) return;
  const body = Buffer.concat(bodies);
  peek.settle(count + batched, body, 0, body.length);
  if (count > 0) peek.answer(ResponseCode.SUCCESS, 'FOUND', fieldsOf(context, peek, queues), body);
  else if (peek.lackedBytes > 0) peek.awaitRoom();
  else peek.putOff();
}
