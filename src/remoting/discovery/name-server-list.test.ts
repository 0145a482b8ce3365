import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { addressServerUrl, FakeClock, lookupOf, StandingFindings } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { type LookupNetwork, nodeLookupNetwork } from './lookup-network.ts';
import { NameServerList } from './name-server-list.ts';

function open(t: TestContext, entries: string[], network: LookupNetwork) {
  const clock = new FakeClock();
  const lines: string[] = [];
  const note = (text: string): void => void lines.push(text);
  const logger = { debug() {}, info() {}, warn: note, error: note };
  const findings = new StandingFindings(logger, clock);
  const list = new NameServerList(entries, { clock, logger, findings, network });
  t.after(() => list.stop());
  const raised = () => findings.list().filter(({ id }) => id === 'name-servers-not-found');
  return { clock, lines, list, findings: () => raised().map(({ severity }) => severity) };
}

/** A DNS that knows only the names in `names`. */
function fakeDns(names: Record<string, string[] | Promise<string[]>>): LookupNetwork & { asked: string[] } {
  const asked: string[] = [];
  return {
    asked,
    async resolve(host) {
      asked.push(host);
      return names[host] ?? Promise.reject(Object.assign(new Error('getaddrinfo'), { code: 'ENOTFOUND' }));
    },
    get: () => assert.fail('no address server is configured'),
  };
}

