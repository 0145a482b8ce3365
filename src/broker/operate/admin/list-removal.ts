// Deletes lists of topics and of groups, with the requests that RocketMQ added in 5.5.1. All names are checked before
// the first is deleted. The answer comes when the last deletion is on disk.
//
// Gantry stops such a deletion when its connection closes, whereas RocketMQ continues.

import { errorText, GantryError, type JsonObject, nextTurn, pause } from '../../../common/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { readBoolean, readList, readText } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bodyObject } from '../../state/client/request-bodies.ts';
import { type GroupRemovalContext, journalRemoval, removeGroup, removeTopic } from './removal.ts';
import { deletionFault, refuseIfInvalid } from './topic-admin.ts';

type Context = GroupRemovalContext & Pick<BrokerContext, 'peerClock'>;

const MAX_NAMES = 10_000;
/** An answer quotes this many of the remarks about what was kept. */
const MAX_REMARKS = 10;
/** A long pause is made of steps of this length, so that it soon notices a closed connection. */
const MAX_WAIT_MS = 100;

export function registerListRemoval(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.DELETE_TOPIC_IN_BROKER_LIST, (request) => {
    const topics = namesIn(bodyObject(request.bodyCopy()), 'topicList', 'topic');
    for (const topic of topics) refuseIfInvalid(deletionFault(context, topic));
    removeAll(context, request, 'topics', topics);
  });
  registry.register(RequestCode.DELETE_SUBSCRIPTION_GROUP_LIST, (request) => {
    const body = bodyObject(request.bodyCopy());
    const groups = namesIn(body, 'groupNameList', 'group name');
    const cleanOffset = readBoolean(body, 'cleanOffset') ?? false;
    removeAll(context, request, 'groups', groups, cleanOffset);
  });
}

function namesIn(body: JsonObject, field: string, noun: string): string[] {
  const list = readList(body, field) ?? [];
  if (list.length === 0) refuse(ResponseCode.INVALID_PARAMETER, `The specified ${noun} list is blank.`);
  if (list.length > MAX_NAMES) {
    refuse(ResponseCode.INVALID_PARAMETER, `${field} has ${list.length} names, the limit is ${MAX_NAMES}`);
  }
  const names = list.map((name) => readText({ [field]: name } as JsonObject, field) ?? '');
  if (names.some((name) => name.trim() === '')) {
    refuse(ResponseCode.INVALID_PARAMETER, `The specified ${noun} is blank.`);
  }
  return [...new Set(names)];
}

/** Deletes at the rate that the settings allow, or without a pause if that is not positive. */
function removeAll(
  context: Context,
  request: Request,
  of: 'topics' | 'groups',
  names: readonly string[],
  cleanOffset = false,
): void {
  const { config, logger, peerClock: clock } = context;
  const { channel } = request;
  const perSecond = of === 'topics' ? config.batchDeleteTopicMaxRate : config.batchDeleteSubscriptionGroupMaxRate;
  answerLater(request, async (responder) => {
    await journalRemoval(context, of, names, cleanOffset);
    const began = clock.monotonic();
    const remarks: string[] = [];
    for (const [done, name] of names.entries()) {
      const dueMs = perSecond > 0 ? began + (1000 * done) / perSecond : 0;
      while (channel.isOpen && clock.monotonic() < dueMs) {
        await pause(clock, Math.min(MAX_WAIT_MS, dueMs - clock.monotonic()));
      }
      if (done > 0) await nextTurn(clock);
      try {
        // Unlike RocketMQ, we stop deleting when the connection closes. A stop of the broker closes it, so nothing is
        // deleted after a stop.
        if (done > 0 && !channel.isOpen) throw new GantryError('REMOTING_CLOSED', 'the connection has closed');
        const remark = await (of === 'topics' ? removeTopic(context, name) : removeGroup(context, name, cleanOffset));
        if (remark !== undefined) remarks.push(remark);
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        const remark = `only the first ${done} of ${names.length} names are deleted; at ${name}: ${errorText(error)}`;
        logger.warn(remark);
        responder.respond(ResponseCode.SYSTEM_ERROR, remark);
        return;
      }
    }
    const more = remarks.length > MAX_REMARKS ? `; the log has ${remarks.length - MAX_REMARKS} more remarks` : '';
    responder.respond(ResponseCode.SUCCESS, remarks.slice(0, MAX_REMARKS).join('; ') + more || null);
  });
}
