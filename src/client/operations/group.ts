// Creates or changes a consumer group.

import { toJson } from '../../common/index.ts';
import { type GroupOrderKind, ORDER_ATTRIBUTE } from '../../protocol/index.ts';
import { GROUP_PAGES } from '../../remoting/index.ts';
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

export interface GroupWish {
  /** Fields of RocketMQ's SubscriptionGroupConfig. */
  readonly fields?: Stored;
  /** The fields that are not named go back to their defaults, as with mqadmin. */
  readonly isWhole?: boolean;
  readonly order?: GroupOrderKind | false | undefined;
  /** Each is `+name=value` or `-name`. */
  readonly attributes?: readonly string[];
  readonly handlerMs?: number | undefined;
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

export async function planGroup(scope: Scope, group: string, wish: GroupWish): Promise<Plan<GroupChange>> {
  checkGroup(group);
  const { chosen, risks } = await readStarts(scope, group, async (requests, address) => {
    const tables = await requests.table(address, GROUP_PAGES);
    const entryIn = (table: string) => new Map(Object.entries(tables[table] ?? {})).get(group);
    const stored = entryIn('subscriptionGroupTable') as Stored | undefined;
    return stored && { ...stored, gantryHandlerMs: entryIn('gantryHandlerMs') };
  });
  const changes = chosen.map((start) => groupChange(start, group, wish));
  return { changes, risks: [...new Set([...risks, ...changes.flatMap((change) => change.risks)])] };
}

/** A broker stores a group's order as `consumeMessageOrderly` and an attribute. */
export function groupChange(start: Start, group: string, wish: GroupWish): GroupChange {
  const { attributes: given = [], order } = wish;
  const keepsOrder = order === undefined || given.some((change) => change.startsWith(ORDER_ATTRIBUTE, 1));
  const ofOrder = keepsOrder ? [] : attributeChange(start, ORDER_ATTRIBUTE, order === 'key' ? order : undefined);
  const pairs = withInherited(start, [...ofOrder, ...given]).map((one) => [
    one.split('=')[0],
    one.replace(/^[^=]*=?/, ''),
  ]);
  const { gantryHandlerMs, ...stored } = start.before ?? start.model ?? {};
  const body = {
    ...(!wish.isWhole && stored),
    ...wish.fields,
    ...(order !== undefined && { consumeMessageOrderly: order !== false }),
    groupName: group,
    attributes: Object.fromEntries(pairs),
  };
  const handlerMs = wish.handlerMs ?? (start.before ? undefined : Number(gantryHandlerMs) || undefined);
  const risk = `${group} turns to order by queue, so a key whose messages wait in several queues can be overtaken. To be safe, do that while its lag is 0, and give each key one kind of producer.`;
  const risks = order === 'queue' && orderOfGroup(start.before) === 'key' ? [risk] : [];
  return { ...start, group, body, handlerMs, risks };
}

export async function applyGroup(requests: AdminRequests, change: GroupChange): Promise<void> {
  const { address, body, group, handlerMs } = change;
  const what = `saving the group ${group}`;
  await requests.ask(address, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body: toJson(body), what });
  if (handlerMs !== undefined) await requests.ask(address, 'GANTRY_SET_HANDLER_TIME', { group, handlerMs }, { what });
}
