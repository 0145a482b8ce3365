import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Command } from 'commander';
import { buildProgram } from '../cli.ts';
import { base, Run } from '../run.test.support.ts';
import { COUNTERPARTS } from './mqadmin.ts';

type Environment = Record<string, string>;
const ENFORCING = '-Dtls.server.mode=enforcing';

/** Returns the environment of an installation like the image's, with further files. */
function install(name: string, files: Record<string, string>): Environment {
  cpSync('docker', `${base}/${name}`, { recursive: true });
  for (const [path, text] of Object.entries(files)) writeFileSync(`${base}/${name}/${path}`, text);
  return { ROCKETMQ_HOME: `${base}/${name}` };
}

async function output(line: string, environment: Environment = {}, code = 0): Promise<string> {
  const run = new Run(line.split(' '), environment);
  assert.equal(await run.end(), code, run.stdout + run.stderr);
  return run.stdout + run.stderr;
}

test("RocketMQ's scripts serve with the JVM's TLS, name server and home, and with the installed files", async () => {
  const namesrv = new Run(['mqnamesrv', '--host', '127.0.0.1', '--port', '0'], { JAVA_OPT: ENFORCING });
  const [, address] = await namesrv.until(/The Name Server boot success\. serializeType=JSON, address (\S+)\n/);
  const env = {
    ...install('all', {
      'conf/rmq-proxy.json': '{ "grpcServerPort": 0, "remotingListenPort": 0 }',
      'conf/tools.yml': 'accessKey: admin\nsecretKey: 012345678',
      'conf/broker.conf': `brokerName=mounted\nlistenPort=0\nhaListenPort=0\nbindAddress=127.0.0.1
authenticationEnabled=true\ninitAuthenticationUser={"username":"admin","password":"012345678"}`,
    }),
    JAVA_OPT_EXT: `-Xmx1g ${ENFORCING} -Duser.home=${base}/opt -Drocketmq.namesrv.addr=${address} -Dother=1`,
  };
  const broker = new Run(['mqbroker', '--enable-proxy'], env);
  const [, at] = await broker.until(/^Gantry .*The broker\[mounted, (\S+)\] boot success.*proxy startup successfully/s);
  assert.ok(existsSync(`${base}/opt/store/lock`));
  assert.match(readFileSync(`${base}/opt/logs/rocketmqlogs/proxy.log`, 'utf8'), /Gantry.*boot success/s);
  const create = 'mqadmin updatetopic -t orders -o true -c DefaultCluster';
  assert.match(await output(create, env), /^create topic to DefaultCluster success\.$/m);
  assert.doesNotMatch(await output(create, { ...env, ROCKETMQ_HOME: '' }, 1), /success/);
  await output('mqadmin updateBrokerConfig -k fileReservedTime -v 96', env);
  await output('mqadmin sendMessage -t orders -p hello', env);
  assert.match(await output(`mqadmin topicList -n ${address}`, {}, 1), /TLS/);
  assert.match(await output(`mqadmin getBrokerConfig -b ${at} -n ${address}`, {}, 1), /TLS/);
  assert.deepEqual([await broker.stop(), await namesrv.stop()], [0, 0]);

  const check = await output('migrate --check -c all/conf/broker.conf', env);
  assert.match(check, /Carries over.*-Dtls.server.mode=enforcing.*-Duser.home.*no effect: other/s);
  assert.match(check, /cannot see an edited runbroker.sh.*run "gantry mqbroker"/s);
});

test('the option for TLS reaches every kind of server', async () => {
  for (const server of ['start', 'namesrv', 'controller', 'proxy', 'container']) {
    assert.match(await output(`${server} -p`, { JAVA_OPT: ENFORCING }), /^tls.server.mode=enforcing$/m, server);
  }
});

test('brokers in child processes enforce TLS too, and an ignored option is named', async () => {
  const ports = '--port 0 --namesrv-port 0 --proxy-port 0';
  const run = new Run(`start --brokers 2 --no-dashboard ${ports}`.split(' '), {
    JAVA_OPT: `${ENFORCING} -Duser.home=x -Dtls.colour=x`,
  });
  const [, namesrv, broker] = await run.until(/name server +(\S+).*broker-b at (\S+),/s);
  await run.until(/-Duser.home=x \(JAVA_OPT\) counts only under/);
  await run.until(/-Dtls.colour \(JAVA_OPT\) is not a TLS setting/);
  assert.match(
    await output(`config get tls.server.mode -b ${broker} -n ${namesrv}`, { GANTRY_TLS: 'insecure' }),
    /enforcing/,
  );
  await run.stop();
});

test('a mounted launcher refuses the start only if its TLS would be lost', async () => {
  const env = install('edited', { 'bin/runbroker.sh': `# -Dtls.enable=true\nJAVA_OPT="$JAVA_OPT -Da=b ${ENFORCING}"` });
  assert.match(await output('mqbroker -p', env, 1), /runbroker.sh: add -Dtls.server.mode=enforcing to JAVA_OPT_EXT/);
  await output('mqbroker -p', { ...env, JAVA_OPT_EXT: ENFORCING });
});

test('a sub-command that is missing names a command that exists', async () => {
  assert.match(await output('mqadmin createuser -u a', {}, 2), /has no createuser: use "gantry users"/);
  assert.match(await output('sh mqbroker', {}, 2), /--target rocketmq/);
  const program = buildProgram(() => {});
  const page = readFileSync('docs/reference/compatibility.md', 'utf8');
  for (const [ours, theirs] of Object.entries(COUNTERPARTS)) {
    let command: Command | undefined = program;
    for (const word of ours.split(' ')) command = command?.commands.find((one) => one.name() === word);
    assert.ok(command, ours);
    for (const name of theirs.split(' ')) assert.ok(page.includes(`\`${name}\``), name);
  }
});
