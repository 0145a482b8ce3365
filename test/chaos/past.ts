// Gives a broker group a past before the load begins: state that its log no longer tells, because the files have expired
// or a topic was deleted. A replica on a new disk can't derive that from the log, and must have it all the same.

import assert from 'node:assert/strict';
import type { AdminRequests } from '../../src/client/index.ts';
import { errorText } from '../../src/common/index.ts';
import { decodeMessages, propertiesTextInJavaOrder } from '../../src/message/index.ts';
import { until } from '../interop/wait.ts';
import type { Plan } from './plan.ts';
import type { Server } from './server.ts';
import { LOG_FILE_BYTES, type Servers } from './servers.ts';
import { logRange } from './stores.ts';

const IDLE_MESSAGES = 7;
const KEYS = ['a', 'b', 'c'];
/** The load uses the second delay level, so the queue of the first stays idle. */
const DELAYED = { DELAY: '1' };
const FILLER_BYTES = 200_000;
const RESERVED_HOURS = 72;
const LIMIT_MS = 60_000;

export class Past {
  readonly #requests: AdminRequests;
  readonly #brokers: readonly Server[];
  readonly #hasUsers: boolean;

  constructor({ credentials, groups, requests }: Servers) {
    this.#requests = requests;
    this.#brokers = groups[0]!;
    this.#hasUsers = credentials !== undefined;
  }

  async make({ firstProgram }: Plan, master: string): Promise<void> {
    for (const topic of ['idle', 'deleted', 'again', 'filler']) await this.#create(master, topic);
    await this.#create(master, 'compacted', '+cleanup.policy=COMPACTION');
    await this.#onAll('the topic compacted', async (addr) => (await this.#topics(addr)).includes('compacted'));
    for (let n = 1; n < IDLE_MESSAGES; n++) await this.#send(master, 'idle', `${n}`);
    await this.#send(master, 'idle', 'delayed', DELAYED);
    for (const key of KEYS) await this.#send(master, 'compacted', key, { KEYS: key });
    await this.#onAll('the delayed message', async (addr) => (await this.#end(addr, 'idle')) === IDLE_MESSAGES);
    await this.#expire(master);

    // The records of these two stay in the log.
    for (const topic of ['deleted', 'again']) {
      await this.#send(master, topic, 'old');
      await this.#requests.ask(master, 'DELETE_TOPIC_IN_BROKER', { topic });
    }
    await this.#create(master, 'again');
    await this.#send(master, 'again', 'new');
    if (!this.#hasUsers) return;
    const body = JSON.stringify({ username: 'application', password: 'chaos-application-1', userType: 'Normal' });
    // Earlier versions copy no users, so their operators create each on all members.
    for (const addr of firstProgram === undefined ? [master] : this.#brokers.map((broker) => broker.addr)) {
      await this.#requests.ask(addr, 'AUTH_CREATE_USER', { username: 'application' }, { body });
    }
  }

  /** Returns one line for each thing that a broker does not know. In a healthy group, any of them could lead now. */
  async problems(): Promise<string[]> {
    const problems: string[] = [];
    for (const { addr, name } of this.#brokers) {
      const expect = async (what: string, asked: Promise<unknown>, wanted: unknown): Promise<void> => {
        const [found, right] = [await asked.catch(errorText), wanted].map((value) => JSON.stringify(value));
        if (found !== right) problems.push(`${name} has ${found} as ${what}, and not ${right}`);
      };
      await expect('the end of an expired queue', this.#end(addr, 'idle'), IDLE_MESSAGES);
      await expect('a compacted topic', this.#bodies(addr, 'compacted'), KEYS);
      await expect('a topic that was deleted and made again', this.#bodies(addr, 'again'), ['new']);
      await expect('the end of a deleted topic', this.#end(addr, 'deleted'), 0);
      const deleted = this.#topics(addr).then((topics) => topics.filter((topic) => topic === 'deleted'));
      await expect('the deleted topics in its table', deleted, []);
      if (!this.#hasUsers) continue;
      const user = this.#requests.json<{ username: string }>(addr, 'AUTH_GET_USER', { username: 'application' });
      await expect(
        'a user',
        user.then((found) => found?.username),
        'application',
      );
    }
    return problems;
  }

  /** Checks that the present master goes on where the expired queues have ended. `problems` is not valid afterwards. */
  async assertContinues(master: string): Promise<void> {
    await this.#send(master, 'idle', 'last', DELAYED);
    await until(
      'the last delayed message',
      async () => (await this.#bodies(master, 'idle')).includes('last'),
      LIMIT_MS,
    );
    assert.equal(await this.#end(master, 'idle'), IDLE_MESSAGES + 1, 'the end of the idle queue');
  }

  /** Fills two files of the log, and has all brokers remove them, as retention does after three days. */
  async #expire(master: string): Promise<void> {
    const minimum = 2 * LOG_FILE_BYTES;
    while ((await logRange(this.#requests, master)).end <= minimum) {
      await this.#send(master, 'filler', 'f'.repeat(FILLER_BYTES));
    }
    await this.#onAll('the expiry of two files', async (addr) => {
      await this.#reserve(addr, 0);
      await this.#requests.ask(addr, 'DELETE_EXPIRED_COMMITLOG', null);
      return (await logRange(this.#requests, addr)).begin >= minimum;
    });
    for (const { addr } of this.#brokers) await this.#reserve(addr, RESERVED_HOURS);
  }

  #reserve(addr: string, hours: number): Promise<unknown> {
    return this.#requests.ask(addr, 'UPDATE_BROKER_CONFIG', null, { body: `fileReservedTime=${hours}` });
  }

  /** A failed look counts as "not yet". */
  async #onAll(what: string, holds: (addr: string) => Promise<boolean>): Promise<void> {
    await Promise.all(
      this.#brokers.map(({ addr, name }) =>
        until(`${what} on ${name}`, () => holds(addr).catch(() => false), LIMIT_MS),
      ),
    );
  }

  #create(addr: string, topic: string, attributes = ''): Promise<unknown> {
    const queues = { readQueueNums: 1, writeQueueNums: 1, perm: 6 };
    const rest = { defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG', order: false };
    return this.#requests.ask(addr, 'UPDATE_AND_CREATE_TOPIC', { topic, attributes, ...queues, ...rest });
  }

  #send(addr: string, topic: string, body: string, properties: Record<string, string> = {}): Promise<unknown> {
    const i = propertiesTextInJavaOrder(new Map(Object.entries(properties)));
    const header = { a: 'past', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0, i };
    return this.#requests.ask(addr, 'SEND_MESSAGE_V2', header, { body });
  }

  async #end(addr: string, topic: string): Promise<number> {
    return Number((await this.#requests.ask(addr, 'GET_MAX_OFFSET', { topic, queueId: 0 })).ext['offset']);
  }

  async #topics(addr: string): Promise<string[]> {
    const table = await this.#requests.json<{ topicConfigTable: object }>(addr, 'GET_ALL_TOPIC_CONFIG');
    return Object.keys(table!.topicConfigTable);
  }

  /** Reads a queue from its beginning, and follows the broker's corrections of the offset. */
  async #bodies(addr: string, topic: string): Promise<string[]> {
    const bodies: string[] = [];
    for (let queueOffset = 0; ;) {
      const fields = { consumerGroup: 'TOOLS_CONSUMER', topic, queueId: 0, queueOffset, maxMsgNums: 32 };
      const { next, records } = await this.#requests.pull(addr, fields);
      for (const { body } of decodeMessages(records)) bodies.push(Buffer.from(body).toString());
      if (next <= queueOffset) return bodies;
      queueOffset = next;
    }
  }
}
