// Handles requests about offsets for static topics: minimum, maximum, offset by time, and the group's offset.
// topic-queue-mapping.ts explains logic queues and their parts. Only the broker with the newest part answers. If it
// needs an older part that is on another broker, it asks that broker. RocketMQ calls this rewriteRequestForStaticTopic.

import { setNewest } from '../../../common/index.ts';
import {
  type ExtFields,
  type RemotingResponse,
  type Request,
  RequestCode,
  ResponseCode,
} from '../../../remoting/index.ts';
import {
  answerLater,
  type HandlerRegistry,
  type HeaderHandlerRegistry,
  type HeaderRequest,
  refuse,
} from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { unexpected } from './broker-peers.ts';
import { type AnswerChange, mappedRequest } from './mapped-request.ts';
import { itemAt, type LogicQueue, logicQueueOf, notLeaderText, staticTopicOf } from './mapping-context.ts';
import {
  hasEnd,
  type LogicQueueMappingItem,
  logicOffsetOf,
  looseLogicOffset,
  queueOffsetOf,
} from './topic-queue-mapping.ts';

type Context = Pick<BrokerContext, 'config' | 'mappings' | 'offsets' | 'peers' | 'store'>;

const MAX_FINISHED = 100_000;
const CODES: readonly number[] = [
  RequestCode.SEARCH_OFFSET_BY_TIMESTAMP,
  RequestCode.GET_MAX_OFFSET,
  RequestCode.GET_MIN_OFFSET,
  RequestCode.GET_EARLIEST_MSG_STORETIME,
  RequestCode.QUERY_CONSUMER_OFFSET,
  RequestCode.UPDATE_CONSUMER_OFFSET,
];

/** Returns a registry that translates such requests, so that the registered handlers see only physical queues. */
export function withStaticOffsets(registry: HandlerRegistry, context: Context): HeaderHandlerRegistry {
  const offsets = new StaticOffsets(context);
  return {
    register(code, handler) {
      registry.register(code, CODES.includes(code) ? (request) => offsets.handle(request, handler) : handler);
    },
  };
}

class StaticOffsets {
  readonly #context: Context;
  /** The parts of queues that a group is known to have finished. */
  readonly #finished = new Map<string, true>();

  constructor(context: Context) {
    this.#context = context;
  }

  handle(request: Request, handler: (request: HeaderRequest) => void): void {
    const { header } = request;
    const detail = staticTopicOf(this.#context.mappings, header);
    if (detail === undefined) {
      handler(request);
      return;
    }
    const queue = logicQueueOf(detail, header.int('queueId'));
    if (queue.leader === undefined) refuse(ResponseCode.NOT_LEADER_FOR_QUEUE, notLeaderText(queue));
    /** Passes the request to the ordinary handler, or forwards it to the broker that has the part. */
    const pass = (item: LogicQueueMappingItem, change: AnswerChange, fields = {}): void => {
      const physical = { ...fields, queueId: String(item.queueId), lo: 'false' };
      if (item.bname === detail.bname) handler(mappedRequest(request, physical, change));
      else this.#relay(request, item, physical, change);
    };
    switch (request.code) {
      case RequestCode.QUERY_CONSUMER_OFFSET:
        if (queue.items.length > 1 || queue.leader.logicOffset !== 0) return this.#query(request, queue);
        return pass(queue.leader, offsetBy(logicOffsetOf, queue.leader));
      case RequestCode.UPDATE_CONSUMER_OFFSET: {
        const offset = header.long('commitOffset');
        const item = itemAt(queue, offset);
        this.#finishBefore(item, queue, header.required('consumerGroup'));
        return pass(item, same, { commitOffset: String(queueOffsetOf(item, offset)) });
      }
      case RequestCode.GET_MAX_OFFSET: {
        // Unlike Gantry, RocketMQ asks for the newest part's queue, even if the offset is in another part.
        const item = itemAt(queue, Number.MAX_SAFE_INTEGER);
        return pass(item, offsetBy(logicOffsetOf, item));
      }
      case RequestCode.GET_MIN_OFFSET: {
        const item = itemAt(queue, 0);
        return pass(item, offsetBy(looseLogicOffset, item));
      }
      case RequestCode.GET_EARLIEST_MSG_STORETIME:
        // Unlike Gantry, RocketMQ forwards the logic queue id, even to itself.
        return pass(itemAt(queue, 0), same);
      default:
        this.#search(request, queue);
    }
  }

  /**
   * Moves a group's offsets to the ends of the parts before `item`. No later commit reaches those parts, so their last
   * messages would count as unread for ever, and keep their files.
   */
  #finishBefore(item: LogicQueueMappingItem, { detail, items }: LogicQueue, group: string): void {
    for (const part of items.slice(0, items.indexOf(item))) {
      const key = `${detail.topic}@${group} ${part.bname} ${part.queueId}`;
      if (this.#finished.has(key)) continue;
      setNewest(this.#finished, key, true, MAX_FINISHED);
      // The next commit tries again.
      this.#finish(part, detail, group).catch(() => this.#finished.delete(key));
    }
  }

  async #finish(part: LogicQueueMappingItem, { bname, topic }: LogicQueue['detail'], group: string): Promise<void> {
    const { offsets, store } = this.#context;
    const { queueId } = part;
    if (part.bname === bname) return offsets.commit('', group, topic, queueId, store.maxOffsetInQueue(topic, queueId));
    const ask = async (code: number, more: ExtFields): Promise<RemotingResponse> => {
      const response = await this.#forward(part, code, { topic, queueId, bname: part.bname, lo: false, ...more });
      if (response.code !== ResponseCode.SUCCESS) throw unexpected(response);
      return response;
    };
    const end = await ask(RequestCode.GET_MAX_OFFSET, {});
    await ask(RequestCode.UPDATE_CONSUMER_OFFSET, { consumerGroup: group, commitOffset: end.ext['offset'] });
  }

  #relay(request: Request, item: LogicQueueMappingItem, fields: ExtFields, change: AnswerChange): void {
    const forwarded = { ...request.header.toObject(), ...fields, bname: item.bname };
    const { code } = request;
    answerLater(request, async (responder) => {
      const response = await this.#forward(item, code, forwarded);
      if (response.code !== ResponseCode.SUCCESS) throw unexpected(response);
      responder.respond(response.code, '', change(response.ext), response.body.length === 0 ? null : response.body);
    });
  }

