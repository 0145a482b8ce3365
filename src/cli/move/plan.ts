// Reads from the cluster how far a topic has moved, what the target lacks, and what can't be promised.

import {
  ACL,
  type AclEntry,
  ATTRIBUTE,
  type BrokerDefinitions,
  type Change,
  changesFor,
  checksUsers,
  type Definition,
  fitted,
  holdersOf,
  type Kind,
  lossesAt,
  only,
  PLACEMENT,
  prefixed,
  readDefinitions,
  unmet,
} from '../../client/definitions/index.ts';
import { withoutMaster } from '../../client/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, Perm } from '../../protocol/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import { CommandFailure } from '../../server/terminal/index.ts';
import type { Cluster } from '../cluster.ts';
import type { WaitOptions } from '../waiting.ts';
import { orderReason, type Reader, readersAt } from './readers.ts';

export interface MoveOptions extends WaitOptions {
  to: string;
  from?: string[];
  yes?: boolean;
  force?: boolean;
  unordered?: boolean;
  grace: number;
}

interface Parties {
  readonly topic: string;
  readonly target: BrokerDefinitions;
  /** Those that still take sends come first. */
  readonly sources: readonly BrokerDefinitions[];
  readonly readers: readonly Reader[];
}

export interface MovePlan extends Parties {
  readonly stage: 'copy' | 'close' | 'wait';
  readonly changes: readonly Change[];
  /** If there is one, nobody may read the target until the sources are consumed. */
  readonly orderReasons: readonly string[];
  readonly caveats: readonly string[];
  /** Sends would fail for these reasons, so the move needs --force. */
  readonly obstacles: readonly string[];
}

/** Clients notice if the target differs in one of these. */
const NOTICED_SETTINGS = [
  'messageDelayLevel',
  'maxMessageSize',
  'enablePropertyFilter',
  'timerWheelEnable',
  'rejectTransactionMessage',
];

export function permAt({ stored }: BrokerDefinitions, topic: string): number {
  return Number(stored.topics.get(topic)?.['perm'] ?? 0);
}

/** @throws CommandFailure if the topic can't be moved. */
export async function planMove(cluster: Cluster, topic: string, options: MoveOptions): Promise<MovePlan> {
  const route = await cluster.admin.topicRoute(topic);
  if (route === undefined) throw new CommandFailure(`there is no topic ${topic}; see "gantry topics"`);
  if (route.orderTopicConf)
    throw new CommandFailure(
      `the name servers fix the queues of ${topic} (ORDER_TOPIC_CONFIG), so producers would not follow`,
    );
  const routes = await cluster.routes();
  const read = async (name: string): Promise<BrokerDefinitions> => {
    const master = routes.brokers.find(
      ({ address, brokerId, brokerName }) => brokerId === MASTER_ID && [brokerName, address].includes(name),
    );
    if (master === undefined) throw new CommandFailure(`the name server knows no master named ${name}`);
    return readDefinitions(cluster, master);
  };
  const target = await read(options.to);
  const others = route.queueDatas.map(({ brokerName }) => brokerName).filter((name) => name !== target.brokerName);
  const unknownSource = options.from?.find((name) => !others.includes(name));
  if (unknownSource !== undefined)
    throw new CommandFailure(`${topic} cannot move from ${unknownSource}; see "gantry topics route ${topic}"`);
  const isOpen = (broker: BrokerDefinitions): boolean => (permAt(broker, topic) & Perm.WRITE) !== 0;
  const sources = await Promise.all([...new Set(options.from ?? others.sort())].map(read));
  sources.sort((a, b) => Number(isOpen(b)) - Number(isOpen(a)));
  for (const broker of [...sources, target]) refuseSpecial(broker, topic);
  const readers = (await Promise.all(sources.map((source) => readersAt(cluster, source, topic)))).flatMap(
    (one) => one.readers,
  );
  const halfway = readers.find(({ source, unread }) => unread > 0 && !(permAt(source, topic) & Perm.READ))?.source
    .brokerName;
  if (halfway !== undefined)
    throw new CommandFailure(
      `${topic} is on its way to ${halfway}, which holds newer messages; finish that move first`,
    );
  // A source that is down is in no route, and may hold the older messages.
  const [away] = options.from === undefined ? withoutMaster({ ...routes, stopped: [] }) : [];
  if (permAt(target, topic) === Perm.WRITE && (sources.length === 0 || away !== undefined) && !options.force)
    throw new CommandFailure(
      `${away ?? 'the source'} is away, and may hold older messages of ${topic}; start it, or add --force`,
    );

  const parties = { topic, target, sources, readers };
  const stage = !isOpen(target) ? 'copy' : sources.some(isOpen) ? 'close' : 'wait';
  const { changes, losses } = copiesFor(parties, stage === 'wait');
  const isReadAlready = stage === 'wait' && (permAt(target, topic) & Perm.READ) !== 0;
  const orderReasons = options.unordered || isReadAlready ? [] : await reasonsForOrder(cluster, parties, options);
  const caveats = new Set([...losses, ...caveatsOf(parties), ...trialCaveats(parties)]);
  if (orderReasons.length > 0) {
    caveats.add('Two producers of one key may have routes of different age, so their messages can change places.');
    const writable = route.queueDatas.filter(({ perm }) => perm & Perm.WRITE);
    if (writable.length > 1)
      caveats.add(
        'Several brokers take sends. A key that changes between two readable queues, or two of the target, can be overtaken.',
      );
  }
  return {
    ...parties,
    stage,
    changes,
    orderReasons,
    caveats: [...caveats],
    obstacles: stage === 'wait' ? [] : [...new Set(obstaclesOf(parties))],
  };
}

