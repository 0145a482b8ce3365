// What a newcomer meets: failures of commands that say what happened, paths with ~, and a server in the background.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { type AddressInfo, createServer, Server } from 'node:net';
import { describe, test } from 'node:test';
import { Producer, SimpleConsumer } from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { ownCommand } from '../server/own-command.ts';
import { checkPort } from '../server/preflight.ts';
import { startBroker } from '../testing/index.ts';
import { base, Run, startServer, succeed } from './run.test.support.ts';

describe('commands', { concurrency: 2 }, () => {
  test('produce names the line that failed, prints all that it stored, and does not wait for more input', async () => {
    const { run, namesrv } = await startServer(`${base}/lines`);
    const lines = Array.from({ length: 200 }, (_, i) => (i === 2 ? 'x'.repeat(5_000_000) : `order ${i + 1}`));
    const produce = new Run(['produce', 'orders', '-n', namesrv, '--json']);
    produce.child.stdin.write(`${lines.join('\n')}\n`);
    assert.equal(await produce.end(), 1);
    const printed = produce.stdout.match(/"line":\d+/g) ?? [];
    assert.deepEqual(printed.slice(0, 2), ['"line":1', '"line":2']);
    assert.match(produce.stderr, new RegExp(`^gantry: line 3: .*Stored: ${printed.length} messages\\. Nothing after`));
    assert.equal(await run.stop(), 0);
    const stored = await succeed(['store', 'export', `${base}/lines`, '--topic', 'orders']);
    assert.equal(stored.trimEnd().split('\n').length, printed.length);
  });

  test('config explain tells the running value, or that no broker answered', async () => {
    const { run, namesrv } = await startServer(`${base}/explain`);
    await succeed(['config', 'set', 'fileReservedTime', '168', '--yes', '-n', namesrv]);
    const explain = async (): Promise<{ value: number; source: string; note?: string }> => {
      const asking = new Run(['config', 'explain', 'fileReservedTime', '--json'], { NAMESRV_ADDR: namesrv });
      assert.equal(await asking.end(), 0, asking.stderr);
      return JSON.parse(asking.stdout);
    };
    const running = await explain();
    assert.equal(running.value, 168);
    assert.match(running.source, /^running at 127\.0\.0\.1:\d+$/);
    await run.stop();
    const stopped = await explain();
    assert.deepEqual([stopped.value, stopped.source], [72, 'default']);
    assert.match(stopped.note ?? '', /not the value of a running broker/);
  });

  test('consume without permission ends with a hint', async () => {
    const admin = '{"username":"admin","password":"right"}';
    const conf = `${base}/acl.conf`;
    fs.writeFileSync(conf, `bindAddress=127.0.0.1\nauthenticationEnabled=true\ninitAuthenticationUser=${admin}\n`);
    const { run, namesrv } = await startServer(`${base}/acl`, '-c', conf, '--no-dashboard');
    const user = (password: string) => ({ ROCKETMQ_ACCESS_KEY: 'admin', ROCKETMQ_SECRET_KEY: password });
    assert.equal(await new Run(['produce', 'orders', 'x', '-n', namesrv], user('right')).end(), 0);
    for (const [more, environment] of [
      [[], {}],
      [['--group', 'g'], {}],
      [['--group', 'g', '--pop'], {}],
      [['--group', 'g'], user('wrong')],
    ] as const) {
      const consume = new Run(['consume', 'orders', '-n', namesrv, ...more], environment);
      assert.equal(await consume.end(), 1);
      assert.match(consume.stderr, /ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY\n$/);
    }
    await run.stop();
  });

  test('~ is the home folder in options, arguments and files, unless a folder of that name has the store', async () => {
    const home = `${base}/home`;
    fs.mkdirSync(home);
    fs.writeFileSync(`${home}/b.conf`, 'storePathRootDir=~/data\n');
    const gantry = async (...words: string[]): Promise<Run> => {
      const run = new Run(words, { HOME: home });
      await run.end();
      return run;
    };
    const fromFile = await gantry('broker', '-c', '~/b.conf', '-p');
    assert.ok(fromFile.stdout.includes(`storePathRootDir=${home}/data\n`), fromFile.stderr);
    assert.match(fromFile.stderr, /~ is taken as the home folder, which RocketMQ does not do/);
    assert.ok((await gantry('broker', '--store=~/other', '-p')).stdout.includes(`=${home}/other\n`));
    assert.ok((await gantry('store', 'inspect', '~/none')).stderr.includes(`${home}/none`));
    fs.mkdirSync(`${base}/~/data`, { recursive: true });
    const earlier = await gantry('broker', '-c', '~/b.conf', '-p');
    assert.ok(earlier.stdout.includes('storePathRootDir=~/data\n'));
    assert.match(earlier.stderr, /which exists, and not as in the home folder/);
  });

  test('a server that writes to no terminal outlives SIGHUP', async () => {
    const { run, namesrv } = await startServer(`${base}/nohup`);
    run.child.kill('SIGHUP');
    await run.until(/SIGHUP is ignored/);
    await succeed(['produce', 'greetings', 'hello', '-n', namesrv]);
    assert.equal(await run.stop(), 0);
  });
});

