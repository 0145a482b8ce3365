// Access control and TLS with RocketMQ's clients, its mqadmin, and its broker on the same files.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Credentials, type ExtFields, selfSignedCertificate } from '../../../src/remoting/index.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  createTopic,
  grant,
  type Name,
  ok,
  SHOP,
  sendFields,
} from '../../security/configured-cluster.ts';
import type { Child } from '../child.ts';
import type { Options } from '../clients.ts';
import type { HaStatus } from '../replicas.ts';
import { received, sent } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import type { RunningBroker } from '../system.ts';
import { until } from '../wait.ts';
import { adminCommands } from './commands.ts';

const WRONG: Credentials = { ...SHOP, secretKey: 'wrong' };
const SIGNED = { user: SHOP.accessKey, password: SHOP.secretKey };

function scenario(name: string, run: (env: Env, world: ConfiguredCluster) => Promise<void>): Scenario {
  const world = new ConfiguredCluster();
  return { name, run: (env) => run(env, world).finally(() => world.close()) };
}

/** One client sends and consumes as SHOP. Then the audit log must show it refused for two reasons. */
function client(
  name: string,
  of: (env: Env) => { start(command: string, options: Options): Child },
  refusal: RegExp,
): Scenario {
  return scenario(`${name}: served with the right password, refused with a wrong one`, async (env, world) => {
    const isGrpc = name.includes('gRPC');
    const broker = await env.startBroker('gantry', { conf: ACL_CONF, grpcPort: 0 });
    await createShop(world.asker(broker.brokerAddr, ADMIN));
    const options = {
      ...SIGNED,
      topic: 'orders',
      ...(isGrpc ? { endpoints: broker.grpcAddr! } : { namesrv: broker.namesrvAddr }),
    };
    const produce = (more: Options) =>
      of(env)
        .start('produce', { ...options, ...more })
        .finish();
    assert.equal(sent(await produce({ count: 3 })).length, 3);
    const consumer = of(env).start(isGrpc ? 'push' : 'consume', { ...options, group: 'shop' });
    await consumer.until('3 messages', (rows) => received(rows).length >= 3).finally(() => consumer.kill());
    assert.doesNotMatch(broker.tail(), /is Deny|is refused/);
    await Promise.all(
      [{ password: 'wrong' }, { topic: 'secret' }].map((more) =>
        produce(more)
          .then(JSON.stringify, String)
          .then((outcome) => assert.match(outcome, refusal)),
      ),
    );
    await until(
      'both refusals are logged',
      () =>
        /check signature failed/.test(broker.tail(Infinity)) &&
        /Topic:secret for request = (?!17)/.test(broker.tail(Infinity)),
    );
  });
}

const PULL = {
  queueId: 0,
  queueOffset: 0,
  maxMsgNums: 1,
  sysFlag: 4,
  commitOffset: 0,
  suspendTimeoutMillis: 0,
  subVersion: 0,
};
const acl = (subject: string, entry: object) => ({
  subject,
  policies: [{ entries: [{ resource: 'Topic:a', actions: ['Pub'], decision: 'Allow', ...entry }] }],
});
const QUESTIONS: Array<[Credentials | undefined, Name, ExtFields?, (object | string)?]> = [
  ...[undefined, WRONG, SHOP, { ...SHOP, accessKey: 'gone' }, { ...SHOP, accessKey: 'off' }].map(
    (user): (typeof QUESTIONS)[number] => [user, 'SEND_MESSAGE_V2', sendFields('orders'), 'x'],
  ),
  ...['secret', 'orders-closed', 'far', '%RETRY%other'].map((topic): (typeof QUESTIONS)[number] => [
    SHOP,
    'SEND_MESSAGE_V2',
    sendFields(topic),
    'x',
  ]),
  [SHOP, 'PULL_MESSAGE', { ...PULL, topic: 'orders', consumerGroup: 'other' }],
  [SHOP, 'PULL_MESSAGE', { ...PULL, topic: 'secret', consumerGroup: 'shop' }],
  [SHOP, 'HEART_BEAT', {}, { consumerDataSet: [{ groupName: 'shop', subscriptionDataSet: [{ topic: 'secret' }] }] }],
  [SHOP, 'DELETE_TOPIC_IN_BROKER', { topic: 'orders' }],
  [SHOP, 'AUTH_LIST_USER'],
  [ADMIN, 'AUTH_LIST_USER'],
  [ADMIN, 'AUTH_LIST_ACL'],
  [ADMIN, 'AUTH_LIST_ACL', { resourceFilter: 'Group' }],
  [ADMIN, 'AUTH_GET_USER', { username: 'gone' }],
  [ADMIN, 'AUTH_GET_ACL', { subject: 'User:gone' }],
  [ADMIN, 'AUTH_CREATE_USER', { username: 'shop' }, { password: 'x' }],
  [ADMIN, 'AUTH_CREATE_USER', { username: 'blank' }, {}],
  [ADMIN, 'AUTH_UPDATE_USER', { username: 'gone' }, {}],
  [ADMIN, 'AUTH_DELETE_ACL', { subject: 'User:off' }],
  [ADMIN, 'AUTH_CREATE_ACL', { subject: 'User:gone' }, acl('User:gone', {})],
  ...[{ resource: 'Queue:a' }, { sourceIps: ['1.2.3'] }, { actions: ['Any'] }, { decision: 'Maybe' }].map(
    (entry): (typeof QUESTIONS)[number] => [
      ADMIN,
      'AUTH_CREATE_ACL',
      { subject: 'User:shop' },
      acl('User:shop', entry),
    ],
  ),
];

