// A store in which the newest features were used goes to the latest release or to RocketMQ, and comes back. The steps
// are those of "Roll back" in docs/operate/upgrade.md and of "Roll back to Java" in docs/start/from-java.md.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminClient, Producer, PullConsumer, Worker, type WorkerOptions } from '../../../src/client/index.ts';
import { portOf } from '../../../src/common/free-ports.test.support.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { Store } from '../../../src/entry/store.ts';
import { Gantry } from '../../monitoring/gantry.ts';
import { shiftingOption } from '../../promises/deployment.ts';
import { KILLED_JOBS_CONF, rollBackKilledJobs } from '../../promises/killed-jobs.ts';
import { build, RELEASES } from '../../promises/releases.ts';
import { ACL_CONF, ADMIN, SHOP } from '../../security/configured-cluster.ts';
import { GANTRY_ENTRY, GantrySystem } from '../gantry-system.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { type BrokerOptions, type RunningBroker, SMALL_FILES } from '../system.ts';
import { until } from '../wait.ts';

const DEFINITIONS = `
topics:
  orders: { queues: 1 }
  jobs: { queues: 1 }
  events: { queues: 1 }
  reminders: { queues: 1 }
  news: { queues: 1 }
  moved: { queues: 1 }
  deleted: { queues: 1 }
groups:
  shipping: { orderly: key }
  forgotten: { orderly: key }
  billing: { retries: 3 }
  reader: { retries: 3 }
users:
  shop:
    password: { env: SHOP }
    acl:
      - { resource: "Topic:orders", allow: [Pub] }
`;
/** Both are ordered by key. The operator changes only the first to order by queue, as the manual asks. */
const ORDERED = ['shipping', 'forgotten'];
const KEYS = ['fine', 'failing', 'poison', 'slow'];
const CONF = { ...ACL_CONF, recallMessageEnable: true };
const FOUNDER = JSON.stringify({ username: 'founder', password: 'founder-secret' });

const buildRelease = () => build(RELEASES.at(-1)!.commit);
const keyOf = (body: string): string => body.split(' ')[0]!;

/** The operator and the programs of one store. They are today's, whichever broker serves it. */
class Shop {
  readonly gantry: Gantry;
  /** The bodies that were sent to `orders`. */
  readonly orders: string[] = [];
  /** Each call of a handler that began, and each that succeeded, as `group/body`. */
  readonly began: string[] = [];
  readonly finished: string[] = [];
  readonly #options;
  readonly #clients: Array<{ close(): Promise<void> }> = [];

  constructor(namesrvAddr: string) {
    const keys = { ROCKETMQ_ACCESS_KEY: ADMIN.accessKey, ROCKETMQ_SECRET_KEY: ADMIN.secretKey };
    this.gantry = new Gantry(namesrvAddr, { ...keys, SHOP: SHOP.secretKey } as Record<string, string>);
    this.#options = { namesrvAddr, credentials: ADMIN, logger: silentLogger, requestTimeoutMs: 30_000 };
  }

  producer(): Promise<Producer> {
    return this.#started(new Producer({ ...this.#options, group: 'shop', sendTimeoutMs: 30_000 }));
  }

  /** Sends one more order for each key, and returns the ids. */
  async order(producer: Producer): Promise<string[]> {
    const ids = [];
    for (const shardingKey of KEYS) {
      const body = `${shardingKey} ${Math.floor(this.orders.length / KEYS.length)}`;
      ids.push((await producer.send({ topic: 'orders', body, shardingKey })).msgId);
      this.orders.push(body);
    }
    return ids;
  }

