import assert from 'node:assert/strict';
import { test } from 'node:test';
import { complete } from '../../src/cli/run.test.support.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, grant, ok, SHOP } from './configured-cluster.ts';

test('the reset of a stopped group needs no rights on GROUP@broadcast', async (t) => {
  const world = new ConfiguredCluster(t);
  const { address } = await world.broker(ACL_CONF);
  const admin = world.asker(address, ADMIN);
  await createShop(admin);
  await ok(admin('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'stopped' }));
  for (const resource of ['Group:stopped', 'Topic:orders*']) await grant(admin, resource, 'Sub,Get,Update');
  await grant(admin, 'Cluster:DefaultCluster', 'Get,List');
  const user = {
    ROCKETMQ_ACCESS_KEY: SHOP.accessKey,
    ROCKETMQ_SECRET_KEY: SHOP.secretKey,
    NAMESRV_ADDR: '127.0.0.1:1',
  };
  const { code, stderr } = await complete(['reset', 'stopped', 'orders', '--to', 'end', '--yes', '-b', address], user);
  assert.equal(code, 0, stderr);

  const ofAnother = { consumerGroup: 'foreign@broadcast', topic: 'orders', queueId: 0 };
  const answer = await world.asker(address, SHOP)('QUERY_CONSUMER_OFFSET', ofAnother);
  assert.equal(answer.code, ResponseCode.NO_PERMISSION);
});