async function answersOf(world: ConfiguredCluster, { brokerAddr }: RunningBroker): Promise<string[]> {
  const lines: string[] = [];
  for (const [user, ...request] of QUESTIONS) {
    const { body, code, remark } = await world.asker(brokerAddr, user)(...request);
    lines.push(`${request[0]} ${code} ${code === 0 ? Buffer.from(body) : remark}`);
  }
  return lines;
}

async function sameFiles(env: Env, world: ConfiguredCluster): Promise<void> {
  const options = {
    conf: ACL_CONF,
    storeDir: join(env.dir, 'store'),
    namesrvAddr: (await env.startNamesrv('gantry')).addr,
  };
  let answers: string[] | undefined;
  for (const [turn, kind] of (['java', 'gantry', 'java', 'gantry'] as const).entries()) {
    const broker = await env.startBroker(kind, options);
    const admin = world.asker(broker.brokerAddr, ADMIN, { rejectUnauthorized: false });
    if (answers !== undefined) assert.deepEqual(await answersOf(world, broker), answers, `${kind} in turn ${turn}`);
    else {
      await createShop(admin);
      await grant(admin, 'Topic:orders-closed', 'All', { decision: 'Deny' });
      await grant(admin, 'Topic:far', 'Pub', { sourceIps: ['192.0.2.0/24'] });
      await ok(admin('AUTH_CREATE_USER', { username: 'off' }, { password: SHOP.secretKey, userStatus: 'disable' }));
    }
    await ok(admin('AUTH_CREATE_USER', { username: `用户${turn}` }, { password: 'Größe' }));
    await ok(admin('AUTH_DELETE_USER', { username: `用户${turn - 1}` }));
    await grant(admin, `Group:turn${turn}`, 'Sub,Get');
    answers = await answersOf(world, broker);
    await (turn === 2 ? broker.kill() : broker.stop());
  }
}

async function mqadmin(env: Env): Promise<void> {
  const one = await env.startBroker(env.sutKind, { conf: ACL_CONF });
  const two = await env.startBroker(env.sutKind, {
    conf: ACL_CONF,
    namesrvAddr: one.namesrvAddr,
    brokerName: 'second',
  });
  mkdirSync(join(env.dir, 'conf'));
  writeFileSync(join(env.dir, 'conf/tools.yml'), `accessKey: ${ADMIN.accessKey}\nsecretKey: ${ADMIN.secretKey}\n`);
  const java = env.java.start('mqadmin', {});
  const steps: Array<[string, RegExp?]> = [
    ['createUser -b ONE -u ann -p first -t Normal'],
    ['updateUser -b ONE -u ann -p second'],
    ['createAcl -b ONE -s User:ann -r Topic:a*,Group:g -a Pub -d Allow'],
    ['updateAcl -b ONE -s User:ann -r Group:g -a Sub -i 127.0.0.0/8 -d Deny'],
    ['copyUser -f ONE -t TWO'],
    ['copyAcl -f ONE -t TWO'],
    ['getUser -b TWO -u ann', /ann +second +Normal +enable/],
    ['getAcl -b TWO -s User:ann', /Group:g +\[Sub\] +\[127.0.0.0\/8\] +Deny/],
    ['deleteAcl -b TWO -s User:ann -r Group:g'],
    ['listAcl -b TWO', /^(?!.*Group:g).*Topic:a\*/s],
    [`deleteUser -c ${one.clusterName} -u ann`],
    ['listUser -b TWO', /^(?!.*\bann\b).*admin/s],
  ];
  for (const [i, [line, expected = /success/]] of steps.entries()) {
    const words = `${line.replace('ONE', one.brokerAddr).replace('TWO', two.brokerAddr)} -n ${one.namesrvAddr}`;
    java.write(JSON.stringify({ words: words.split(' ') }));
    assert.match(String((await java.until(line, (rows) => rows[i + 1]))['output']), expected);
  }
  await java.close();
}