test('the check of a port finds one that is taken, and never listens on it', async (t) => {
  const other = createServer().listen(0, '127.0.0.1');
  await once(other, 'listening');
  const { port } = other.address() as AddressInfo;
  const question = { host: '127.0.0.1', port, from: 'listenPort', option: '--port' };
  await assert.rejects(checkPort(question), { code: 'PORT_TAKEN' });
  await once(other.close(), 'close');
  const listen = t.mock.method(Server.prototype, 'listen');
  await checkPort(question);
  const ports = listen.mock.calls.map((call) => (call.arguments[0] as { port: number }).port);
  assert.deepEqual(ports, [0]);
});

test('a hint names Gantry in the way that it is installed, and never lets npm download it', () => {
  const project = `${fs.realpathSync(base)}/my project`;
  const script = `${project}/node_modules/gantry/dist/lib/gantry.js`;
  for (const folder of ['node_modules/gantry/dist/lib', 'node_modules/.bin', 'bin']) {
    fs.mkdirSync(`${project}/${folder}`, { recursive: true });
  }
  fs.writeFileSync(script, '');
  for (const folder of ['node_modules/.bin', 'bin']) fs.symlinkSync(script, `${project}/${folder}/gantry`);
  assert.equal(ownCommand(`${project}/bin/gantry`, '/', { PATH: `/usr/bin:${project}/bin` }), 'gantry');
  assert.equal(ownCommand(script, project, { PATH: `${project}/node_modules/.bin` }), 'npx --no -- gantry');
  assert.equal(ownCommand(script, `${project}/node_modules/gantry`, {}), 'node dist/lib/gantry.js');
  assert.equal(ownCommand(script, `${project}/bin`, {}), `node '${script}'`);
});

test('an emptied master with its own name server copies the log back from its slave', async () => {
  const free = createServer().listen(0, '127.0.0.1');
  await once(free, 'listening');
  const port = String((free.address() as AddressInfo).port);
  await once(free.close(), 'close');
  const shared = 'brokerName=pair\nbrokerIP1=127.0.0.1\nbindAddress=127.0.0.1\ntotalReplicas=2\n';
  fs.writeFileSync(`${base}/m.conf`, `${shared}brokerRole=SYNC_MASTER\ninSyncReplicas=2\n`);
  fs.writeFileSync(`${base}/s.conf`, `${shared}brokerRole=SLAVE\nbrokerId=1\n`);
  const n = ['-n', `127.0.0.1:${port}`];
  const startMaster = (store: string) => startServer(store, '-c', 'm.conf', '--namesrv-port', port, '--no-dashboard');
  const sendUntilConfirmed = async (topic: string): Promise<void> => {
    while ((await new Run(['produce', topic, 'kept', ...n]).end()) !== 0);
  };
  const slave = new Run(['broker', '-c', 's.conf', '--store', `${base}/slave`, '--port', '0', ...n]);
  const first = await startMaster(`${base}/lost`);
  await sendUntilConfirmed('before');
  const { msgId } = JSON.parse(await succeed(['produce', 'before', 'last', '--json', ...n]));
  await first.run.stop('SIGKILL');
  const second = await startMaster(`${base}/empty`);
  await sendUntilConfirmed('after');
  await Promise.all([second.run.stop(), slave.stop()]);
  assert.ok((await succeed(['store', 'export', `${base}/empty`, '--topic', 'before'])).includes(msgId));
});