function refuseSpecial({ staticTopics, stored, topics }: BrokerDefinitions, topic: string): void {
  const definition = topics.get(topic);
  let why: string | undefined;
  if (staticTopics.has(topic)) why = 'is a static topic; "gantry topics static" moves its queues';
  else if (definition === undefined && stored.topics.has(topic)) why = 'belongs to its broker';
  else if (definition?.[`${ATTRIBUTE}cleanup.policy`] === 'COMPACTION')
    why = 'is compacted, and the latest values of its keys would stay behind';
  else if (definition?.[`${ATTRIBUTE}message.type`] === 'LITE')
    why = 'has lite topics, which are bound to their brokers';
  if (why !== undefined) throw new CommandFailure(`${topic} cannot be moved: it ${why}`);
}

async function reasonsForOrder(
  cluster: Cluster,
  { readers, sources, target, topic }: Parties,
  { ignore = [] }: MoveOptions,
): Promise<string[]> {
  if (permAt(target, topic) === Perm.WRITE) return ['the move has begun that way'];
  const definitions = sources.map(({ topics }): Definition => topics.get(topic) ?? {});
  if (definitions.some((one) => one['order'] || one[`${ATTRIBUTE}message.type`] === 'FIFO'))
    return [`${topic} is an ordered topic`];
  const reasons = await Promise.all(
    readers.filter(({ group }) => !ignore.includes(group)).map((reader) => orderReason(cluster, reader)),
  );
  return [...new Set(reasons.filter((reason) => reason !== undefined))];
}

/** Once the sources are closed, the target's own settings are the newer ones, so `onlyMissing` leaves them alone. */
function copiesFor(parties: Parties, onlyMissing: boolean): { changes: Change[]; losses: string[] } {
  const { readers, sources, target, topic } = parties;
  const changes: Change[] = [];
  const losses: string[] = [];
  const open = sources.filter((source) => permAt(source, topic) & Perm.WRITE);
  const copy = (kind: Kind, name: string, more: Definition = {}): void => {
    const model = holdersOf(open, kind, name)[0] ?? holdersOf(sources, kind, name)[0];
    const present = target[kind].get(name);
    if (model === undefined || (present !== undefined && (onlyMissing || kind === 'quotas'))) return;
    const all = only(model[kind].get(name)!, (field) => !PLACEMENT.includes(field));
    // A user keeps what it has on the target. Others keep what the source can't express, such as order by key.
    const wanted =
      kind === 'users'
        ? only(all, (field) => present === undefined || (field.startsWith(ACL) && !(field in present)))
        : unmet(all, present && fitted(present, model.product));
    if (kind === 'users' && present === undefined && all['password'] === undefined) return;
    losses.push(...lossesAt(target, kind, name, all));
    changes.push(...changesFor(target, kind, name, { ...wanted, ...more }, model));
  };
  const [users, groups] = [usersOf(parties), [...new Set(readers.map(({ group }) => group))]];
  for (const name of users) copy('users', name);
  for (const name of groups) copy('groups', name);
  for (const name of [
    `Topic:${topic}`,
    ...groups.map((group) => `Group:${group}`),
    ...users.map((user) => `User:${user}`),
  ])
    copy('quotas', name);
  // With the same number of queues, a producer's selector gives each key the queue id that it had.
  const writeQueues = Math.max(
    1,
    ...(open.length > 0 ? open : sources).map(({ topics }) => Number(topics.get(topic)?.['writeQueues'] ?? 0)),
  );
  const readQueues = Math.max(writeQueues, Number(target.topics.get(topic)?.['readQueues'] ?? 0));
  const perm = permAt(target, topic);
  copy('topics', topic, perm & Perm.WRITE ? {} : { readQueues, writeQueues, perm });
  return { changes, losses };
}

