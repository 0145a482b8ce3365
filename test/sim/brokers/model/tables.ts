// What an operator sets: groups, topics' settings, request modes, live settings, limits, users and their permissions.
// Each has the value that was last set with success.

import assert from 'node:assert/strict';
import { parseJson, ResponseCode } from '../../../../src/remoting/index.ts';
import type { RequestName } from '../operator.ts';
import { createGroup, createTopic, deleteGroup, type Feature, type FeatureContext, pick } from './feature.ts';

/** One thing that an operator can set. */
interface Entry {
  readonly name: string;
  /** The first is what a new broker has. */
  readonly values: readonly string[];
  write(value: string): Promise<unknown>;
  read(): Promise<unknown>;
}

const NONE = 'none';
const READERS = { group: 'readers', topic: 'notes' };
const SHOP = { accessKey: 'shop', secretKey: 'shop-password' };

function entriesOf(world: FeatureContext): Entry[] {
  const { operator, setUp } = world;
  const field = async (request: RequestName, ...path: string[]): Promise<unknown> => {
    const table: unknown = parseJson((await operator.ask(request, null)).body);
    return path.reduce((value, key) => (value as Record<string, unknown> | undefined)?.[key], table);
  };
  const change = (request: RequestName, body: string): Promise<void> =>
    operator.change(request, (master) => operator.requests.ask(master, request, null, { body }));
  return [
    {
      name: 'the retries of a group',
      values: [NONE, '3', '5'],
      write: (value) =>
        value === NONE ? deleteGroup(world, 'guests') : createGroup(world, 'guests', { retryMaxTimes: Number(value) }),
      read: () => field('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', 'subscriptionGroupTable', 'guests', 'retryMaxTimes'),
    },
    {
      name: 'the number of queues of a topic',
      values: ['1', '2', '3'],
      write: (value) => createTopic(world, 'notes', Number(value)),
      read: () => field('GET_ALL_TOPIC_CONFIG', 'topicConfigTable', 'notes', 'writeQueueNums'),
    },
    {
      name: 'the request mode',
      values: [NONE, 'POP', 'PULL'],
      write: (value) => {
        const body = { topic: 'notes', consumerGroup: 'readers', mode: value, popShareQueueNum: 0 };
        return operator.ask('SET_MESSAGE_REQUEST_MODE', null, body);
      },
      read: () => field('GET_ALL_MESSAGE_REQUEST_MODE', 'messageRequestModeMap', 'notes', 'readers', 'mode'),
    },
    {
      name: 'the live setting timerCongestNumEachSlot',
      values: ['2147483647', '260000', '270000'],
      write: (value) => change('UPDATE_BROKER_CONFIG', `timerCongestNumEachSlot=${value}\n`),
      read: async () =>
        (await operator.insist('config get', (at) => operator.requests.settings(at))).get('timerCongestNumEachSlot'),
    },
    {
      name: 'the limit of cold reads',
      values: [NONE, '1000000', '2000000'],
      write: (value) =>
        value === NONE
          ? change('REMOVE_COLD_DATA_FLOW_CTR_CONFIG', 'readers')
          : change('UPDATE_COLD_DATA_FLOW_CTR_CONFIG', `readers=${value}\n`),
      read: () => field('GET_COLD_DATA_FLOW_CTR_INFO', 'configTable', 'readers'),
    },
    {
      name: 'the permission of a group to read a topic',
      values: ['true', 'false'],
      write: (readable) => operator.ask('UPDATE_AND_GET_GROUP_FORBIDDEN', { ...READERS, readable }),
      read: async () =>
        !(await field('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', 'forbiddenTable', READERS.group, READERS.topic)),
    },
    ...(setUp.hasUsers ? [userOf(world)] : []),
  ];
}

/** The value says whether the user exists, and whether it may send. It is read by sending as that user. */
function userOf({ operator, time }: FeatureContext): Entry {
  const { requests } = operator;
  const username = SHOP.accessKey;
  const subject = `User:${username}`;
  return {
    name: 'the right of a user to send',
    values: [NONE, 'Allow', 'Deny'],
    write: (decision) =>
      operator.change('changing a user', async (master) => {
        if (decision === NONE) return await requests.ask(master, 'AUTH_DELETE_USER', { username });
        const exists = (await requests.ask(master, 'AUTH_GET_USER', { username })).body.length > 0;
        const user = JSON.stringify({ username, password: SHOP.secretKey });
        await requests.ask(master, exists ? 'AUTH_UPDATE_USER' : 'AUTH_CREATE_USER', { username }, { body: user });
        const policies = [{ entries: [{ resource: 'Topic:notes', actions: ['Pub'], decision }] }];
        return await requests.ask(
          master,
          'AUTH_UPDATE_ACL',
          { subject },
          { body: JSON.stringify({ subject, policies }) },
        );
      }),
    read: () =>
      operator.insist('sending as a user', async (master) => {
        const fields = { a: 'shop', b: 'notes', c: 'TBW102', d: 1, e: 0, f: 0, g: time.now, h: 0, i: '' };
        const more = { body: 'note', allowed: [ResponseCode.NO_PERMISSION] };
        const { code } = await operator.askAs(SHOP, (user) => user.ask(master, 'SEND_MESSAGE_V2', fields, more));
        if (code === ResponseCode.SUCCESS) return 'Allow';
        return (await requests.ask(master, 'AUTH_GET_USER', { username })).body.length > 0 ? 'Deny' : NONE;
      }),
  };
}

export class Tables implements Feature {
  state: Map<string, string>;
  readonly #world: FeatureContext;
  readonly #entries: Entry[];

  constructor(world: FeatureContext) {
    this.#world = world;
    this.#entries = entriesOf(world);
    this.state = new Map(this.#entries.map(({ name, values }) => [name, values[0]!]));
  }

  async create(): Promise<void> {
    await createTopic(this.#world, 'notes', 1);
    await createGroup(this.#world, 'readers');
  }

  async step(): Promise<void> {
    const { random, trace } = this.#world;
    const { name, values, write } = pick(random, this.#entries);
    const value = pick(random, name === 'the request mode' ? values.slice(1) : values);
    await write(value);
    trace?.(`${name} is set to ${value}`);
    this.state.set(name, value);
  }

  async audit(): Promise<void> {
    for (const { name, read } of this.#entries) {
      const found = String((await read()) ?? NONE);
      const expected = this.state.get(name);
      assert.equal(found, expected, `${name} is ${found}, but was set to ${expected}`);
    }
  }
}
