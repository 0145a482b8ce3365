// Serves PullMessage and the offset calls, for clients that choose their queues. RocketMQ's proxy answers these calls
// with UNIMPLEMENTED.

import { buildSubscription } from '../../protocol/filter/index.ts';
import { type ExtFields, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { readWithin } from '../messages/inflation.ts';
import { groupName, topicName } from '../messages/names.ts';
import { MessageWriter } from '../messages/received-message.ts';
import { storedRecords } from '../messages/stored-records.ts';
import { msOf } from '../messages/times.ts';
import { Code, FilterType, QueryOffsetPolicy } from '../protocol/codes.ts';
import { expectSuccess, OK, ProxyError, refusalOf, status, statusOf } from '../protocol/proxy-error.ts';
import { SUSPEND, WITH_SUBSCRIPTION } from '../protocol/pull-flags.ts';
import type {
  GetOffsetRequest,
  MessageQueue,
  OffsetResponse,
  PullMessageRequest,
  QueryOffsetRequest,
  Status,
  StatusResponse,
  UpdateOffsetRequest,
} from '../protocol/types.ts';
import { beginWithStatus, endAnswer, NO_MEMORY } from './answers.ts';
import { reportUnreadable } from './findings.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';

const TIMEOUT_MS = 3_000;
const NO_BYTES = new Uint8Array(0);

export async function pullMessage(deps: ProxyDependencies, caller: Caller, request: PullMessageRequest): Promise<void> {
  let pulled: RemotingResponse | undefined;
  let outcome = await pull(caller, request).then((response) => {
    if (caller.call.isBackedUp) return status(Code.TOO_MANY_REQUESTS, 'the client does not read its answers');
    if (response.body.length > 0 && deps.brokers.budget.unsent.isExhausted) return NO_MEMORY;
    pulled = response;
    return statusOfPull(response);
  }, statusOf);
  const topic = request.messageQueue?.topic?.name ?? '';
  const body = outcome === OK ? pulled!.body : NO_BYTES;
  const read = await readWithin(deps.brokers.budget.unsent, body.length, (room) => storedRecords(body, false, room));
  const records = read.messages;
  let nextOffset = Number(pulled?.ext['nextBeginOffset'] ?? request.offset);
  const putOff = read.isRefused ? records[0] : records.find(({ isPutOff }) => isPutOff);
  if (putOff !== undefined) {
    records.length = records.indexOf(putOff);
    nextOffset = putOff.queueOffset;
    if (read.isRefused) outcome = NO_MEMORY;
  }
  // The answer ends before a body that can't be decoded. The next pull gets an error for it, and an offset past it.
  const unreadable = records.find(({ bodyFault }) => bodyFault !== undefined);
  if (unreadable !== undefined) {
    records.length = records.indexOf(unreadable);
    nextOffset = unreadable.queueOffset;
    if (records.length === 0) {
      outcome = status(Code.MESSAGE_CORRUPTED, `the message at offset ${nextOffset++}: ${unreadable.bodyFault}`);
      reportUnreadable(deps.brokers, topic, unreadable, 'A pull was refused for it.');
    }
  }
  const out = beginWithStatus(outcome);
  const writer = new MessageWriter(out, topic);
  for (const record of records) writer.response(record);
  const last = out.beginMessage();
  out.int(3, nextOffset);
  out.endMessage(last);
  endAnswer(caller.call, out);
  read.inflation.free();
}

async function pull({ call, session }: Caller, request: PullMessageRequest): Promise<RemotingResponse> {
  const consumerGroup = groupName(request.group);
  const { brokerName, queueId, topic } = queueOf(request.messageQueue);
  const filter = request.filterExpression;
  const { expressionType, subString } = buildSubscription(
    topic,
    filter?.expression,
    filter?.type === FilterType.SQL ? 'SQL92' : 'TAG',
  );
  const pollMs = msOf(request.longPollingTimeout);
  return await session.link.ask({
    brokerName,
    code: RequestCode.PULL_MESSAGE,
    ext: {
      consumerGroup,
      topic,
      queueId,
      queueOffset: request.offset,
      maxMsgNums: Math.max(1, request.batchSize),
      sysFlag: (pollMs > 0 ? SUSPEND : 0) | WITH_SUBSCRIPTION,
      commitOffset: 0,
      suspendTimeoutMillis: pollMs,
      subscription: subString,
      subVersion: 0,
      expressionType,
      bname: brokerName,
    },
    timeoutMs: pollMs + TIMEOUT_MS,
    waitsFor: call,
  });
}

function statusOfPull(response: RemotingResponse): Status {
  const { code } = response;
  if (code === ResponseCode.SUCCESS) return OK;
  if (code === ResponseCode.PULL_NOT_FOUND || code === ResponseCode.PULL_RETRY_IMMEDIATELY) {
    return status(Code.MESSAGE_NOT_FOUND, 'no new message');
  }
  if (code === ResponseCode.PULL_OFFSET_MOVED) return status(Code.ILLEGAL_OFFSET, 'the offset is not in the queue');
  return statusOf(refusalOf(response));
}

export async function updateOffset(
  _deps: ProxyDependencies,
  caller: Caller,
  request: UpdateOffsetRequest,
): Promise<StatusResponse> {
  const ext = { consumerGroup: groupName(request.group), commitOffset: request.offset };
  expectSuccess(await ask(caller, RequestCode.UPDATE_CONSUMER_OFFSET, request.messageQueue, ext));
  return { status: OK };
}

export async function getOffset(
  _deps: ProxyDependencies,
  caller: Caller,
  request: GetOffsetRequest,
): Promise<OffsetResponse> {
  const ext = { consumerGroup: groupName(request.group), setZeroIfNotFound: false };
  const response = await ask(caller, RequestCode.QUERY_CONSUMER_OFFSET, request.messageQueue, ext);
  if (response.code === ResponseCode.QUERY_NOT_FOUND) {
    throw new ProxyError(Code.OFFSET_NOT_FOUND, response.remark ?? 'the group has no offset');
  }
  return offsetIn(response);
}

export async function queryOffset(
  _deps: ProxyDependencies,
  caller: Caller,
  request: QueryOffsetRequest,
): Promise<OffsetResponse> {
  const { messageQueue, queryOffsetPolicy, timestamp } = request;
  if (queryOffsetPolicy === QueryOffsetPolicy.BEGINNING) {
    const { offset = 0 } = offsetIn(await ask(caller, RequestCode.GET_MIN_OFFSET, messageQueue, {}));
    // A batch queue that has never had a message answers -1, which is not a valid offset to pull from.
    return { status: OK, offset: Math.max(0, offset) };
  }
  if (queryOffsetPolicy === QueryOffsetPolicy.END) {
    return offsetIn(await ask(caller, RequestCode.GET_MAX_OFFSET, messageQueue, {}));
  }
  if (queryOffsetPolicy !== QueryOffsetPolicy.TIMESTAMP || timestamp === null) {
    throw new ProxyError(Code.BAD_REQUEST, 'the policy is not known, or a timestamp is missing');
  }
  const ext = { timestamp: msOf(timestamp) };
  return offsetIn(await ask(caller, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, messageQueue, ext));
}

function offsetIn(response: RemotingResponse): OffsetResponse {
  return { status: OK, offset: Number(expectSuccess(response).ext['offset'] ?? 0) };
}

function ask({ session }: Caller, code: number, queue: MessageQueue | null, ext: ExtFields): Promise<RemotingResponse> {
  const { brokerName, queueId, topic } = queueOf(queue);
  return session.link.ask({
    brokerName,
    code,
    ext: { topic, queueId, bname: brokerName, ...ext },
    timeoutMs: TIMEOUT_MS,
  });
}

/** @throws ProxyError */
function queueOf(queue: MessageQueue | null): { topic: string; queueId: number; brokerName: string } {
  const topic = topicName(queue?.topic);
  if (!queue?.broker?.name) throw new ProxyError(Code.BAD_REQUEST, 'the message queue names no broker');
  return { topic, queueId: queue.id, brokerName: queue.broker.name };
}
