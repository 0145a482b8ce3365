// A group in containers: at the advertised host only the ports for clients are published.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Network, splitAddress, systemNetwork } from '../../../../remoting/index.ts';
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
  /** The ports of OWN_HOST that were dialed. */
  const dialed: number[] = [];
  const network: Network = {
    ...systemNetwork,
    dial(options, ...rest) {
      const isOwn = options.host === OWN_HOST;
      if (isOwn) dialed.push(options.port);
      const other = isOwn ? redirects.get(options.port) : unpublished.has(options.port) ? CLOSED_PORT : undefined;
      return systemNetwork.dial({ ...options, host: '127.0.0.1', port: other ?? options.port }, ...rest);
    },
  };
  const start = (config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}) =>
    group.start(config, store, undefined, { ownHosts: () => [OWN_HOST], deps: { network } });
  const startSlave = () => start({ brokerId: 1 }, { brokerRole: 'SLAVE' });
  return { group, unpublished, redirects, dialed, start, startSlave };
}

const haPortOf = (broker: Broker): number => splitAddress(broker.haAddress!).port;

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
