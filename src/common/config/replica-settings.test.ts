import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePeers } from './peers.ts';
import { replicaSettings, type SettingTexts } from './replica-settings.ts';
import { readBrokerSettings, readNamesrvSettings } from './roles.ts';

const CONTROLLERS = ['a.example:9878', '10.0.0.2:9878', '[::1]:9878'];

function strictly(texts: SettingTexts) {
  const overrides = Object.entries(texts).map(([key, value]) => ({ key, value, from: 'the test' }));
  return { file: undefined, overrides, strict: true };
}

test('each controller finds its own address in the list of peers', () => {
  const own = replicaSettings({ controllers: CONTROLLERS, replicas: 3 }).controllers.map((texts) => {
    const settings = readNamesrvSettings(strictly(texts));
    return parsePeers(settings.text('controllerDLegerPeers')!, 'peers')[settings.text('controllerDLegerSelfId')!];
  });
  assert.deepEqual(own, CONTROLLERS);
});

test('a broker takes the settings without a warning, and wants two copies wherever there can be two', () => {
  const copies = [1, 2, 3, 5].map((replicas) => {
    const settings = readBrokerSettings(strictly(replicaSettings({ controllers: CONTROLLERS, replicas }).broker));
    assert.deepEqual(settings.warnings, []);
    return settings.number('minInSyncReplicas');
  });
  assert.deepEqual(copies, [1, 2, 2, 2]);
});