/** A Java broker can't log in on the port for slaves, but signs its registration. */
async function javaSlave(env: Env, world: ConfiguredCluster): Promise<void> {
  const master = await env.startBroker('gantry', {
    conf: { ...ACL_CONF, brokerRole: 'ASYNC_MASTER' },
    smallFiles: true,
  });
  const admin = world.asker(master.brokerAddr, ADMIN);
  await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'copied'));
  const conf = { ...ACL_CONF, brokerRole: 'SLAVE', brokerId: 1 };
  const { brokerName, namesrvAddr } = master;
  await env.startBroker('java', { conf, brokerName, namesrvAddr, smallFiles: true });
  await until('the slave has the log', async () => {
    const status: HaStatus = JSON.parse(String((await ok(admin('GET_BROKER_HA_STATUS'))).body));
    return status.haConnectionInfo.some(({ slaveAckOffset }) => slaveAckOffset >= status.masterCommitLogMaxOffset);
  });
}

async function mutualTls(env: Env, world: ConfiguredCluster): Promise<void> {
  const pair = selfSignedCertificate(Date.now());
  const [key, cert, file] = ['key.pem', 'cert.pem', 'tls.properties'].map((name) => join(env.dir, name)) as [
    string,
    string,
    string,
  ];
  writeFileSync(key, pair.key);
  writeFileSync(cert, pair.cert);
  const lines = ['server', 'client'].flatMap((side) => [
    `${side}.keyPath=${key}`,
    `${side}.certPath=${cert}`,
    `${side}.trustCertPath=${cert}`,
  ]);
  lines.push('test.mode.enable=false', 'server.need.client.auth=require', 'server.authClient=true');
  writeFileSync(file, [...lines, 'client.authServer=false'].map((line) => `tls.${line}\n`).join(''));
  const namesrv = (await env.startNamesrv('gantry')).addr;
  const conf = { 'tls.config.file': file, 'tls.server.mode': 'enforcing' };
  const broker = await env.startBroker('gantry', { conf, namesrvAddr: namesrv });
  await createTopic(
    world.asker(broker.brokerAddr, undefined, { ...pair, ca: pair.cert, servername: 'gantry' }),
    'orders',
  );
  const options = { namesrv, topic: 'orders', count: 3 };
  const jvm = ['-Dtls.enable=true', `-Dtls.config.file=${file}`];
  assert.equal(sent(await env.java.run('produce', options, jvm)).length, 3);
  assert.equal(received(await env.java.run('consume', { ...options, group: 'readers' }, jvm)).length, 3);
  for (const [useTls, reason] of [
    [true, /handshake failed: .*CERTIFICATE/],
    [false, /requires TLS/],
  ] as const) {
    const stranger = env.java.start('produce', options, [`-Dtls.enable=${useTls}`]);
    await until('the broker refuses it', () => reason.test(broker.tail(Infinity))).finally(() => stranger.kill());
    assert.deepEqual(sent(stranger.rows), []);
  }
}

export const security: Suite = {
  name: 'security',
  needs: ['java', 'go', 'python', 'grpc-java', 'grpc-python'],
  shared: 'none',
  scenarios: [
    client('Java', (env) => env.java, /CODE: 16|still failed/),
    client('Go', (env) => env.go, /check signature failed|no permission/),
    client('Python', (env) => env.python, /SendSyncFailed/),
    client('Java gRPC', (env) => env.grpc('java'), /40100/),
    client('Python gRPC', (env) => env.grpc('python'), /failed to fetch topic/),
    client('Node gRPC', (env) => env.grpc('node'), /40100|Unauthorized/),
    scenario('Java and Gantry take turns on the same users and ACLs, and give the same answers', sameFiles),
    scenario('mqadmin manages users and ACLs', mqadmin),
    adminCommands,
    scenario('a Java slave is admitted under access control', javaSlave),
    scenario("mutual TLS from one tls.properties, with Java's client", mutualTls),
  ],
};
