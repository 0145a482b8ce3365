// A Gantry broker joins a Java cluster, takes over one topic under load, and gives it back.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AdminClient } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { Subprocess } from '../../../src/common/subprocess.test.support.ts';
import { Gantry, PROGRAM } from '../../monitoring/gantry.ts';
import { ACL_CONF, ADMIN, SHOP } from '../../security/configured-cluster.ts';
import { Child } from '../child.ts';
import { JavaSystem } from '../java-system.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import type { BrokerOptions, RunningBroker, SystemKind } from '../system.ts';
import { prepareJava, prepareOldServers } from '../toolchain.ts';
import { until } from '../wait.ts';

const BACKLOG = 1000;
/** With these, retries, timers and transactions are open on the source when it is closed. */
const LATE = {
  messageDelayLevel: '3s 3s 3s 3s',
  transactionTimeOut: 2000,
  transactionCheckInterval: 1000,
  transactionCheckMax: 1000,
};
const DEFINITIONS = `
topics:
  orders: { queues: 4 }
users:
  shop:
    password: { env: SHOP }
    acl:
      - { resource: "Topic:orders", allow: [Pub, Sub, Get] }
      # The Java client names this topic when it answers the check of a transaction.
      - { resource: "Topic:RMQ_SYS_TRANS_HALF_TOPIC", allow: [Pub] }
      - { resource: "Group:shop*", allow: [Sub] }
`;

function startOld(
  env: Env,
  conf: BrokerOptions['conf'] = {},
  second?: { namesrvAddr: string },
): Promise<RunningBroker> {
  const brokerName = second ? 'java2' : 'java';
  const system = new JavaSystem(
    prepareOldServers(() => {}),
    { take: () => env.freePort() },
    join(env.dir, `old-${brokerName}`),
  );
  return system.startBroker({ storeDir: join(env.dir, `old-${brokerName}-store`), brokerName, conf, ...second });
}

/** Kills the command as soon as it has reported a step. */
async function killAt(step: number, words: string, env: Record<string, string>): Promise<void> {
  const gantry = new Subprocess(process.execPath, [PROGRAM, ...words.split(' ')], { env });
  await gantry.printed(new RegExp(`^Step ${step}:.*\\n`, 'm'));
  assert.equal(await gantry.stop('SIGKILL'), 'SIGKILL', gantry.output);
}

/**
 * Java's broker knows no offset in an empty queue, so a new consumer asks for its end, and skips a message that arrives
 * in between. The load begins to send just then. The trial broker gets no offsets here, since that is the move's job.
 */
async function setFirstOffsets(namesrvAddr: string, isOld: boolean, brokers: number): Promise<void> {
  await withAdmin(namesrvAddr, isOld, async (admin) => {
    await until('the route', async () => (await admin.topicRoute('orders'))?.brokerDatas.length === brokers);
    for (const group of ['shop-ordered', 'shop-plain']) {
      for (const { brokerAddrs } of (await admin.topicRoute('orders'))!.brokerDatas) {
        await admin.createSubscriptionGroup(group, {}, { brokerAddr: brokerAddrs[0]! });
      }
      for (const queue of await admin.topicQueues('orders')) await admin.updateConsumerOffset(group, queue, 0);
    }
  });
}

async function withAdmin(
  namesrvAddr: string,
  isOld: boolean,
  act: (admin: AdminClient) => Promise<void>,
): Promise<void> {
  const admin = new AdminClient({
    namesrvAddr,
    requestTimeoutMs: 30_000,
    logger: silentLogger,
    ...(!isOld && { credentials: ADMIN }),
  });
  await admin.start();
  await act(admin).finally(() => admin.close());
}

/** Java's name servers can only delete a whole route. */
function deleteOnOneBroker(namesrvAddr: string, isOld: boolean): Promise<void> {
  return withAdmin(namesrvAddr, isOld, async (admin) => {
    const routed = async () => (await admin.topicRoute('spare'))?.brokerDatas ?? [];
    await admin.createTopic('spare');
    await until('both brokers', async () => (await routed()).length === 2);
    const [first, second] = await routed();
    await admin.deleteTopic('spare', { brokerAddr: first!.brokerAddrs[0]! });
    // RocketMQ 4 answers before it registers.
    if (isOld) await until('the other broker', async () => (await routed()).length > 0);
    assert.deepEqual(await routed(), [second]);
  });
}