for (const order of ['key', 'queue']) {
  test(`consume --pop takes no message past a blocked ${order} of an ordered group`, async (t) => {
    const broker = await startBroker();
    t.after(() => broker.stop());
    const namesrvAddr = broker.nameServer!.address;
    const ask = (words: string) => succeed([...words.split(' '), '-n', namesrvAddr]);
    await ask('topics create steps --queues 1');
    await ask(`groups create shipping --orderly ${order}`);
    await using producer = new Producer({ namesrvAddr, group: 'shop', logger: silentLogger });
    await producer.start();
    for (const body of ['paid', 'packed']) await producer.send({ topic: 'steps', body, shardingKey: 'order-17' });
    const from = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', logger: silentLogger } as const;
    await using holder = new SimpleConsumer({ namesrvAddr, group: 'shipping', fifo: true, ...from });
    await holder.start();
    await holder.subscribe('steps');
    const [paid] = await holder.receive(1, 600_000);

    const consume = new Run(`consume steps --group shipping --pop --count 1 -n ${namesrvAddr}`.split(' '));
    await until(() => consume.stdout !== '' || broker.broker.internals.pop.waiting.size > 0);
    assert.equal(consume.stdout, '');
    await holder.ack(paid!);
    assert.equal(await consume.end(), 0, consume.stderr);
    assert.equal(consume.stdout, 'packed\n');
  });
}

test('consume escapes control characters on a terminal, and leaves piped output as it is', async (t) => {
  const broker = await startBroker();
  t.after(() => broker.stop());
  await broker.publish('notes', 'a\u001b[2J\u009b\tb\nc');
  const printed = async (group: string, environment: Record<string, string>): Promise<string> => {
    const words = `consume notes --group ${group} --from-start --count 1 -n ${broker.nameServer!.address}`;
    const consume = new Run(words.split(' '), environment);
    assert.equal(await consume.end(), 0, consume.stderr);
    return consume.stdout;
  };
  const asTerminal = { NODE_OPTIONS: '--import data:text/javascript,process.stdout.isTTY=true' };
  assert.equal(await printed('person', asTerminal), 'a\\u001b[2J\\u009b\tb\nc\n');
  assert.equal(await printed('script', {}), 'a\u001b[2J\u009b\tb\nc\n');
});

test('the banner names ./gantry-data if a configuration file makes the start pass it over', async () => {
  const conf = `${base}/one-setting.conf`;
  fs.writeFileSync(conf, 'flushDiskType=SYNC_FLUSH\n');
  const bannerOf = async (...more: string[]): Promise<string> => {
    const run = new Run(['start', '--host', '127.0.0.1', '--port', '0', '--namesrv-port', '0', ...more]);
    await run.until(/Ctrl-C stops it|"pid"/);
    assert.equal(await run.stop(), 0);
    return run.stdout;
  };
  assert.doesNotMatch(await bannerOf('-c', conf), /gantry-data/);
  assert.doesNotMatch(await bannerOf(), /not in use/);
  assert.match(await bannerOf('-c', conf), /not in use +\.\/gantry-data .* add --store \.\/gantry-data/);
  assert.equal(JSON.parse(await bannerOf('-c', conf, '--json')).unusedStore, './gantry-data');
  assert.doesNotMatch(await bannerOf('-c', conf, '--store', `${base}/chosen`), /gantry-data/);
});
