// These admin requests list, copy and compare consumer offsets. RocketMQ has them in AdminBrokerProcessor.

import { CHANGE_JOBS } from '../../../auth/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { bytesInTurns } from '../../base/in-turns.ts';
import { answerJson, answerLater, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { noteReset } from '../../state/offset/group-positions.ts';

type Context = Pick<BrokerContext, 'clock' | 'consumers' | 'offsets' | 'rights' | 'schedule' | 'store' | 'topics'>;

export function registerOffsetAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.CLONE_GROUP_OFFSET, (request) => cloneGroupOffset(context, request));
  registry.register(RequestCode.QUERY_CORRECTION_OFFSET, (request) => queryCorrectionOffset(context, request));
  registry.register(RequestCode.GET_ALL_CONSUMER_OFFSET, (request) => {
    answerLater(request, async (responder) => {
      const body = await bytesInTurns(context.clock, context.offsets.compactPieces());
      responder.respond(ResponseCode.SUCCESS, null, null, body);
    });
  });
  registry.register(RequestCode.GET_ALL_DELAY_OFFSET, (request) => {
    const offsetTable = new Map([...context.schedule.progress()].map(({ level, offset }) => [level, offset]));
    answerJson(request, { dataVersion: context.schedule.offsets.dataVersion.fields(), offsetTable });
  });
}

function cloneGroupOffset(context: Context, request: Request): void {
  const { header } = request;
  const from = header.required('srcGroup');
  const to = header.required('destGroup');
  const one = header.get('topic') ?? '';
  const offline = header.bool('offline', false);
  const topics = one.trim() === '' ? context.offsets.topicsOf(from) : [one];
  // Without a topic in the request, the guard has checked only the group.
  const caller = context.rights.callerOf(request);
  for (const topic of topics.filter((name) => name !== retryTopic(from))) {
    context.rights.expect(caller, request.code, topic, CHANGE_JOBS, from);
  }
  for (const topic of topics) {
    if (!context.topics.has(topic)) continue;
    if (!offline && context.consumers.hasLeft(from, topic)) continue;
    const targets = context.offsets.find(from, topic)?.committed;
    if (targets?.size) noteReset(context, to, topic, targets);
    context.offsets.clone(from, to, topic);
  }
  request.respond(ResponseCode.SUCCESS);
}

const LONG_MAX = 9_223_372_036_854_775_807n;

/**
 * Responds with each queue's lowest offset among all groups, or with the largest possible value if the offset of
 * `compareGroup` is lower still.
 */
function queryCorrectionOffset(context: Context, request: Request): void {
  const { header } = request;
  const topic = header.required('topic');
  const compare = context.offsets.find(header.required('compareGroup'), topic);
  // Unlike RocketMQ, which deletes the offsets of the filtered groups from its table, we only skip them.
  const filtered = new Set((header.get('filterGroups') ?? '').split(','));
  const lowest = new Map<number, number | bigint>();
  for (const offsets of context.offsets.entries()) {
    if (offsets.topic !== topic || filtered.has(offsets.group)) continue;
    for (const [queueId, offset] of offsets.committed) {
      if (offset < context.store.minOffsetInQueue(topic, queueId)) continue;
      const known = lowest.get(queueId);
      if (known === undefined || offset < known) lowest.set(queueId, offset);
    }
  }
  for (const [queueId, offset] of compare?.committed ?? []) {
    const known = lowest.get(queueId);
    if (known !== undefined && known > offset) lowest.set(queueId, LONG_MAX);
  }
  answerJson(request, { correctionOffsets: lowest });
}