async function addressServer(t: TestContext) {
  const state = { answer: (response: ServerResponse): unknown => response.end(' a:1;b:2;\r\nmore\n'), asked: 0 };
  const server = createServer((_, response) => {
    state.asked++;
    state.answer(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = (): void => server.close().closeAllConnections();
  t.after(close);
  const url = addressServerUrl(`127.0.0.1:${(server.address() as AddressInfo).port}`, 'nsaddr');
  const opened = open(t, [url], nodeLookupNetwork);
  await opened.list.refresh();
  assert.deepEqual(opened.list.addresses, ['a:1', 'b:2']);
  return { ...opened, close, state };
}

test('only dns://name:port and a URL with a path are looked up', () => {
  assert.deepEqual(lookupOf('dns://ns.test:9876'), { kind: 'dns', host: 'ns.test', port: 9876 });
  assert.equal(addressServerUrl('as.test', ''), 'http://as.test:8080/rocketmq/nsaddr');
  assert.equal(lookupOf(addressServerUrl('[::1]:81', 'g'))?.kind, 'http');
  for (const entry of ['a:1', 'http://a:1', 'http://a:1/', 'dns://a', 'dns://a:0', 'http://u:p@a/x', 'ftp://a/x']) {
    assert.equal(lookupOf(entry), undefined, entry);
  }
});

test('plain addresses ask nobody', async (t) => {
  const dns = fakeDns({});
  const { clock, list } = open(t, ['a:1', 'b:2', 'a:1'], dns);
  await list.refresh();
  list.doubt();
  clock.advance(600_000);
  assert.deepEqual([await list.known(), dns.asked], [['a:1', 'b:2'], []]);
});

const BAD_ANSWERS: Array<[string, (response: ServerResponse) => unknown, RegExp]> = [
  ['HTML', (response) => response.end('\n<html>secret:80</html>'), /answers with HTML/],
  ['other text', (response) => response.end('a:1;secret'), /is not host:port/],
  ['a URL', (response) => response.end('http://127.0.0.1:1/secret'), /is not host:port/],
  ['nothing', (response) => response.end('\n'), /is empty/],
  ['an error', (response) => response.writeHead(503).end('c:3'), /status 503/],
  ['a redirection', (response) => response.writeHead(302, { location: '/other' }).end(), /status 302/],
  ['a huge body', (response) => response.write('c:3;'.repeat(100_000)), /more than 65536 bytes/],
  ['too many addresses', (response) => response.end('c:3;'.repeat(65)), /names 65 of them/],
  ['half a body', (response) => response.write('c:98', () => response.destroy()), /breaks off|ECONNRESET/],
];

for (const [what, answer, reason] of BAD_ANSWERS) {
  test(`an address server that answers with ${what} leaves the list, and one line names the cause`, async (t) => {
    const { findings, lines, list, state } = await addressServer(t);
    state.answer = answer;
    await list.refresh();
    await list.refresh();
    assert.deepEqual([list.addresses, lines.length, findings()], [['a:1', 'b:2'], 1, ['warning']]);
    assert.match(lines[0]!, reason);
    assert.doesNotMatch(lines[0]!, /secret/);
    state.answer = (response) => response.end('c:3');
    await list.refresh();
    assert.deepEqual([list.addresses, list.error, findings()], [['c:3'], undefined, []]);
  });
}

test('an address server that is slow, and then down, leaves the list', async (t) => {
  const { clock, close, list, state } = await addressServer(t);
  state.answer = (response) => response.write('c:');
  const round = list.refresh();
  await until(() => state.asked === 2);
  clock.advance(3000);
  await round;
  assert.match(list.error!, /no answer in 3000 ms/);
  close();
  await until(() => list.refresh().then(() => /ECONNREFUSED/.test(list.error!)));
  assert.deepEqual(list.addresses, ['a:1', 'b:2']);
});

test('a DNS name that changes is followed, and one that vanishes keeps its addresses', async (t) => {
  const names: Record<string, string[]> = { ns: ['10.0.0.2', '::2', '10.0.0.1'], six: ['::6'] };
  const { clock, lines, list } = open(t, ['dns://ns:9876', 'dns://six:1'], fakeDns(names));
  assert.deepEqual(await list.known(), ['10.0.0.1:9876', '10.0.0.2:9876', '[::6]:1']);
  names['ns'] = ['10.0.0.3'];
  delete names['six'];
  clock.advance(120_000);
  await until(() => list.error !== undefined && list.addresses.length === 2);
  assert.deepEqual(list.addresses, ['10.0.0.3:9876', '[::6]:1']);
  assert.match(lines.join('\n'), /^The DNS name six gives no name servers: the name is unknown[^\n]*$/);
});

test('the answer of a DNS is used although it comes after the time limit', async (t) => {
  let answer: ((addresses: string[]) => void) | undefined;
  const dns = { ...fakeDns({}), resolve: () => new Promise<string[]>((resolve) => (answer = resolve)) };
  const { clock, list } = open(t, ['dns://ns:1'], dns);
  const round = list.refresh();
  await until(() => answer);
  clock.advance(3000);
  await round;
  assert.match(list.error!, /no answer/);
  answer!(['10.0.0.1']);
  await until(() => list.addresses.length > 0);
  assert.deepEqual([list.addresses, list.error], [['10.0.0.1:1'], undefined]);
});

test('a failing name server brings the next look-up forward', async (t) => {
  const names = { ns: ['10.0.0.1'] };
  const dns = fakeDns(names);
  const { clock, list } = open(t, ['dns://ns:1'], dns);
  await list.refresh();
  for (let second = 0; second < 5; second++) {
    list.doubt();
    clock.advance(1000);
  }
  assert.equal(dns.asked.length, 2);
});

test('without any answer, callers get the cause, and the list is asked again each second', async (t) => {
  const names: Record<string, string[]> = {};
  const { clock, findings, list } = open(t, ['dns://ns:1'], fakeDns(names));
  await assert.rejects(list.known(), { code: 'REMOTING_CONNECT', message: /the DNS name ns gives no name servers/ });
  assert.deepEqual(findings(), ['error']);
  names['ns'] = ['10.0.0.1'];
  clock.advance(1000);
  await until(() => list.addresses.length === 1);
});

test('a resolver that hangs is not asked again, and holds up no stop', async (t) => {
  const dns = fakeDns({ ns: new Promise(() => {}) });
  const { clock, list } = open(t, ['dns://ns:1'], dns);
  const first = list.refresh();
  clock.advance(3000);
  await first;
  const second = list.refresh();
  list.stop();
  await second;
  assert.deepEqual(dns.asked, ['ns']);
});

test('replaced addresses stay until the new entries have had an answer', async (t) => {
  const names: Record<string, string[]> = {};
  const { list } = open(t, ['a:1'], fakeDns(names));
  await list.replace(['dns://ns:2']);
  assert.deepEqual(list.addresses, ['a:1']);
  names['ns'] = ['10.0.0.1'];
  await list.refresh();
  assert.deepEqual(list.addresses, ['10.0.0.1:2']);
  await list.replace([]);
  assert.deepEqual(list.addresses, []);
});
