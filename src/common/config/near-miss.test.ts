import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings, readNamesrvSettings, readProxySettings } from './roles.ts';
import { Settings } from './settings.ts';
import { BROKER_TABLES } from './tables.ts';

const file = (text: string) => ({ file: { path: 'x.conf', text } });

test('a misspelt setting about access, durability or place refuses the start, and names the right one', () => {
  for (const [line, meant] of [
    ['authenticationEnable=true', 'authenticationEnabled'],
    ['authorisationEnabled=ja', 'authorizationEnabled'],
    ['enableAuthentication=true', 'authenticationEnabled'],
    ['aclEnabled=true', 'aclEnable'],
    ['bindAdress=127.0.0.1', 'bindAddress'],
    ['BIND_ADDRESS=127.0.0.1', 'bindAddress'],
    ['tls.server.mod=enforcing', 'tls.server.mode'],
    ['storeRootDir=/data', 'storePathRootDir'],
    ['gantryBuckett=s3://backup', 'gantryBucket'],
    ['fileReserveTime=720', 'fileReservedTime'],
    ['enableDLedgerCommitLog=true', 'enableDLegerCommitLog'],
  ] as const) {
    const message = new RegExp(`\\(x.conf line 2\\) is not a setting.* write ${meant},`);
    assert.throws(() => readBrokerSettings(file(`brokerName=a\n${line}`)), { code: 'CONFIG_VALUE', message });
    assert.equal(Settings.judge(BROKER_TABLES, file(line).file)[0]!.verdict, 'refused');
  }
  assert.throws(() => readNamesrvSettings(file('gantrySignatureRequire=true')), /write gantrySignatureRequired/);
  assert.throws(() => readProxySettings(file('{"authenticationEnable":true}')), /write authenticationEnabled/);
});

test("RocketMQ's own settings, harmless ones and far ones only cause a warning", () => {
  for (const line of [
    'storePathIndex=/data/index',
    'storePathConsumeQueue=/data/queues',
    'tlsKeyPath=/etc/proxy.key',
    'controllerStorePath=/data/controller',
    'brokerPort=10911',
    'autoCreateTopicEnabled=false',
  ]) {
    assert.match(readBrokerSettings(file(line)).warnings.join(), /ignored/, line);
  }
});
