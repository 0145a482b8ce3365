import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, GantryError, StandingFindings, silentLogger } from '../common/index.ts';
import {
  type AdvertisedAddress,
  chooseAdvertisedAddress,
  formatAddress,
  hostsBehind,
  type LocalAddress,
  listenAddress,
} from './advertised-address.ts';
import { AddressWatch } from './health/address-watch.ts';

const names: Readonly<Record<string, string>> = { 'mq.example': '203.0.113.7', localhost: '127.0.0.1' };

function choose(listen: string, local: LocalAddress[] = [], brokerIP1?: string): Promise<AdvertisedAddress> {
  return chooseAdvertisedAddress({
    listen,
    configured: brokerIP1 === undefined ? undefined : { host: brokerIP1, from: 'broker.conf line 3' },
    local,
    resolve: async (host) => {
      const ip = names[host];
      if (ip === undefined) throw new Error('ENOTFOUND');
      return ip;
    },
  });
}

function local(name: string, address: string, more: Partial<LocalAddress> = {}): LocalAddress {
  return { name, address, internal: false, bridge: false, defaultRoute: false, ...more };
}

const lo = local('lo', '127.0.0.1', { internal: true });
const docker = local('docker0', '172.17.0.1', { bridge: true });

test('what is configured counts, be it an address or a name', async () => {
  assert.deepEqual(await choose('0.0.0.0', [lo], '10.1.2.3'), {
    host: '10.1.2.3',
    ip: '10.1.2.3',
    why: 'as broker.conf line 3 says',
    warning: undefined,
  });
  const named = await choose('0.0.0.0', [lo], 'mq.example');
  assert.equal(named.host, 'mq.example');
  assert.equal(named.ip, '203.0.113.7');
});

test('what clients cannot dial is refused', async () => {
  for (const [host, text] of [
    ['0.0.0.0', 'is not an address that clients can connect to'],
    ['::', 'is not an address that clients can connect to'],
    ['nowhere.example', 'has no address'],
  ] as const) {
    await assert.rejects(
      choose('0.0.0.0', [lo], host),
      (error) =>
        error instanceof GantryError &&
        error.code === 'ADDRESS' &&
        error.message.includes(host) &&
        error.message.includes('broker.conf line 3') &&
        error.message.includes(text),
    );
  }
});

test('a port that listens on one address advertises it', async () => {
  assert.equal((await choose('127.0.0.1', [lo, docker])).why, 'because this broker listens on this machine only');
  assert.equal((await choose('localhost')).host, '127.0.0.1');
  assert.deepEqual((await choose('10.0.0.4')).ip, '10.0.0.4');
});

test('the only address of the machine is taken, never that of a bridge', async () => {
  const chosen = await choose('0.0.0.0', [lo, docker, local('eth0', '10.0.0.4'), local('eth0', 'fe80::1')]);
  assert.equal(chosen.host, '10.0.0.4');
  assert.equal(chosen.why, 'the only address of this machine (eth0)');
});

test('of two network cards the one towards the default route is taken, and the other named', async () => {
  const cards = [lo, local('eth1', '192.168.7.2'), local('eth0', '10.0.0.4', { defaultRoute: true })];
  const chosen = await choose('::', cards);
  assert.equal(chosen.host, '10.0.0.4');
  assert.equal(chosen.why, 'the address of eth0, which has the default route; others: 192.168.7.2 (eth1)');
});

test('a machine with IPv6 only advertises that', async () => {
  assert.equal((await choose('::', [local('eth0', '2001:db8::5')])).host, '2001:db8::5');
});

test('with nothing but bridges it is the loopback address, and a warning', async () => {
  const chosen = await choose('0.0.0.0', [lo, docker]);
  assert.equal(chosen.host, '127.0.0.1');
  assert.match(chosen.warning ?? '', /set brokerIP1/);
});

test('addresses with ports', () => {
  assert.equal(formatAddress('10.0.0.4', 1), '10.0.0.4:1');
  assert.equal(formatAddress('::1', 1), '[::1]:1');
  assert.equal(formatAddress('[::1]', 1), '[::1]:1');
});

test('IPv6 is opened only if clients are to come by it', () => {
  const six = local('eth0', 'fd00::5');
  const four = local('eth0', '10.0.0.4');
  assert.equal(listenAddress('0.0.0.0', undefined, [lo, six]), '::');
  assert.equal(listenAddress('0.0.0.0', 'FD00:0::5', [four, six]), '::');
  assert.equal(listenAddress('0.0.0.0', undefined, [four, six]), '0.0.0.0');
  assert.equal(listenAddress('0.0.0.0', 'fd00::9', [four, six]), '0.0.0.0');
  assert.equal(listenAddress('127.0.0.1', undefined, [lo, six]), '127.0.0.1');
});

test('the loss of the chosen address is a finding, and a further address is none', async () => {
  const clock = new FakeClock();
  const findings = new StandingFindings(silentLogger, clock);
  let addresses = ['10.0.0.4'];
  const watch = new AddressWatch('10.0.0.4', {
    clock,
    findings,
    localAddresses: () => addresses.map((address) => ({ address })),
  });
  const findingsWith = async (...now: string[]): Promise<string[]> => {
    addresses = now;
    await clock.advance(5000);
    return findings.list().map(({ id }) => id);
  };
  assert.deepEqual(await findingsWith('10.0.0.9'), ['wrong-address']);
  assert.match(watch.fault!, /10\.0\.0\.4/);
  assert.deepEqual(await findingsWith('10.0.0.9', '10.0.0.4'), []);
});

test('a broker names its own addresses to slaves only if it advertises the address of another machine', () => {
  const own = [
    local('lo', '127.0.0.1', { internal: true }),
    local('eth0', '172.18.0.2'),
    local('eth0', 'fe80::1'),
    local('eth1', '172.19.0.2'),
  ];
  assert.deepEqual(hostsBehind('203.0.113.7', '0.0.0.0', own), ['172.18.0.2', '172.19.0.2']);
  assert.deepEqual(hostsBehind('127.0.0.1', '0.0.0.0', own), ['172.18.0.2', '172.19.0.2']);
  assert.deepEqual(hostsBehind('203.0.113.7', '172.19.0.2', own), ['172.19.0.2']);
  assert.deepEqual(hostsBehind('172.18.0.2', '0.0.0.0', own), []);
  assert.deepEqual(hostsBehind('127.0.0.1', '127.0.0.1', own), []);
});
