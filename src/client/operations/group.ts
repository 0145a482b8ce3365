// Creates, changes or deletes a consumer group.

import { errorText, type JsonObject, toJson } from '../../common/index.ts';
import { type GroupOrderKind, ORDER_ATTRIBUTE } from '../../protocol/index.ts';
import { GROUP_PAGES } from '../../remoting/index.ts';
import { isNetworkError } from '../connection/client-errors.ts';
import { checkGroup } from '../message/validators.ts';
import type { AdminRequests } from './admin-requests.ts';
import type { Scope } from './masters.ts';
import {
  attributeChange,
  attributesOf,
  type Plan,
  readStarts,
  type Start,
  type Stored,
  withInherited,
} from './stored.ts';

export interface DesiredGroup {
  /** Fields of RocketMQ's SubscriptionGroupConfig. */
  readonly fields?: Stored;
  /** The fields that are not named go back to their defaults, as with mqadmin. */
  readonly isWhole?: boolean;
  readonly order?: GroupOrderKind | false | undefined;
  /** Each is `+name=value` or `-name`. */
  readonly attributes?: readonly string[];
  readonly handlerMs?: number | undefined;
  /** What a warning tells the user to add so that the group keeps its order. The default is AdminClient's option. */
  readonly orderOption?: string;
}

export interface GroupChange extends Start {
  readonly group: string;
  readonly body: Stored;
  readonly handlerMs: number | undefined;
  readonly risks: readonly string[];
}

export function orderOfGroup(stored: Stored | undefined): GroupOrderKind | false {
  if (stored?.['consumeMessageOrderly'] !== true) return false;
  return attributesOf(stored).get(ORDER_ATTRIBUTE) === 'key' ? 'key' : 'queue';
}

export async function planGroup(scope: Scope, group: string, desired: DesiredGroup): Promise<Plan<GroupChange>> {
  checkGroup(group);
  const unknown: string[] = [];
  const read = (requests: AdminRequests, address: string) =>
    groupAt(requests, address, group).catch((error: unknown) => {
      if (!desired.isWhole || isNetworkError(error)) throw error;
      return void unknown.push(`whether ${group} loses its order on ${address} is unknown: ${errorText(error)}`);
    });
  // A request that names all fields inherits nothing.
  const { chosen, risks } = await readStarts(desired.isWhole ? { ...scope, others: [] } : scope, group, read);
  const changes = chosen.map((start) =>
    groupChange(desired.isWhole ? { ...start, model: undefined } : start, group, desired),
  );
  return { changes, risks: [...new Set([...risks, ...unknown, ...changes.flatMap((change) => change.risks)])] };
}

/** Gantry sends only this group. RocketMQ sends a page of all, and would create a group that is asked for alone. */
async function groupAt(requests: AdminRequests, address: string, group: string): Promise<Stored | undefined> {
  const first = { gantryGroup: group, [GROUP_PAGES.sequence]: 0, [GROUP_PAGES.maxCount]: 2, dataVersion: '' };
  const page = (await requests.json<JsonObject>(address, GROUP_PAGES.request, first)) ?? {};
  const hasOthers = Object.keys(page['subscriptionGroupTable'] ?? {}).some((name) => name !== group);
  const tables = hasOthers ? await requests.table(address, GROUP_PAGES) : page;
  const entryIn = (table: string) => new Map(Object.entries(tables[table] ?? {})).get(group);
  const stored = entryIn('subscriptionGroupTable') as Stored | undefined;
  return stored && { ...stored, gantryHandlerMs: entryIn('gantryHandlerMs') };
}

/** A broker stores a group's order as `consumeMessageOrderly` and an attribute. */
export function groupChange(start: Start, group: string, desired: DesiredGroup): GroupChange {
  const { attributes: given = [], order } = desired;
  const keepsOrder = order === undefined || given.some((change) => change.startsWith(ORDER_ATTRIBUTE, 1));
  const ofOrder = keepsOrder ? [] : attributeChange(start, ORDER_ATTRIBUTE, order === 'key' ? order : undefined);
  const pairs = withInherited(start, [...ofOrder, ...given]).map((one) => [
    one.split('=')[0],
    one.replace(/^[^=]*=?/, ''),
  ]);
  const { gantryHandlerMs, ...stored } = start.before ?? start.model ?? {};
  const body = {
    ...(!desired.isWhole && stored),
    ...desired.fields,
    ...(order !== undefined && { consumeMessageOrderly: order !== false }),
    groupName: group,
    attributes: Object.fromEntries(pairs),
  };
  const handlerMs = desired.handlerMs ?? (start.before ? undefined : Number(gantryHandlerMs) || undefined);
  return { ...start, group, body, handlerMs, risks: orderRisks(group, orderOfGroup(start.before), body, desired) };
}

function orderRisks(group: string, before: GroupOrderKind | false, body: Stored, desired: DesiredGroup): string[] {
  if (before === false || desired.order === false) return [];
  if (orderOfGroup(body) === false) {
    const option = desired.orderOption ?? `order: '${before}'`;
    return [`${group} loses its order by ${before}, since its new settings name none. To keep it, add ${option}.`];
  }
  const given = attributesOf(body);
  const staysByKey = !given.has(`-${ORDER_ATTRIBUTE}`) && (given.get(`+${ORDER_ATTRIBUTE}`) ?? 'key') === 'key';
  if (before === 'queue' || staysByKey) return [];
  return [
    `${group} turns to order by queue, so a key whose messages wait in several queues can be overtaken. To be safe, do that while its lag is 0, and give each key one kind of producer.`,
  ];
}

export async function applyGroup(requests: AdminRequests, change: GroupChange): Promise<void> {
  const { address, body, group, handlerMs } = change;
  const what = `saving the group ${group}`;
  await requests.ask(address, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body: toJson(body), what });
  if (handlerMs !== undefined) await requests.ask(address, 'GANTRY_SET_HANDLER_TIME', { group, handlerMs }, { what });
}

export async function deleteGroup(
  requests: AdminRequests,
  address: string,
  group: string,
  cleanOffset: boolean,
): Promise<void> {
  await requests.ask(
    address,
    'DELETE_SUBSCRIPTIONGROUP',
    { groupName: group, cleanOffset },
    { what: `deleting ${group}` },
  );
}

/** Whether the push consumers of a group pull or pop a topic. */
export interface RequestMode {
  readonly topic: string;
  readonly consumerGroup: string;
  readonly mode: string;
  readonly popShareQueueNum: number;
}

export async function saveRequestMode(requests: AdminRequests, address: string, mode: RequestMode): Promise<void> {
  await requests.ask(address, 'SET_MESSAGE_REQUEST_MODE', null, { body: JSON.stringify(mode) });
}

/** Returns how many messages stay unread, or undefined if the group has no such subscription. */
export async function unsubscribeGroup(
  requests: AdminRequests,
  address: string,
  group: string,
  topic: string,
): Promise<number | undefined> {
  const { ext } = await requests.ask(address, 'GANTRY_UNSUBSCRIBE', { group, topic });
  return ext['found'] === 'true' ? Number(ext['count']) : undefined;
}

/** Returns false if there was nothing to undo. */
export async function silenceGroup(
  requests: AdminRequests,
  address: string,
  group: string,
  undo?: boolean,
): Promise<boolean> {
  const { body } = await requests.ask(address, 'GANTRY_SILENCE_GROUP', { group, undo });
  return !undo || JSON.parse(Buffer.from(body).toString()).events.length > 0;
}
