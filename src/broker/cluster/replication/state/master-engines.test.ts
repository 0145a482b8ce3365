import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { GROUP, Group, offsetOf, TOPIC } from '../role/group.test.support.ts';

/** Lets a master answer as RocketMQ does, or with `copiesPopRows` as the previous release does. */
function imitate(master: Broker, settings: string, copiesPopRows?: boolean): void {
  master.server.setGate((request, handle) => {
    const answer = (body: string): void => request.respond(ResponseCode.SUCCESS, null, null, Buffer.from(body));
    if (request.code === RequestCode.GET_BROKER_CONFIG) answer(settings.replaceAll(' ', '\n'));
    else if (request.code === RequestCode.GANTRY_GET_HANDOVER) answer(JSON.stringify({ copiesPopRows }));
    else if (request.code !== RequestCode.GANTRY_GET_STATE_CHANGES || copiesPopRows !== undefined) handle(request);
    else request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED);
  });
}

for (const [settings, copiesPopRows, named] of [
  ['popConsumerKVServiceInit=true', undefined, 'popConsumerKVServiceInit'],
  ['timerRocksDBEnable=true timerRocksDBStopScan=true', undefined, 'timerRocksDBEnable'],
  ['transRocksDBEnable=true', undefined, 'transRocksDBEnable'],
  ['indexRocksDBEnable=true timerRocksDBEnable=false', undefined, undefined],
  ['popConsumerKVServiceInit=false', true, 'kvStore'],
  ['timerRocksDBEnable=true', false, 'timerRocksDBEnable'],
  ['timerRocksDBEnable=true timerRocksDBStopScan=true transRocksDBEnable=true', false, undefined],
] as const) {
  const who = copiesPopRows === undefined ? 'RocketMQ' : `the previous release${copiesPopRows ? ' with kvStore' : ''}`;
  test(`a slave ${named ? 'refuses' : 'follows'} ${who}, with ${settings}`, async (t) => {
    const group = new Group(t);
    const master = await group.start();
    await group.send(master);
    master.internals.offsets.commit('test', GROUP, TOPIC, 0, 1);
    imitate(master, settings, copiesPopRows);
    const slave = await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE' });
    const { failStop } = slave.internals;
    await group.until(() => failStop.failure !== undefined || offsetOf(slave) === 1);
    if (named === undefined) return assert.equal(failStop.failure, undefined);
    const { code, message } = await slave.failed;
    assert.deepEqual([code, offsetOf(slave)], ['CONFIG_UNSUPPORTED', -1]);
    assert.match(
      message,
      new RegExp(`does not follow the master .*\\(${named}\\).*stop its slaves and then its master`),
    );
  });
}

test('a slave follows a master of this release, whatever its settings ask for', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, { timerRocksDBEnable: true });
  await group.send(master);
  await group.copied(master, await group.startSlave());
});
