// Reads the topics, groups, users and quotas of one broker: Gantry, RocketMQ 5 or RocketMQ 4.9.

import { isRecord, parseJson } from '../../common/index.ts';
import {
  type BrokerQuotas,
  BUILT_IN_GROUP,
  isRetryOrDeadLetterTopic,
  isSystemTopic,
  ORDER_ATTRIBUTE,
  QUOTA_LIMITS,
  type QuotaLimit,
} from '../../protocol/index.ts';
import { GROUP_PAGES, ResponseCode, TOPIC_PAGES } from '../../remoting/index.ts';
import { type AdminRequests, orderOfGroup, productOf } from '../index.ts';
import {
  type AclEntry,
  ATTRIBUTE,
  aclField,
  type BrokerDefinitions,
  type Definition,
  fitted,
  GROUP_FIELDS,
  type Kind,
  type Master,
  only,
  TOPIC_FIELDS,
} from './model.ts';

type Table = Map<string, Definition>;
type Settings = ReadonlyMap<string, string>;

/** @throws GantryError if the broker refuses, or does not answer. */
export async function readDefinitions(
  requests: AdminRequests,
  { address, brokerName }: Master,
): Promise<BrokerDefinitions> {
  const settings = await requests.settings(address);
  const product = productOf(settings);
  const [topics, groups, system, users, quotas] = await Promise.all([
    requests.table(address, TOPIC_PAGES),
    requests.table(address, GROUP_PAGES),
    requests.json<{ topicList?: string[] }>(address, 'GET_SYSTEM_TOPIC_LIST_FROM_BROKER'),
    product === 'RocketMQ 4' ? undefined : usersAt(requests, address, settings),
    product === 'Gantry' ? quotasAt(requests, address) : undefined,
  ]);
  const stored = { topics: tableOf(topics['topicConfigTable']), groups: tableOf(groups['subscriptionGroupTable']) };
  const systemTopics = new Set(system?.topicList);
  const staticTopics = new Set(tableOf(topics['topicQueueMappingDetailMap']).keys());
  const isOrdinary = (name: string): boolean =>
    !(isSystemTopic(name) || isRetryOrDeadLetterTopic(name) || systemTopics.has(name) || staticTopics.has(name));
  const handlerMs = tableOf(groups['gantryHandlerMs']);
  const lacks: Kind[] = [];
  if (users === undefined) lacks.push('users');
  if (quotas === undefined) lacks.push('quotas');
  return {
    address,
    brokerName: settings.get('brokerName') ?? brokerName,
    product,
    settings,
    lacks,
    staticTopics,
    systemTopics,
    stored,
    topics: new Map(
      [...stored.topics]
        .filter(([name]) => isOrdinary(name))
        .map(([name, json]) => [name, fieldsOf(json, TOPIC_FIELDS)]),
    ),
    groups: new Map(
      [...stored.groups]
        .filter(([name]) => !BUILT_IN_GROUP.test(name))
        .map(([name, json]) => [name, fitted(groupOf(json, Number(handlerMs.get(name) ?? 0)), product)]),
    ),
    users: users ?? new Map(),
    quotas: quotas ?? new Map(),
  };
}

function tableOf(json: unknown): Table {
  return new Map(Object.entries(isRecord(json) ? json : {})) as Table;
}

function fieldsOf(json: Definition, names: Readonly<Record<string, string>>): Definition {
  const plain = Object.entries(names).map(([field, name]) => [field, json[name]]);
  const attributes = [...tableOf(json['attributes'])].map(([name, value]) => [ATTRIBUTE + name, value]);
  return Object.fromEntries([...plain, ...attributes].filter(([, value]) => value !== undefined));
}

function groupOf(json: Definition, handlerMs: number): Definition {
  const { [ATTRIBUTE + ORDER_ATTRIBUTE]: _order, ...fields } = fieldsOf(json, GROUP_FIELDS);
  return {
    orderly: orderOfGroup(json),
    ...fields,
    retryDelaysMs: delaysOf(tableOf(json['groupRetryPolicy'])),
    handlerMinutes: handlerMs / 60_000,
  };
}

function delaysOf(policy: Table): unknown {
  if (String(policy.get('type')) !== 'EXPONENTIAL') return policy.get('customizedRetryPolicy')?.['next'] ?? 'default';
  const { initial = 5000, max = 7_200_000, multiplier = 2 } = policy.get('exponentialRetryPolicy') ?? {};
  return { initial, max, multiplier };
}

/** Returns undefined if the broker keeps no users that can be read. Only a super user gets the passwords. */
async function usersAt(requests: AdminRequests, address: string, settings: Settings): Promise<Table | undefined> {
  const list = async <T>(request: 'AUTH_LIST_USER' | 'AUTH_LIST_ACL', setting: string): Promise<T[] | undefined> => {
    const allowed =
      settings.get(setting) === 'true' ? [] : [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.SYSTEM_ERROR];
    const { body, code } = await requests.ask(address, request, {}, { allowed });
    if (code !== ResponseCode.SUCCESS) return undefined;
    return body.length === 0 ? [] : (parseJson(body) as T[]);
  };
  type Acl = { subject: string; policies?: Array<{ policyType: string; entries?: AclEntry[] }> };
  const users = await list<Record<string, string>>('AUTH_LIST_USER', 'authenticationEnabled');
  if (users === undefined) return undefined;
  const acls = new Map(
    (await list<Acl>('AUTH_LIST_ACL', 'authorizationEnabled'))?.map((acl) => [acl.subject, acl.policies]),
  );
  return new Map(
    users.map(({ password, username, userStatus, userType }) => {
      const acl = (acls.get(`User:${username}`) ?? []).flatMap(({ entries = [], policyType }) =>
        entries.map((entry) => aclField({ ...entry, policyType })),
      );
      const user = { ...(password && { password }), super: userType === 'Super', enabled: userStatus !== 'disable' };
      return [String(username), { ...user, ...Object.fromEntries(acl) }];
    }),
  );
}

async function quotasAt(requests: AdminRequests, address: string): Promise<Table | undefined> {
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const { body, code } = await requests.ask(address, 'GANTRY_GET_QUOTAS', null, { allowed });
  if (code !== ResponseCode.SUCCESS) return undefined;
  const { quotas } = parseJson(body) as unknown as BrokerQuotas;
  return new Map(
    quotas.map((quota) => [quota.resource, only({ ...quota }, (field) => QUOTA_LIMITS.includes(field as QuotaLimit))]),
  );
}
