// The state of jobs that only Gantry keeps: order by key, retries and dropped jobs. The package that stores this state
// does so with its own client, because a client need not work with brokers that are two releases older.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HOUR_MS, sumBy } from '../../src/common/index.ts';
import { ADMIN, type Deployment } from './deployment.ts';
import { type Client, type Clients, textsOf, WAIT_MS } from './state.ts';

/** The first store format that has each kind of state. */
const SINCE = { orderByKey: 6, delayedRetries: 7, droppedJobs: 9 };

/**
 * How long each mail waits after its failure. From an hour on it waits in the timer, as a delayed retry, and otherwise
 * in a check point. The dropped ones are due first, so they would be seen if they were delivered.
 */
const RETRY_DELAYS_MS: Readonly<Record<string, number>> = {
  'dropped soon': WAIT_MS,
  soon: WAIT_MS + 10_000,
  'dropped late': HOUR_MS + 10_000,
  late: HOUR_MS + 60_000,
};

const isDropped = (body: string): boolean => body.startsWith('dropped');

/** Counts how often a broker's CommitLog, or its DLedger log, has a text. */
function countInLog(store: string, text: string): number {
  const files = readdirSync(store, { recursive: true, encoding: 'utf8' }).filter((path) =>
    /^(commitlog|dledger-\w+.data).\d{20}$/.test(path),
  );
  return sumBy(files, (path) => readFileSync(join(store, path), 'latin1').split(text).length - 1);
}

export class JobState {
  readonly #deployment: Deployment;
  readonly #clients: Clients;
  readonly #storeFormat: number;
  /** The id of each mail that was sent, by its body. */
  readonly #mails = new Map<string, string>();

  constructor(deployment: Deployment, clients: Clients, storeFormat: number) {
    this.#deployment = deployment;
    this.#clients = clients;
    this.#storeFormat = storeFormat;
  }

