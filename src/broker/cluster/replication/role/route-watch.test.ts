import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { Group } from './group.test.support.ts';

test('a master that a name server has dropped registers again before it has to warn of that', async (t) => {
  const group = new Group(t);
  const master = await group.start({ registerNameServerPeriod: 60_000 }, { brokerRole: 'SYNC_MASTER' });
  const { brokerClusterName: clusterName, brokerName } = master.internals.config;
  const nameServer = { address: await group.namesrvAddr() };
  const isRouted = async (): Promise<boolean> =>
    (await group.ask(nameServer, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' })).code ===
    ResponseCode.SUCCESS;
  await group.until(isRouted);
  const names = { clusterName, brokerName, brokerId: 0, brokerAddr: master.address };
  await group.ask(nameServer, RequestCode.UNREGISTER_BROKER, names);
  await group.until(() => group.logger.texts('info').some((text) => text.endsWith(') unregistered')));
  await group.until(isRouted);
  assert.doesNotMatch(group.logger.texts('warn').join(), /as the master of/);
});