/** A team has a second Java broker, and the clients that MovingLoad describes. */
async function startShop(env: Env, isOld: boolean, isTeam: boolean) {
  const conf = isOld ? LATE : { ...LATE, ...ACL_CONF };
  const { namesrvAddr } = await (isOld ? startOld(env, conf) : env.startBroker('java', { brokerName: 'java', conf }));
  if (isTeam) {
    await (isOld
      ? startOld(env, conf, { namesrvAddr })
      : env.startBroker('java', { namesrvAddr, brokerName: 'java2', conf }));
  }
  const trialConf = { ...conf, autoCreateTopicEnable: false, gantryTrialBroker: true };
  const startTrial = () =>
    env.startBroker('gantry', { namesrvAddr, brokerName: 'trial', storeDir: join(env.dir, 'trial'), conf: trialConf });
  const trial = await startTrial();
  const keys = isOld ? {} : { ROCKETMQ_ACCESS_KEY: ADMIN.accessKey, ROCKETMQ_SECRET_KEY: ADMIN.secretKey };
  const variables = { ...keys, NAMESRV_ADDR: namesrvAddr, SHOP: SHOP.secretKey } as Record<string, string>;
  const gantry = new Gantry(namesrvAddr, variables);
  const file = join(env.dir, 'definitions.yaml');
  writeFileSync(file, DEFINITIONS);
  for (const name of isTeam ? ['java', 'java2'] : ['java']) {
    await gantry.run(`definitions apply ${file} -b ${name} --yes`);
  }
  assert.match(await gantry.run(`definitions apply ${file} -b java`), /Nothing to change/);
  await setFirstOffsets(namesrvAddr, isOld, isTeam ? 2 : 1);
  if (isTeam) await deleteOnOneBroker(namesrvAddr, isOld);
  await gantry.run('doctor -b java --timeout 30s');

  const old = prepareJava(() => {}, 'java-4').classPath;
  const classPath = isOld ? old : `${env.javaClassPath}:${old.split(':').at(-1)}`;
  const jvm = [
    '-XX:TieredStopAtLevel=1',
    '-XX:+UseSerialGC',
    `-Duser.home=${env.dir}`,
    `-Dteam=${isTeam}`,
    '-cp',
    classPath,
  ];
  const user = isOld ? [] : [SHOP.accessKey, SHOP.secretKey];
  const load = Child.client('the load', 'java', [...jvm, 'gantry.interop.MovingLoad', namesrvAddr, ...user], {
    logFile: join(env.dir, 'load.log'),
  });
  const bodies = (what: string): string[] => load.rows.flatMap((row) => (row[what] as string | undefined) ?? []);
  const allArrive = async (): Promise<void> => {
    const sent = bodies('sent');
    for (const group of ['ordered', 'plain']) {
      await load.until(`${group} has all that was sent`, () => {
        const got = new Set(bodies(group));
        return sent.every((body) => got.has(body));
      });
    }
  };
  await load.until('both groups read', () => bodies('ordered').length > 10 && bodies('plain').length > 10);
  return { allArrive, bodies, gantry, load, startTrial, trial, variables };
}