  /** The second message of the key `failing` fails if `retryDelayMs` is given. */
  workSpread(group: string, retryDelayMs = 0): Promise<Worker> {
    const handler: WorkerOptions['handler'] = (message) => {
      this.began.push(`${group}/${message.text()}`);
      if (retryDelayMs && message.text() === 'failing 1') throw new Error('out of stock');
      this.finished.push(`${group}/${message.text()}`);
    };
    const kind = ORDERED.includes(group) && ({ order: 'key' } as const);
    const worker = new Worker({ ...this.#options, ...kind, group, handler, retryDelayMs });
    worker.subscribe('spread');
    return this.#started(worker);
  }

  /** With `hasTroubles`, the first message of the key `slow` hangs, and those of `failing` and `poison` fail. */
  work(group: string, hasTroubles: boolean): Promise<Worker> {
    const handler: WorkerOptions['handler'] = async (message) => {
      const body = message.text();
      this.began.push(`${group}/${body}`);
      if (hasTroubles && body === 'slow 0') await new Promise(() => {});
      if (hasTroubles && ['failing 0', 'poison 0'].includes(body)) throw new Error('out of stock');
      this.finished.push(`${group}/${body}`);
    };
    const isOrdered = ORDERED.includes(group);
    const kind = isOrdered ? ({ order: 'key' } as const) : { maxReconsumeTimes: hasTroubles ? 0 : 3 };
    const worker = new Worker({
      ...this.#options,
      ...kind,
      group,
      handler,
      popInvisibleTime: 10_000,
      closeTimeoutMs: 0,
    });
    worker.subscribe(isOrdered ? 'orders' : 'jobs');
    return this.#started(worker);
  }

  attempts(call: string): number {
    return this.began.filter((one) => one === call).length;
  }

  untilFinished(group: string, bodies: readonly string[]): Promise<boolean> {
    return until(`${group} has finished ${bodies}`, () =>
      bodies.every((one) => this.finished.includes(`${group}/${one}`)),
    );
  }

  /** The bodies of a topic's messages. */
  async read(topic: string): Promise<string[]> {
    const admin = await this.#started(new AdminClient(this.#options));
    const reader = await this.#started(new PullConsumer({ ...this.#options, group: 'reader', autoCommit: false }));
    const queues = await admin.topicStats(topic);
    await reader.assign(queues.map(({ queue }) => queue));
    for (const { queue } of queues) reader.seek(queue, 0);
    const bodies: string[] = [];
    await until(`all of ${topic} is read`, async () => {
      bodies.push(...(await reader.poll(100)).map((message) => message.text()));
      return bodies.length >= queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
    });
    await Promise.all([admin.close(), reader.close()]);
    return bodies;
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }

  async #started<Client extends { start(): Promise<void>; close(): Promise<void> }>(client: Client): Promise<Client> {
    this.#clients.push(client);
    await client.start();
    return client;
  }
}

async function administer(env: Env, shop: Shop, producer: Producer): Promise<void> {
  const { gantry } = shop;
  const file = join(env.dir, 'definitions.yaml');
  writeFileSync(file, DEFINITIONS);
  await gantry.run(`definitions apply ${file} --yes`);
  for (const topic of ['events', 'news', 'moved', 'deleted']) {
    for (const body of ['first', 'second']) await producer.send({ topic, body });
  }
  for (const topic of ['events', 'news']) await gantry.run(`consume ${topic} --group audit --from-start --count 1`);
  await gantry.run('groups unsubscribe audit news');
  await gantry.run('groups set billing --handler-minutes 10');
  await gantry.run('quotas set Topic:orders --send-messages 100 --burst 30s');
  await gantry.run('users delete founder');
  await gantry.run('topics delete deleted');
}

/** Leaves blocked keys with finished messages behind them, leases, and dead letters of which some are replayed. */
async function leaveWork(shop: Shop, producer: Producer): Promise<void> {
  const poisonId = (await shop.order(producer))[KEYS.indexOf('poison')];
  await shop.order(producer);
  for (const key of KEYS) await producer.send({ topic: 'jobs', body: `${key} 0` });
  const shipping = await shop.work('shipping', true);
  await shop.work('forgotten', true);
  const billing = await shop.work('billing', true);
  for (const group of ORDERED) {
    await until(`${group} tries again`, () => shop.attempts(`${group}/poison 0`) > 1);
    await shop.gantry.run(`dead-letters move ${group} ${poisonId} --yes`);
    shop.finished.push(`${group}/poison 0`);
    await shop.untilFinished(group, ['fine 1', 'poison 1']);
  }
  await until('billing has two dead letters', async () => /^billing +2\b/m.test(await shop.gantry.run('dead-letters')));
  await until('billing has a lease', () => shop.attempts('billing/slow 0') > 0);
  billing.pause();
  await shop.gantry.run('dead-letters replay billing');

  await shop.gantry.run('groups set shipping --orderly queue');
  await shipping.close();
  const attempts = shop.attempts('shipping/failing 0');
  await shop.work('shipping', true);
  await shop.order(producer);
  await until('the queue of shipping is blocked', () => shop.attempts('shipping/failing 0') > attempts);
  await shop.untilFinished('forgotten', ['fine 2', 'poison 2']);
}

/** What is taken back is due first, so it would be seen if it were delivered. */
async function leaveReminders(shop: Shop, producer: Producer): Promise<void> {
  const topic = 'reminders';
  const { msgId } = await producer.send({ topic, body: 'cancelled', delayLevel: 1 });
  await shop.gantry.run(`cancel ${topic} ${msgId} --yes`);
  await producer.send({ topic, body: 'delayed', delayLevel: 1 });
  const { recallHandle } = await producer.send({ topic, body: 'recalled', delayMs: 20_000 });
  await producer.recall(topic, recallHandle!);
  await producer.send({ topic, body: 'timed', delayMs: 22_000 });
}

/** Every unfinished order arrives, and none before its predecessor of the same key. */
async function finishOrders(shop: Shop): Promise<void> {
  for (const group of ORDERED) {
    const unfinished = shop.orders.filter((body) => !shop.finished.includes(`${group}/${body}`));
    const from = shop.began.length;
    await shop.work(group, false);
    await shop.untilFinished(group, unfinished);
    const arrived = [...new Set(shop.began.slice(from))].map((call) => call.replace(`${group}/`, ''));
    for (const key of KEYS) {
      const wanted = unfinished.filter((body) => keyOf(body) === key);
      assert.deepEqual(
        arrived.filter((body) => wanted.includes(body)),
        wanted,
        group,
      );
    }
  }
}

async function assertMessages(shop: Shop): Promise<void> {
  const reminders = await until('the reminders are due', async () => {
    const bodies = await shop.read('reminders');
    return bodies.includes('timed') && bodies.includes('delayed') && bodies;
  });
  assert.deepEqual(reminders.sort(), ['delayed', 'timed']);
  assert.deepEqual(await shop.read('orders'), shop.orders);
  assert.equal((await shop.read('jobs')).length, KEYS.length);
  for (const topic of ['events', 'news', 'moved']) assert.deepEqual(await shop.read(topic), ['first', 'second']);
  for (const group of ORDERED) assert.deepEqual(await shop.read(`%DLQ%${group}`), ['poison 0']);
  assert.deepEqual((await shop.read('%DLQ%billing')).sort(), ['failing 0', 'poison 0']);
}

async function stopWithoutErrors(broker: RunningBroker): Promise<void> {
  await broker.stop();
  // Java's remoting.log is left out: it has an error whenever a client leaves before its answer.
  const files = broker.kind === 'java' ? ['broker', 'store', 'pop', 'transaction', 'rocksdb'] : [];
  const logs = files.map((name) => readFileSync(join(dirname(broker.confFile), `logs/rocketmqlogs/${name}.log`)));
  assert.deepEqual([broker.tail(Infinity), ...logs].join('\n').match(/^.*\bERROR\b.*$/gm), null);
}

async function thereAndBack(env: Env, shop: Shop, namesrvAddr: string, to: 'release' | 'java'): Promise<void> {
  const { gantry } = shop;
  const options: BrokerOptions = { namesrvAddr, storeDir: join(env.dir, 'store'), smallFiles: true, conf: CONF };
  // Later brokers lack the deleted user's setting. With their shorter delay level, its messages are due at once.
  const conf = { ...CONF, initAuthenticationUser: FOUNDER, messageDelayLevel: `1h${' 1s'.repeat(17)}` };
  const first = await env.startBroker('gantry', { ...options, conf });
  options.port = portOf(first.brokerAddr);
  const producer = await shop.producer();
  await administer(env, shop, producer);
  await leaveWork(shop, producer);
  const other = await env.startBroker('gantry', { namesrvAddr, brokerName: 'other', smallFiles: true, conf: CONF });
  await gantry.run('topics move moved --to other --grace 1s --timeout 2m --yes');
  await other.stop();
  await leaveReminders(shop, producer);
  const defined = await gantry.json('definitions export');
  assert.deepEqual([defined.users.founder, defined.topics.deleted], [undefined, undefined]);
  // The Workers still run, so their leases are out.
  await stopWithoutErrors(first);
  await shop.closeClients();

  if (to === 'java') {
    // Java would deliver a cancelled message of a delay level, so its time must have passed.
    const waiting = await env.startBroker('gantry', options);
    await until('the delay level is due', async () => (await shop.read('reminders')).includes('delayed'));
    await stopWithoutErrors(waiting);
  }
  const older = await (to === 'java' ? env.startBroker('java', options) : startRelease(env, options));
  const found = await gantry.json('definitions export');
  assert.deepEqual([found.topics, found.users], [defined.topics, defined.users]);
  assert.deepEqual(Object.keys(found.groups), Object.keys(defined.groups));
  await finishOrders(shop);
  await shop.work('billing', false);
  await shop.untilFinished('billing', ['failing 0', 'poison 0', 'slow 0']);
  assert.equal(await gantry.run('consume events --group audit --count 1'), 'second\n');
  await assertMessages(shop);
  await shop.closeClients();
  await shop.order(await shop.producer());
  await shop.closeClients();
  await stopWithoutErrors(older);

  const last = await env.startBroker('gantry', options);
  assert.deepEqual(await gantry.json('definitions export'), defined);
  await gantry.run('groups set shipping --orderly key');
  await finishOrders(shop);
  await assertMessages(shop);
  await shop.closeClients();
  await stopWithoutErrors(last);
  await gantry.run(`store verify ${last.storeDir} -c ${last.confFile}`);
}

/** The older broker does not order a key across queues, so only completeness is checked. */
async function withLongRetries(env: Env, shop: Shop, namesrvAddr: string, to: 'release' | 'java'): Promise<void> {
  const options: BrokerOptions = { namesrvAddr, storeDir: join(env.dir, 'store'), smallFiles: true, conf: CONF };
  // Within an hour of a message's expiry, an unordered wait of over a minute is stored as a copy.
  const first = await env.startBroker('gantry', { ...options, conf: { ...CONF, fileReservedTime: 1 } });
  options.port = portOf(first.brokerAddr);
  for (const command of ['topics set spread --queues 3', 'groups set shipping --orderly key', 'groups set billing']) {
    await shop.gantry.run(command);
  }
  const producer = await shop.producer();
  const bodies = [0, 1, 2, 3, 4].flatMap((turn) => KEYS.map((key) => `${key} ${turn}`));
  for (const [at, body] of bodies.entries()) {
    const queue = { topic: 'spread', brokerName: first.brokerName, queueId: at % 3 };
    await producer.send({ topic: 'spread', body, shardingKey: keyOf(body) }, { queue });
  }
  const groups = ['shipping', 'billing'];
  for (const group of groups) {
    await shop.workSpread(group, 65_000);
    await shop.untilFinished(group, ['fine 4', 'poison 4', 'slow 4']);
    await until(`${group} has failed`, () => shop.attempts(`${group}/failing 1`) > 0);
  }
  await shop.closeClients();
  assert.equal(shop.attempts('shipping/failing 2'), 0);
  await stopWithoutErrors(first);
  const log = join(first.storeDir, 'commitlog');
  const hasCopy = (name: string): boolean => readFileSync(join(log, name)).includes('REAL_TOPIC\u0001%RETRY%billing');
  assert.ok(readdirSync(log).some(hasCopy), 'the timer holds a copy of the retry');

  const older = await (to === 'java' ? env.startBroker('java', options) : startRelease(env, options));
  for (const group of groups) await shop.workSpread(group);
  await sleep(30_000);
  for (const group of groups) await shop.untilFinished(group, bodies);
  await shop.closeClients();
  await stopWithoutErrors(older);
}

/** RocketMQ knows neither purges, ids nor commits. It must leave them as they are, and so must the release. */
async function withPurgesAndIds(env: Env, shop: Shop, namesrvAddr: string, to: 'release' | 'java'): Promise<void> {
  const { gantry } = shop;
  const options: BrokerOptions = { namesrvAddr, storeDir: join(env.dir, 'store'), smallFiles: true, conf: CONF };
  const first = await env.startBroker('gantry', options);
  options.port = portOf(first.brokerAddr);
  await gantry.run('topics create invoices --queues 1 --deduplication true');
  await gantry.run('topics create ledger --queues 1');
  await gantry.run('topics create news --queues 1 --keep 48h');
  const invoice = { topic: 'invoices', body: 'invoice', deduplicationId: 'invoice-17' };
  const producer = await shop.producer();
  const { msgId } = await producer.send(invoice);
  await producer.send({ topic: 'news', body: 'purged' });
  await gantry.run('topics purge news --yes');
  const { topics } = await gantry.json('definitions export');
  await shop.closeClients();
  await stopWithoutErrors(first);
  {
    await using store = await Store.open(first.storeDir, SMALL_FILES);
    const transfer = ['debit', 'credit'].map((body) => ({ topic: 'ledger', keys: body, body }));
    await store.commit(transfer, { ifLast: [{ topic: 'ledger', key: 'debit', id: null }] });
  }

  const older = await (to === 'java' ? env.startBroker('java', options) : startRelease(env, options));
  assert.deepEqual([await shop.read('ledger'), await shop.read('invoices')], [['debit', 'credit'], ['invoice']]);
  await (await shop.producer()).send({ topic: 'news', body: 'later' });
  await shop.closeClients();
  await stopWithoutErrors(older);

  const last = await env.startBroker('gantry', options);
  assert.deepEqual((await gantry.json('definitions export')).topics, topics);
  const repeat = await (await shop.producer()).send(invoice);
  assert.deepEqual([repeat.isDuplicate, repeat.msgId], [true, msgId]);
  assert.equal(await gantry.run('consume news --group audit --from-start --count 1'), 'later\n');
  await shop.closeClients();
  await stopWithoutErrors(last);
  await gantry.run(`store verify ${last.storeDir} -c ${last.confFile}`);
}

async function afterKill(env: Env, _: Shop, namesrvAddr: string, to: 'release' | 'java'): Promise<void> {
  const storeDir = join(env.dir, 'store');
  const options: BrokerOptions = { namesrvAddr, storeDir, port: await env.freePort(), conf: KILLED_JOBS_CONF };
  let broker: RunningBroker | undefined;
  await rollBackKilledJobs({
    namesrvAddr,
    storeDir,
    knowsKeys: to === 'release',
    // Java's timer forwards at once what it reads after its time. A cancellation is then lost, and an acknowledgement
    // can overtake its check point. So Java starts before the long retries are due, and may repeat the last short pops,
    // as far as the guarantees allow after a crash. The promises start the release after that time.
    dueInMs: 75_000,
    repeatsLastMs: to === 'java' ? 5000 : 0,
    async start(shiftMs) {
      const launcher = [process.execPath, shiftingOption(shiftMs)];
      const system = new GantrySystem({ take: () => env.freePort() }, join(env.dir, 'today'), GANTRY_ENTRY, launcher);
      broker = await system.startBroker(options);
    },
    kill: () => broker!.kill(),
    async startOlder() {
      broker = await (to === 'java' ? env.startBroker('java', options) : startRelease(env, options));
    },
  });
  await stopWithoutErrors(broker!);
}

async function startRelease(env: Env, options: BrokerOptions): Promise<RunningBroker> {
  const { bin } = await buildRelease();
  return await new GantrySystem({ take: () => env.freePort() }, join(env.dir, 'release'), bin).startBroker(options);
}

function scenario(name: string, to: 'release' | 'java', course: typeof thereAndBack): Scenario {
  return {
    name: `${to === 'java' ? 'Java' : 'the latest release'} opens a store ${name}`,
    async run(env) {
      const { addr } = await env.startNamesrv('gantry');
      const shop = new Shop(addr);
      await course(env, shop, addr, to).finally(() => shop.closeClients());
    },
  };
}

export const rollback: Suite = {
  name: 'roll-back',
  needs: ['java'],
  shared: 'none',
  prepare: buildRelease,
  scenarios: (['release', 'java'] as const).flatMap((to) => [
    scenario('in which the new features were used, and gives it back', to, thereAndBack),
    scenario('with long retries and keys in several queues, and skips nothing', to, withLongRetries),
    scenario('with a purge, deduplication ids and an atomic commit, which hold afterwards', to, withPurgesAndIds),
    scenario('that was killed amid pops and actions on jobs', to, afterKill),
  ]),
};