  #forward(item: LogicQueueMappingItem, code: number, fields: ExtFields): Promise<RemotingResponse> {
    const { config, peers } = this.#context;
    return peers.invoke(item.bname, code, fields, null, config.forwardTimeout);
  }

  /** Returns the group's offset, from the newest part that has one. */
  #query(request: Request, queue: LogicQueue): void {
    const fields = request.header.toObject();
    const group = request.header.required('consumerGroup');
    answerLater(request, async (responder) => {
      for (const item of queue.items.toReversed()) {
        // The first offset of this part isn't decided yet, and is -1. Unlike Gantry, RocketMQ uses that -1 as if it
        // were an offset.
        if (item.logicOffset < 0) continue;
        const offset =
          item.bname === queue.detail.bname
            ? this.#context.offsets.query(group, queue.detail.topic, item.queueId)
            : await this.#committedThere(item, fields);
        if (offset < 0) continue;
        responder.respond(ResponseCode.SUCCESS, null, { offset: logicOffsetOf(item, offset) });
        return;
      }
      responder.respond(ResponseCode.QUERY_NOT_FOUND, 'Not found, maybe this group consumer boot first', {});
    });
  }

  async #committedThere(item: LogicQueueMappingItem, fields: ExtFields): Promise<number> {
    const there = { ...fields, bname: item.bname, queueId: item.queueId, lo: false, setZeroIfNotFound: false };
    const response = await this.#forward(item, RequestCode.QUERY_CONSUMER_OFFSET, there);
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return -1;
    if (response.code !== ResponseCode.SUCCESS) throw unexpected(response);
    return Number(response.ext['offset'] ?? -1);
  }

  /**
   * Finds the offset for a time in the first part with a message of that time or later. Unlike Gantry, RocketMQ goes on
   * searching after it has found an offset on another broker. It also skips the first message of a part that is on this
   * broker.
   */
  #search(request: Request, { detail, items }: LogicQueue): void {
    const { header } = request;
    const fields = header.toObject();
    const timestamp = header.long('timestamp');
    const boundary = header.get('boundaryType')?.toUpperCase() === 'UPPER' ? 'UPPER' : 'LOWER';
    answerLater(request, async (responder) => {
      let found = -1;
      for (const item of items) {
        if (item.logicOffset < 0) continue;
        const offset =
          item.bname === detail.bname
            ? await this.#context.store.offsetInQueueByTime(detail.topic, item.queueId, timestamp, boundary)
            : await this.#searchThere(item, fields);
        if (offset < 0) continue;
        found = logicOffsetOf(item, offset);
        if (!hasEnd(item) || offset < item.endOffset) break;
      }
      responder.respond(ResponseCode.SUCCESS, null, { offset: found });
    });
  }

  async #searchThere(item: LogicQueueMappingItem, fields: Readonly<Record<string, string>>): Promise<number> {
    const there = { ...fields, bname: item.bname, queueId: item.queueId, lo: false };
    const response: RemotingResponse = await this.#forward(item, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, there);
    if (response.code !== ResponseCode.SUCCESS) throw unexpected(response);
    return Number(response.ext['offset'] ?? -1);
  }
}

const same = (ext: ExtFields): ExtFields => ext;

function offsetBy(change: typeof logicOffsetOf, item: LogicQueueMappingItem): AnswerChange {
  return (ext) => (ext['offset'] === undefined ? ext : { ...ext, offset: change(item, Number(ext['offset'])) });
}