async function thereAndBack(env: Env, isOld: boolean): Promise<void> {
  const { allArrive, bodies, gantry, load, variables } = await startShop(env, isOld, false);
  for (const to of ['trial', 'java']) {
    load.write('hold');
    await load.until('a backlog', () => bodies('sent').length - new Set(bodies('ordered')).size > BACKLOG);
    const move = `topics move orders --to ${to} --grace 4s`;
    // On a busy machine, a JVM's first answer about its listener can come too late, and the plan then calls it unknown.
    await until('the plan knows the order of the group', async () =>
      (await gantry.json(move)).orderReasons.includes('shop-ordered consumes in order'),
    );
    assert.doesNotMatch((await gantry.json(move)).caveats.join(), /TBW102/);
    for (const step of [1, 2, 3]) await killAt(step, `${move} --yes`, variables);
    await gantry.run(`${move} --yes --timeout 2s`, 1);
    assert.match(gantry.stderr, /waits for: .*shop-ordered/);
    const newest = bodies('sent').at(-1)!;
    await load.until('the other group reads on', () => bodies('plain').includes(newest));
    load.write('go');
    assert.match(await gantry.run(`${move} --yes --timeout 2m`), /has moved/);
    await gantry.run('topics move orders --finish --yes --timeout 2m');
    for (const { brokerName, perm } of await gantry.json('topics route orders')) {
      assert.equal(perm, brokerName === to ? 6 : 0);
    }
    await allArrive();
  }
  load.write('stop');
  await load.until('the last send', (rows) => rows.some((row) => row['stopped']));
  await allArrive();
  for (let key = 0; key < 10; key++) {
    const ofKey = (what: string): string[] =>
      [...new Set(bodies(what))].filter((body) => body.startsWith(`key${key} `));
    assert.deepEqual(ofKey('ordered'), ofKey('sent'));
  }
}

async function withDyingTarget(env: Env, isOld: boolean): Promise<void> {
  const shop = await startShop(env, isOld, true);
  const { allArrive, bodies, gantry, load, variables } = shop;
  const move = 'topics move orders --yes --grace 3s --timeout 3m';
  const there = `${move} --to trial --ignore forgotten`;
  const finish = `${move} --finish --ignore forgotten`;
  await load.until('the filter passes a message', () => bodies('filtered').length > 0);
  await gantry.run('groups create forgotten');
  await gantry.run('consume orders --group forgotten --from-start --count 1');
  await gantry.run('topics move orders --yes --to trial', 1);
  assert.match(gantry.stderr, /does not begin.*forgotten/);

  const state = async () => {
    const route: Array<{ brokerName: string; perm: number }> = await gantry.json('topics route orders');
    const inUse = route.filter(({ perm }) => perm !== 0).map((row) => [row.brokerName, row]);
    return [
      Object.fromEntries(inUse),
      await gantry.json('definitions export -b java'),
      await gantry.json('definitions export -b java2'),
    ];
  };
  const more = (what: string, count: number) => {
    const wanted = bodies(what).length + count;
    return load.until(`more of ${what}`, () => bodies(what).length >= wanted);
  };
  const before = await state();
  for (const step of [1, 2, 3, 4, 5]) {
    if (step <= 3) await killAt(step, there, variables);
    else assert.match(await gantry.run(there), /cannot end yet.*forgotten/);
    if (step === 5) {
      await gantry.run(finish);
      assert.deepEqual(Object.keys((await state())[0]), ['trial']);
      await Promise.all([more('first', 30), more('second', 30)]);
    }
    await shop.trial.kill();
    assert.match(await gantry.run(`${move} --back`), /trial is away/);
    // The producer fetches its route once in ten sends, so twenty include a whole period.
    await more('sent', 20);
    const failed = bodies('failed').length;
    assert.deepEqual(await state(), before);
    await more('sent', 20);
    assert.equal(bodies('failed').length, failed);

    shop.trial = await shop.startTrial();
    await gantry.run(`${move} --back --grace 6s`);
    await gantry.run(finish);
    assert.deepEqual(await state(), before);
    await allArrive();
  }
}

