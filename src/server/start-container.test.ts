// `gantry container`, as real processes.

import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { type TestContext, test } from 'node:test';
import { base, hasEnded, Run } from '../cli/run.test.support.ts';
import { silentLogger, systemClock } from '../common/index.ts';
import { type Credentials, RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';

function fileOf(name: string, ...lines: string[]): string {
  const path = `${base}/${name}.conf`;
  fs.writeFileSync(path, ['listenPort=0', 'bindAddress=127.0.0.1', ...lines].join('\n'));
  return path;
}

function brokerFile(name: string, ...lines: string[]): string {
  return fileOf(name, `brokerName=${name}`, `storePathRootDir=${base}/${name}`, ...lines);
}

async function startContainer(t: TestContext, ...lines: string[]) {
  const run = new Run(['container', '-c', fileOf('container', ...lines), '--json']);
  const { containerAddr, members } = JSON.parse((await run.until(/^\{.*\}\n/))[0]);
  const ask = async (code: number, ext: Record<string, string | number>, credentials?: Credentials) => {
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger, credentials });
    t.after(() => client.close());
    const answer = await client.invoke(containerAddr, code, ext, null, 60_000);
    return `${answer.code} ${answer.remark ?? ''}`.trim();
  };
  return {
    run,
    members: members as Array<{ name: string; pid: number }>,
    add: (configPath: string, as?: Credentials) => ask(RequestCode.ADD_BROKER, { configPath }, as),
    remove: (brokerName: string, as?: Credentials) =>
      ask(RequestCode.REMOVE_BROKER, { brokerClusterName: 'DefaultCluster', brokerName, brokerId: 0 }, as),
  };
}

test('a container starts the brokers of its file, adds and removes others, and refuses what cannot work', async (t) => {
  const { add, members, remove, run } = await startContainer(t, `brokerConfigPaths=${brokerFile('a')}`);
  assert.deepEqual(
    members.map(({ name }) => name),
    ['DefaultCluster:a:0'],
  );
  assert.match(await add(`${base}/a.conf`), /^1 .*has DefaultCluster:a:0 already/);
  assert.match(await add(`${base}/none.conf`), /^1 .*there is no such file/);
  assert.match(await add(base), /^1 .*is no configuration file/);
  assert.match(await add(fileOf('nameless')), /^1 .*has no brokerName/);
  assert.match(await add(brokerFile('twin', `storePathRootDir=${base}/a`)), /^1 .*would both use the store/);
  assert.match(await remove('b'), new RegExp(`^${ResponseCode.BROKER_NOT_EXIST} .*it has DefaultCluster:a:0$`));

  assert.equal(await remove('a'), '0');
  assert.deepEqual([hasEnded(members[0]!.pid), fs.existsSync(`${base}/a/abort`)], [true, false]);
  const user = 'initAuthenticationUser={"username":"admin","password":"secret"}';
  assert.equal(await add(brokerFile('guarded', `storePathRootDir=${base}/a`, 'authenticationEnabled=true', user)), '0');
  assert.match(await remove('guarded'), /^16 .*set innerClientAuthenticationCredentials/);
  assert.equal(await run.stop(), 0);
});

test('with gantrySignatureRequired, only signed requests count', async (t) => {
  const inner = { accessKey: 'inner', secretKey: 'secret' };
  const lines = ['gantrySignatureRequired=true', `innerClientAuthenticationCredentials=${JSON.stringify(inner)}`];
  const { add, remove, run } = await startContainer(t, ...lines);
  assert.match(await add(brokerFile('unsigned')), /^16 /);
  assert.match(await remove('any', { ...inner, secretKey: 'wrong' }), /^16 /);
  assert.match(await remove('any', inner), /^211 /);
  assert.equal(await run.stop(), 0);
});