  /** Stores what the format has, and waits until it is in the files of every broker. */
  async store(client: Client): Promise<void> {
    if (this.#storeFormat >= SINCE.orderByKey) await this.#blockKey(client);
    if (this.#storeFormat >= SINCE.delayedRetries) await this.#failMails(client);
    if (this.#storeFormat >= SINCE.droppedJobs) await this.#dropMails(client);
  }

  /** Asserts that what was left unfinished arrives, and nothing else. The broker's clock must be past all of it. */
  async receive(): Promise<void> {
    if (this.#storeFormat >= SINCE.orderByKey) await this.#receiveByKey();
    if (this.#storeFormat >= SINCE.delayedRetries) await this.#receiveRetries();
    if (this.#storeFormat >= SINCE.droppedJobs) await this.#traceDropped();
  }

  /** Leaves the key `a` unfinished, and `b` finished. The group's offset stays before both, so it can't tell them apart. */
  async #blockKey(client: Client): Promise<void> {
    const clients = this.#clients;
    await clients.createTopic('parcels');
    const admin = await clients.started(new client.AdminClient(clients.options));
    await admin.createSubscriptionGroup('by-key', { order: 'key' }, { brokerAddr: this.#deployment.master });
    await this.#sendParcels('a 0', 'b 0', 'a 1', 'b 1');
    const { consumer, take } = await clients.popper('by-key', 'parcels', true, client);
    const heads = await take(2);
    assert.deepEqual(textsOf(heads), ['a 0', 'b 0']);
    await consumer.ack(heads.find((one) => one.text() === 'b 0')!);
    await consumer.ack((await take(1))[0]!);
    await this.#untilEachStore('the blocked key', (store) => {
      const { table } = JSON.parse(readFileSync(join(store, 'config/gantryKeyOrders.json'), 'utf8'));
      const { open, scanned } = table['parcels@by-key@0'];
      return open === 1 && scanned === 4;
    });
  }

  async #receiveByKey(): Promise<void> {
    const { consumer, take } = await this.#clients.popper('by-key', 'parcels', true);
    const [head] = await take(1);
    // While the first message of `a` is unfinished, a new one of `b` overtakes the second.
    await this.#sendParcels('b 2');
    const overtaking = await take(1);
    assert.deepEqual([head!.text(), ...textsOf(overtaking)], ['a 0', 'b 2'], 'the state of order by key is lost');
    for (const message of [head!, ...overtaking]) await consumer.ack(message);
    assert.deepEqual(textsOf([...(await take(1)), ...(await consumer.receive(16, WAIT_MS, 100))]), ['a 1']);
  }

  async #sendParcels(...bodies: string[]): Promise<void> {
    const producer = await this.#clients.producer();
    for (const body of bodies) await producer.send({ topic: 'parcels', body, shardingKey: body[0]! });
  }

  async #failMails(client: Client): Promise<void> {
    const clients = this.#clients;
    await clients.createTopic('mails');
    const producer = await clients.producer();
    for (const body of Object.keys(RETRY_DELAYS_MS)) {
      if (isDropped(body) && this.#storeFormat < SINCE.droppedJobs) continue;
      this.#mails.set(body, (await producer.send({ topic: 'mails', body })).msgId);
    }
    const failed = new Set<string>();
    const worker = new client.Worker({
      ...clients.options,
      group: 'mailer',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      retryDelayMs: (message) => RETRY_DELAYS_MS[message.text()],
      handler(message) {
        failed.add(message.text());
        throw new Error('the mail server is down');
      },
    });
    worker.subscribe('mails');
    await clients.started(worker);
    await this.#deployment.until('the failure of each mail', async () => failed.size === this.#mails.size);
    await worker.close();
    const delayed = [...failed].filter((body) => RETRY_DELAYS_MS[body]! >= HOUR_MS).length;
    await this.#untilEachStore(
      'the delayed retries',
      (store) => countInLog(store, 'REAL_TOPIC\u0001%RETRY%mailer') >= delayed,
    );
  }

  async #receiveRetries(): Promise<void> {
    const { consumer, take } = await this.#clients.popper('mailer', 'mails');
    const retries = [...(await take(2)), ...(await consumer.receive(16, WAIT_MS, 100))];
    assert.deepEqual(textsOf(retries), ['late', 'soon'], `the retries are [${textsOf(retries)}]`);
    for (const retry of retries) {
      const { msgId, reconsumeTimes } = retry;
      assert.deepEqual({ msgId, reconsumeTimes }, { msgId: this.#mails.get(retry.text()), reconsumeTimes: 1 });
    }
  }

  #droppedIds(): string[] {
    return [...this.#mails].flatMap(([body, msgId]) => (isDropped(body) ? msgId : []));
  }

  async #dropMails(client: Client): Promise<void> {
    const admin = await this.#clients.started(new client.AdminClient(this.#clients.options));
    const ids = this.#droppedIds();
    await this.#deployment.until(
      'the waiting jobs',
      async () => (await admin.listJobs('mailer')).waiting === this.#mails.size,
    );
    for (const msgId of ids) assert.equal((await admin.dropJobs('mailer', { msgId })).changed, 1);
    await this.#untilEachStore(
      'the notes of dropped jobs',
      (store) => countInLog(store, 'GANTRY_DROPPED_BY') >= ids.length,
    );
  }

  /** Without its note, a dropped job would look like one that was consumed. */
  async #traceDropped(): Promise<void> {
    const admin = await this.#clients.admin();
    for (const msgId of this.#droppedIds()) {
      await this.#deployment.until('a trace that says who has dropped the job', async () => {
        const { messages } = await admin.traceMessage(msgId, 'mails');
        const fate = messages[0]?.groups.find(({ group }) => group === 'mailer');
        return fate?.droppedBy?.includes(ADMIN.accessKey) || Promise.reject(new Error(`it says: ${fate?.text}`));
      });
    }
  }

  async #untilEachStore(what: string, isStored: (store: string) => boolean): Promise<void> {
    for (const { name, store } of this.#deployment.brokers) {
      await this.#deployment.until(`${what} in the files of ${name}`, async () => isStored(store));
    }
  }
}
