// A group in containers: at the advertised host only the ports for clients are published.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Network, RequestCode, ResponseCode, splitAddress, systemNetwork } from '../../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import type { Broker } from '../../../broker.ts';
import { Group, stored } from './group.test.support.ts';

/** The brokers advertise 127.0.0.1, and name this as their own address. */
const OWN_HOST = 'localhost';
const CLOSED_PORT = 1;

function containers(t: TestContext) {
  const group = new Group(t);
  const unpublished = new Set<number>();
  /** The ports of OWN_HOST that lead to other ports. */
  const redirects = new Map<number, number>();
  /** The advertised ports that lead to other ports. */
  const misdirected = new Map<number, number>();
  /** The ports of OWN_HOST that were dialed. */
  const dialed: number[] = [];
  const network: Network = {
    ...systemNetwork,
    dial(options, ...rest) {
      const isOwn = options.host === OWN_HOST;
      if (isOwn) dialed.push(options.port);
      const advertised = unpublished.has(options.port) ? CLOSED_PORT : misdirected.get(options.port);
      const other = isOwn ? redirects.get(options.port) : advertised;
      return systemNetwork.dial({ ...options, host: '127.0.0.1', port: other ?? options.port }, ...rest);
    },
  };
  const start = (config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}, before?: Broker) =>
    group.start(config, store, before, { ownHosts: () => [OWN_HOST], deps: { network } });
  const startSlave = () => start({ brokerId: 1 }, { brokerRole: 'SLAVE' });
  return { group, unpublished, misdirected, redirects, dialed, start, startSlave };
}

const haPortOf = (broker: Broker): number => splitAddress(broker.haAddress!).port;
const hasSaid = ({ logger }: Group, part: string): boolean => logger.texts().some((text) => text.includes(part));

test("a slave uses the master's own address only if it cannot replicate from the advertised one", async (t) => {
  for (const isPublished of [true, false]) {
    const { group, unpublished, dialed, start, startSlave } = containers(t);
    const master = await start();
    if (!isPublished) unpublished.add(haPortOf(master));
    await group.send(master);
    const slave = await startSlave();
    await group.until(() => stored(slave) === 1);
    assert.equal(dialed.includes(haPortOf(master)), !isPublished);
  }
});

test("a slave does not copy the log of another master that has its master's own address", async (t) => {
  const { group, unpublished, redirects, dialed, start, startSlave } = containers(t);
  const master = await start();
  const stranger = await start({ brokerName: 'other' });
  unpublished.add(haPortOf(master));
  redirects.set(master.port, stranger.port).set(haPortOf(master), haPortOf(stranger));
  let asked = 0;
  stranger.server.setGate((request, handle) => {
    if (request.header.get('gantryAskOwnHosts') !== undefined) asked++;
    handle(request);
  });
  await startSlave();
  await group.until(() => asked >= 4);
  assert.equal(dialed.includes(haPortOf(master)), false);
});

test('a master on an empty store copies the log back from the own address of its slave', async (t) => {
  const { group, unpublished, start, startSlave } = containers(t);
  const master = await start();
  await group.send(master);
  const slave = await startSlave();
  await group.until(() => stored(slave) === 1 && !slave.internals.state.lacksSnapshot);
  unpublished.add(haPortOf(slave));
  await master.stop();
  const emptied = await start();
  await group.until(() => stored(emptied) === 1);
});

test('a slave does not copy the log of another master that has the advertised address', async (t) => {
  const { group, misdirected, redirects, start, startSlave } = containers(t);
  const master = await start();
  const stranger = await start({ brokerName: 'other' });
  await group.send(master);
  await group.send(stranger, {}, 'Foreign');
  misdirected.set(haPortOf(master), haPortOf(stranger));
  redirects.set(master.port, CLOSED_PORT);
  const slave = await startSlave();
  const { store } = slave.internals;
  await group.until(() => store.watermarks.wrote > 0 || hasSaid(group, 'may lead to another broker'));
  assert.equal(store.watermarks.wrote, 0);
  assert.equal(hasSaid(group, 'gets the log from'), false);

  redirects.clear();
  await group.until(() => stored(slave) === 1);
  assert.equal(stored(slave, 'Foreign'), 0);
});

test('a slave waits for a token that is slow, and copies from a master that has no tokens', async (t) => {
  for (const hasTokens of [true, false]) {
    const { group, dialed, start, startSlave } = containers(t);
    const master = await start();
    await group.send(master);
    let asked = 0;
    master.server.setGate((request, handle) => {
      const isLate = request.header.get('gantrySentToken') !== undefined && ++asked <= 3;
      if (isLate) request.respond(ResponseCode.SUCCESS, null, { gantryHasToken: false });
      else if (hasTokens || request.header.get('gantryAskToken') === undefined) handle(request);
      else request.respond(ResponseCode.SUCCESS, null, { masterHaAddress: master.haAddress });
    });
    const slave = await startSlave();
    await group.until(() => stored(slave) === 1);
    assert.deepEqual([asked > 3, dialed], [hasTokens, []]);
  }
});

test('while its master does not answer, a slave goes on only with a log that matches', async (t) => {
  const { group, misdirected, start, startSlave } = containers(t);
  const master = await start();
  const stranger = await start({ brokerName: 'other' });
  await group.send(master);
  for (let n = 0; n < 3; n++) await group.send(stranger, {}, 'Foreign');
  const first = await startSlave();
  await group.until(() => stored(first) === 1);
  await first.stop();
  master.server.setGate((request, handle) => {
    if (request.code !== RequestCode.EXCHANGE_BROKER_HA_INFO) handle(request);
    else request.respond(ResponseCode.SYSTEM_BUSY, 'refused by the test');
  });
  misdirected.set(haPortOf(master), haPortOf(stranger));
  const slave = await start({ brokerId: 1 }, { brokerRole: 'SLAVE', gantryUncleanElections: true }, first);
  const empty = await start({ brokerId: 2 }, { brokerRole: 'SLAVE' });
  for (const one of [slave, empty]) {
    await group.until(async () => {
      const { body } = await group.ask(one, RequestCode.GET_BROKER_HA_STATUS, {});
      return stored(one, 'Foreign') > 0 || Buffer.from(body).includes('it cannot be asked');
    });
  }
  assert.deepEqual([stored(slave), stored(slave, 'Foreign'), empty.internals.store.watermarks.wrote], [1, 0, 0]);

  misdirected.clear();
  await group.send(master);
  await group.until(() => stored(slave) === 2);
});
