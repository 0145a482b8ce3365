import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, type RequestOptions, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { authConfigOf, innerCredentials } from '../../auth/index.ts';
import { Broker } from '../../broker/index.ts';
import { readBrokerSettings, type Settings } from '../../common/config/index.ts';
import { FakeClock, onlyLogging, SeededRandom, silentLogger, systemClock } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { RemotingClient, RequestCode, Tls } from '../../remoting/index.ts';
import { type StartBrokerOptions, startBroker, type TestBroker } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import type { ProgressLine, Reads, Writes } from './api.ts';
import { type ClusterReach, Dashboard, type PortOptions } from './server/dashboard.ts';

export const PASSWORD = 'open sesame';
type Values = Record<string, unknown>;
type Ends = { after(end: () => unknown): void };

/** A client of the API. A refusal is thrown as "STATUS text". */
export class ApiClient {
  readonly url: string;
  token = '';

  constructor(url: string) {
    this.url = url;
  }

  async logIn(password: string = PASSWORD, user?: string): Promise<void> {
    this.token = (await this.post('login', { user, password })).token;
  }

  async get<Name extends keyof Reads>(name: Name, values: Values = {}): Promise<Reads[Name]> {
    const query = new URLSearchParams(
      Object.entries(values).map(([key, value]): [string, string] => [key, `${value ?? ''}`]),
    );
    return JSON.parse(await this.raw({ path: `/api/${name}?${query}` }));
  }

  async post<Name extends keyof Writes>(name: Name, values: Values = {}): Promise<Writes[Name]> {
    return JSON.parse(await this.raw({ path: `/api/${name}`, method: 'POST' }, JSON.stringify(values)));
  }

  /** Posts as the page does, and returns the lines of progress with the answer. */
  async follow<Name extends keyof Writes>(
    name: Name,
    values: Values,
  ): Promise<{ progress: Array<ProgressLine['progress']>; answer: Writes[Name] & { error?: string } }> {
    const options = { path: `/api/${name}`, method: 'POST', headers: { accept: 'application/x-ndjson' } };
    const lines = (await this.raw(options, JSON.stringify(values))).split('\n').map((line) => JSON.parse(line));
    return { answer: lines.pop(), progress: lines.map(({ progress }) => progress) };
  }

  async raw(options: RequestOptions, body?: string): Promise<string> {
    const headers = { 'content-type': 'application/json', 'x-gantry-token': this.token, ...options.headers };
    const sent = request(this.url, { ...options, headers, agent: false }).end(body);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const answer = await text(response);
    assert.match(`${response.headers['content-security-policy']}`, /default-src 'self'.*frame-ancestors 'none'/);
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${JSON.parse(answer).error}`);
    return answer;
  }
}

/** By default the dashboard's clock stands still, so that it keeps no snapshots. */
export async function serve(
  t: Ends,
  options: Partial<PortOptions> & ({ broker: Broker } | { cluster: ClusterReach }),
): Promise<ApiClient> {
  const dashboard = await Dashboard.start({
    host: '127.0.0.1',
    port: 0,
    hostNames: [],
    password: PASSWORD,
    clock: new FakeClock(),
    ...onlyLogging(silentLogger),
    ...options,
  });
  t.after(() => dashboard.close());
  return new ApiClient(dashboard.url);
}

/** A dashboard without a broker of its own. */
export function serveInFront(t: Ends, namesrvAddr: string, settings?: Settings): Promise<ApiClient> {
  const deps = { clock: systemClock, logger: silentLogger };
  const access = { auth: authConfigOf(settings), credentials: innerCredentials(settings), tls: new Tls({}, deps) };
  const reach = { clusterName: 'DefaultCluster', nameServers: () => [namesrvAddr], clock: systemClock };
  return serve(t, { cluster: { ...reach, ...access } });
}

/** A broker with the topic "orders" of two queues, and its dashboard. */
export async function world(
  t: Ends,
  options: StartBrokerOptions = {},
  dashboard: Partial<PortOptions> = {},
): Promise<{ mq: TestBroker; api: ApiClient }> {
  const mq = await startBroker({ topics: { orders: { readQueueNums: 2, writeQueueNums: 2 } }, ...options });
  const api = await serve(t, { broker: brokerOf(mq), ...dashboard });
  t.after(() => mq.stop());
  return { mq, api };
}

/** Gives a group a position in queue 0 of a topic. */
export function position({ internals: context }: Broker, group: string, topic: string, offset: number): void {
  context.groups.findOrCreate(group);
  context.offsets.commit('test', group, topic, 0, offset);
}

/** A broker with ACL, and the topics "orders" and "secret". "root" may do all, "reader" only look at "orders". */
export async function guardedDashboard(
  t: Ends,
): Promise<{ api: ApiClient; broker: Broker; admin(code: number, body: object): Promise<void> }> {
  const root = JSON.stringify({ username: 'root', password: PASSWORD });
  const conf = { authenticationEnabled: 'true', authorizationEnabled: 'true', initAuthenticationUser: root };
  const broker = await Broker.start({
    settings: readBrokerSettings({
      overrides: Object.entries(conf).map(([key, value]) => ({ key, value, from: 'test' })),
    }),
    config: { brokerIP1: '127.0.0.1', listenPort: 0 },
    storeConfig: {
      gantrySelfRepair: false,
      storePathRootDir: '/store',
      mappedFileSizeCommitLog: 2 ** 23,
      maxHashSlotNum: 100,
      maxIndexNum: 400,
    },
    host: '127.0.0.1',
    deps: { fs: new MemoryFileSystem({ clock: systemClock, random: new SeededRandom(1) }) },
  });
  const api = await serve(t, { broker });
  const client = new RemotingClient({
    clock: systemClock,
    logger: silentLogger,
    credentials: { accessKey: 'root', secretKey: PASSWORD },
  });
  t.after(() => Promise.all([client.close(), broker.stop()]));
  const admin = async (code: number, body: object): Promise<void> => {
    const header = { username: 'reader', subject: 'User:reader' };
    const answer = await client.invoke(broker.address, code, header, Buffer.from(JSON.stringify(body)), 60_000);
    assert.equal(answer.code, 0, answer.remark);
  };
  const entries = ['Topic:orders', 'Group:billing', 'Cluster:*'].map((resource) => ({
    resource,
    actions: ['Get'],
    decision: 'Allow',
  }));
  await admin(RequestCode.AUTH_CREATE_USER, { password: PASSWORD });
  await admin(RequestCode.AUTH_CREATE_ACL, { policies: [{ entries }] });
  await api.logIn(PASSWORD, 'root');
  for (const topic of ['orders', 'secret']) {
    for (const delay of [0, 3600]) await api.post('send', { topic, body: topic, queue: 0, delay });
    for (const group of ['billing', 'secret-group']) position(broker, group, topic, 0);
  }
  return { api, broker, admin };
}
