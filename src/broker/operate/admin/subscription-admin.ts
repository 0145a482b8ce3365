// These admin requests create, change, delete and show consumer groups. RocketMQ has them in AdminBrokerProcessor.

import { groupNameFault } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode, toJson, toJsonBytes } from '../../../remoting/index.ts';
import { bytesInTurns, mapPieces } from '../../base/in-turns.ts';
import { readText } from '../../base/json-fields.ts';
import { answerJson, answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bodyObject, objectsOf } from '../../state/client/request-bodies.ts';
import {
  groupFields,
  readGroupConfig,
  type SubscriptionGroupConfig,
} from '../../state/subscription/subscription-group-config.ts';
import { FORBIDDEN_READ } from '../../state/subscription/subscription-group-manager.ts';
import { queueNumsFault } from '../../state/topic/topic-config.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import { CreationLists, type ListRules } from './creation-lists.ts';
import { type GroupRemovalContext as Context, journalRemoval, removeGroup } from './removal.ts';
import { TablePages } from './table-pages.ts';
import { refuseIfInvalid } from './topic-admin.ts';

export function registerSubscriptionAdmin(
  registry: HandlerRegistry,
  context: Context & Pick<BrokerContext, 'definitions' | 'state' | 'subscriptions'>,
): void {
  const lists = new CreationLists(context, listRules(context));
  registry.register(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, (request) => {
    if (request.bodyEnd === request.bodyStart) {
      request.respond(ResponseCode.SUCCESS);
      return;
    }
    lists.handle(request, [bodyObject(request.bodyCopy())]);
  });
  registry.register(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, (request) => {
    lists.handle(request, objectsOf(bodyObject(request.bodyCopy()), 'groupConfigList'));
  });
  const pages = new TablePages(context, context.groups, 'groupSeq', 'maxGroupNum');
  registry.register(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, (request) => getAllGroups(context, pages, request));
  registry.register(RequestCode.DELETE_SUBSCRIPTIONGROUP, (request) => {
    // The group stays deleted. Unlike Gantry, RocketMQ looks the group up after deleting it (unless cleanOffset is
    // set), and that look-up creates the group again.
    const group = request.header.required('groupName');
    const cleanOffset = request.header.bool('cleanOffset', false);
    answerLater(request, async (responder) => {
      await journalRemoval(context, 'groups', [group], cleanOffset);
      responder.respond(ResponseCode.SUCCESS, (await removeGroup(context, group, cleanOffset)) ?? null);
    });
  });
  registry.register(RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, (request) => {
    if (context.definitions.holdsForGroup(request, request.header.required('group'))) return;
    // An unknown group gets the defaults, which Java's proxy needs. Unlike Gantry, RocketMQ also creates the group,
    // even if its name is just a typo.
    const group = context.groups.findOrDefault(request.header.required('group'));
    if (group === undefined) refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, 'No group in this broker');
    answerJson(request, groupFields(group));
  });
  registry.register(RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN, (request) => {
    const { header } = request;
    const group = header.required('group');
    const topic = header.required('topic');
    if (header.get('readable') !== undefined) {
      context.groups.setForbidden(group, topic, FORBIDDEN_READ, !header.bool('readable', true));
    }
    const readable = !context.groups.isForbidden(group, topic, FORBIDDEN_READ);
    request.respond(ResponseCode.SUCCESS, '', null, toJsonBytes({ group, readable, topic }));
  });
}

function listRules({ groups, unordered }: Context): ListRules<SubscriptionGroupConfig> {
  return {
    read(json, fresh) {
      const spec = readGroupConfig(json, readText(json, 'groupName') ?? '');
      refuseIfInvalid(groupNameFault(spec.groupName) ?? groups.creationFault(spec.groupName, fresh));
      if (!groups.has(spec.groupName)) fresh.push(spec.groupName);
      // A negative retryQueueNums is allowed, and acts like 0: failed messages are dropped.
      refuseIfInvalid(queueNumsFault('retryQueueNums', Math.max(0, spec.retryQueueNums)));
      if (spec.attributes.size > 0) groups.altered(spec);
      return spec;
    },
    store(specs) {
      for (const spec of specs) unordered.updating(spec);
      groups.update(specs);
      return groups.saved();
    },
  };
}

/** The field `gantryGroup` asks for that group alone. Each page has the handler times of all groups that have one. */
function getAllGroups(
  { clock, groups, subscriptions }: Context & Pick<BrokerContext, 'subscriptions'>,
  pages: TablePages,
  request: Request,
): void {
  const only = request.header.get('gantryGroup');
  const page = only === undefined ? pages.namesFor(request) : [only];
  const dataVersion = groups.dataVersion.fields();
  const totalGroupNum = groups.size;
  answerLater(request, async (responder) => {
    const names = page && (await page);
    const chosen = names?.flatMap((name) => groups.find(name) ?? []) ?? [...groups.all()];
    const head = toJson({ dataVersion, forbiddenTable: groups.forbiddenTable(names && new Set(names)) });
    function* entries(): Generator<[string, unknown]> {
      for (const group of chosen) yield [group.groupName, groupFields(group)];
    }
    function* pieces(): Generator<string> {
      yield `${head.slice(0, -1)},"subscriptionGroupTable":`;
      yield* mapPieces(entries());
      const times = new Map<string, number>();
      for (const group of only === undefined ? groups.names() : [only]) {
        const handlerMs = subscriptions.find(group, ALL_TOPICS)?.handlerMs;
        if (handlerMs !== undefined) times.set(group, handlerMs);
      }
      yield times.size === 0 ? '}' : `,"gantryHandlerMs":${toJson(times)}}`;
    }
    responder.respond(ResponseCode.SUCCESS, null, { totalGroupNum }, await bytesInTurns(clock, pieces()));
  });
}