/** Returns the users who may use the topic or one of its groups. */
function usersOf({ readers, sources, topic }: Parties): string[] {
  const resources = [`Topic:${topic}`, ...readers.map(({ group }) => `Group:${group}`)];
  const matches = ({ decision, resource }: AclEntry): boolean =>
    decision === 'Allow' &&
    resources.some((one) => (resource.endsWith('*') ? one.startsWith(resource.slice(0, -1)) : one === resource));
  const names = new Set<string>();
  for (const { settings, users } of sources) {
    const allowsAll = settings.get('authorizationEnabled') !== 'true' && settings.get('aclEnable') !== 'true';
    for (const [name, user] of users) {
      if (allowsAll || user['super'] || prefixed(user, ACL).some(([, entry]) => matches(entry as AclEntry)))
        names.add(name);
    }
  }
  return [...names];
}

function* obstaclesOf(parties: Parties): Iterable<string> {
  const { sources, target } = parties;
  const permission = Number(target.settings.get('brokerPermission') ?? 6);
  if (!(permission & Perm.WRITE && permission & Perm.READ))
    yield `${target.brokerName} has brokerPermission=${permission}`;
  if (!checksUsers(target.settings)) return;
  const names = target.lacks.includes('users') ? [] : usersOf(parties);
  for (const { brokerName, settings, users } of sources) {
    if (!checksUsers(settings)) yield `${target.brokerName} checks users and ${brokerName} does not`;
    for (const name of names.filter((one) => users.has(one))) {
      const [password, there] = [users.get(name)!['password'], target.users.get(name)];
      if (there === undefined && password === undefined)
        yield `the password of ${name} cannot be read from ${brokerName}`;
      else if (password && there?.['password'] && there['password'] !== password)
        yield `${name} has another password on ${target.brokerName}`;
    }
  }
}

function* caveatsOf({ readers, sources, target }: Parties): Iterable<string> {
  const to = target.brokerName;
  for (const { group, isBroadcasting } of readers) {
    if (isBroadcasting)
      yield `${group} broadcasts. Its members keep their own offsets, so they are not waited for, and may skip the first messages on ${to}.`;
  }
  for (const { brokerName, lacks, product, settings } of sources) {
    if (checksUsers(settings) && !checksUsers(target.settings))
      yield `${brokerName} checks users and ${to} does not, so anybody can use the topic there.`;
    if (checksUsers(settings) && lacks.includes('users'))
      yield `The rights in the plain_acl.yml of ${brokerName} cannot be read from here. Give ${to} the same users first.`;
    if (target.product === 'RocketMQ 4' && product !== 'RocketMQ 4')
      yield `${to} is RocketMQ 4, which serves no gRPC clients, pops or delivery times.`;
    for (const key of NOTICED_SETTINGS) {
      const [old, next] = [settings.get(key), target.settings.get(key)];
      if (old !== undefined && next !== undefined && old !== next)
        yield `${key} is ${old} on ${brokerName}, but ${next} on ${to}.`;
    }
  }
}

function* trialCaveats({ sources, target }: Parties): Iterable<string> {
  const isTrial = target.product === 'Gantry' && sources.some(({ product }) => product !== 'Gantry');
  if (isTrial && permAt(target, AUTO_CREATE_TOPIC_KEY_TOPIC) & Perm.WRITE)
    yield `${target.brokerName} offers ${AUTO_CREATE_TOPIC_KEY_TOPIC}, so it attracts the new topics of other teams. Start a trial broker with autoCreateTopicEnable=false, on an empty store.`;
}