async function withGrpcClients(env: Env, proxy: SystemKind): Promise<void> {
  const java = await env.startBroker('java', { brokerName: 'java' });
  await env.startBroker('gantry', { namesrvAddr: java.namesrvAddr, brokerName: 'trial' });
  const gantry = new Gantry(java.namesrvAddr);
  await gantry.run('topics create orders --queues 2 --attributes +message.type=NORMAL -b java');
  const common = { endpoints: (await env.startProxy(proxy, java)).grpcAddr!, topic: 'orders' };
  const consumer = env.grpc('node').start('simple', common);
  await consumer.until('its start', (rows) => rows.some((row) => row['ready']));
  const producer = env.grpc('node').start('steady', common);
  await consumer.until('a message', (rows) => rows.some((row) => row['received']));
  assert.match(await gantry.run('topics move orders --to trial --yes --grace 10s --timeout 3m'), /offers TBW102/);
  await gantry.run('topics move orders --to java --yes --grace 10s --timeout 3m');
  await producer.kill();
  assert.deepEqual(
    producer.rows.filter((row) => row['failed']),
    [],
  );
  assert.ok((await gantry.json('topics -b trial'))[0].messages > 0);
  await consumer.until(
    'every message',
    (rows) => {
      const got = new Set(rows.map((row) => row['msgId']));
      return producer.rows.every((row) => got.has(row['msgId']));
    },
    180_000,
  );
}

async function besideOldMaster(env: Env): Promise<void> {
  const { brokerAddr, namesrvAddr } = await startOld(env);
  const conf = { brokerId: 1, brokerRole: 'SLAVE', gantryDashboardPort: await env.freePort() };
  const slave = await env.startBroker('gantry', { namesrvAddr, brokerName: 'java', conf });
  const gantry = new Gantry(namesrvAddr);
  for (const words of ['topics create orders --queues 2', 'groups create billing', 'produce orders hello']) {
    await gantry.run(words);
  }
  // RocketMQ 4 answers with an exception until it has sampled its statistics for the first time.
  await until('the master reports', () => gantry.run('replicas progress').then(Boolean, () => false));
  await until('the slave has the log', async () => (await gantry.json('replicas progress'))[0]?.behindBytes === 0);
  await until(
    'the slave has the topic',
    async () => (await gantry.json(`topics -b ${slave.brokerAddr}`))[0]?.messages === 1,
  );
  assert.match(await gantry.run('definitions export'), /orders:\n +queues: 2.*billing:/s);
  for (const words of ['topics', 'topics show orders', 'groups', 'groups show billing', 'lag', 'status', 'stats']) {
    await gantry.run(words);
  }
  for (const path of ['overview', 'cluster', 'topics', 'topic?name=orders', 'groups', 'messages?topic=orders']) {
    const answer = await fetch(`http://127.0.0.1:${conf.gantryDashboardPort}/api/${path}`);
    assert.equal(answer.status, 200, `${path}: ${await answer.text()}`);
  }
  for (const words of ['quotas', 'users']) assert.match(await gantry.run(`${words} -b ${brokerAddr}`, 1), /this needs/);
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'move-4': { name: 'from 4.9.7 and back, killed at each step', run: (env) => thereAndBack(env, true) },
  'move-5': { name: 'from 5.5.0 with ACL and back, killed at each step', run: (env) => thereAndBack(env, false) },
  'move-grpc': { name: 'from 5.5.0 and back, with gRPC clients', run: (env) => withGrpcClients(env, 'gantry') },
  'move-java-proxy': { name: "from 5.5.0 and back, behind Java's proxy", run: (env) => withGrpcClients(env, 'java') },
  'move-dead-4': {
    name: 'back to two of 4.9.7 from a target that dies at each step',
    run: (env) => withDyingTarget(env, true),
  },
  'move-dead-5': {
    name: 'back to two of 5.5.0 from a target that dies at each step',
    run: (env) => withDyingTarget(env, false),
  },
  'java-4': { name: 'commands work on a master of 4.9.7, and a Gantry slave follows it', run: besideOldMaster },
};

/** Each is a suite of its own, so that they wait side by side. */
export const topicMove: readonly Suite[] = Object.entries(SCENARIOS).map(([name, scenario]) => ({
  name,
  needs: ['java'],
  shared: 'none',
  long: true,
  hasJavaProxy: name === 'move-java-proxy',
  prepare: (log) => [prepareJava(log, 'java-4'), prepareOldServers(log)],
  scenarios: [scenario],
}));
