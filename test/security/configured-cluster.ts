// A name server and brokers in this process, configured by the text of a broker.conf.

import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Broker, defaultBrokerConfig } from '../../src/broker/index.ts';
import { clientSecurity, type SecurityOptions } from '../../src/client/index.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { readBrokerSettings, type Settings } from '../../src/common/config/index.ts';
import { type Clock, CollectingLogger, systemClock, systemRandom } from '../../src/common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import {
  type Credentials,
  type ExtFields,
  RemotingClient,
  type RemotingResponse,
  RequestCode,
} from '../../src/remoting/index.ts';
import { defaultStoreConfig } from '../../src/store/index.ts';

export const ADMIN: Credentials = { accessKey: 'admin', secretKey: 'admin-secret' };
export const SHOP: Credentials = { accessKey: 'shop', secretKey: 'shop-secret' };
export const ACL_CONF: Record<string, string> = {
  authenticationEnabled: 'true',
  authorizationEnabled: 'true',
  innerClientAuthenticationCredentials: JSON.stringify(ADMIN),
  // Only Java needs these two.
  authenticationMetadataProvider:
    'org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider',
  authorizationMetadataProvider: 'org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider',
};
export const STATEFUL = 'org.apache.rocketmq.auth.authentication.strategy.StatefulAuthenticationStrategy';

export type Name = keyof typeof RequestCode;
export type Ask = (request: Name | number, ext?: ExtFields, body?: object | string) => Promise<RemotingResponse>;
type Conf = Record<string, string | number | boolean>;

export function sendFields(topic: string): ExtFields {
  return { a: 'senders', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: 'TAGS\u0001Größe\u0002', n: 'a' };
}

/** Returns the headers of a signed gRPC call. */
export function signed({ accessKey, secretKey }: Credentials, ms: number = Date.now()): Record<string, string> {
  const time = new Date(ms).toISOString().replace(/[-:]|\.\d+/g, '');
  const signature = createHmac('sha1', secretKey).update(time).digest('hex').toUpperCase();
  const authorization = `MQv2-HMAC-SHA1 Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`;
  return { 'x-mq-date-time': time, authorization };
}

export function settingsOf(conf: Conf): Settings {
  const lines = Object.entries({ 'tls.config.file': '', ...conf }).map(([key, value]) => `${key}=${value}\n`);
  return readBrokerSettings({ file: { path: '/conf/broker.conf', text: lines.join('') } });
}

/** The text of a file in test/fixtures/tls. */
export function pem(name: string): string {
  return readFileSync(`test/fixtures/tls/${name}`, 'utf8');
}

/** Mutual TLS with the certificate of a fixture. Both the authority of applications and that of replicas are trusted. */
export function mutualTls(world: ConfiguredCluster, own: string): Record<string, string> {
  for (const name of [own, 'replicas.pem']) writeWhole(world.fs, `/conf/${name}`, pem(name));
  writeWhole(world.fs, '/conf/both.pem', pem('apps.pem') + pem('replicas.pem'));
  return {
    'tls.server.mode': 'enforcing',
    'tls.server.need.client.auth': 'require',
    'tls.server.keyPath': `/conf/${own}`,
    'tls.server.certPath': `/conf/${own}`,
    'tls.server.trustCertPath': '/conf/both.pem',
    'tls.client.trustCertPath': '/conf/replicas.pem',
  };
}

/** What a client with the certificate of a fixture passes to `tls.connect`. */
export function showing(own: string): { key: string; cert: string; rejectUnauthorized: boolean } {
  return { key: pem(own), cert: pem(own), rejectUnauthorized: false };
}

export async function ok(asked: Promise<RemotingResponse>): Promise<RemotingResponse> {
  const answer = await asked;
  assert.equal(answer.code, 0, answer.remark);
  return answer;
}

export async function grant(admin: Ask, resource: string, actions: string, more: object = {}): Promise<void> {
  const policies = [{ entries: [{ resource, actions: actions.split(','), decision: 'Allow', ...more }] }];
  await ok(admin('AUTH_UPDATE_ACL', { subject: 'User:shop' }, { subject: 'User:shop', policies }));
}

export async function createTopic(admin: Ask, topic: string, queues = 1): Promise<void> {
  const fields = {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: queues,
    writeQueueNums: queues,
    perm: 6,
    order: false,
  };
  await ok(
    admin('UPDATE_AND_CREATE_TOPIC', { ...fields, topicFilterType: 'SINGLE_TAG', attributes: '+message.type=NORMAL' }),
  );
}

/** Creates the topics `orders` and `secret`. SHOP may use topics named `orders...`, and groups named `shop...`. */
export async function createShop(admin: Ask): Promise<void> {
  for (const topic of ['orders', 'secret']) await createTopic(admin, topic);
  await ok(admin('AUTH_CREATE_USER', { username: 'shop' }, { password: SHOP.secretKey }));
  await grant(admin, 'Topic:orders*', 'Pub,Sub');
  await grant(admin, 'Group:shop*', 'Sub');
}

export class ConfiguredCluster {
  readonly logger: CollectingLogger = new CollectingLogger();
  /** Added to the monotonic time. */
  skippedMs = 0;
  readonly clock: Clock = { ...systemClock, monotonic: () => systemClock.monotonic() + this.skippedMs };
  readonly random: typeof systemRandom = systemRandom;
  readonly fs: MemoryFileSystem = new MemoryFileSystem({ clock: systemClock, directories: ['/conf'] });
  readonly atEnd: Array<() => unknown> = [];
  namesrvAddr = '';

  constructor(test?: { after(fn: () => Promise<void>): void }) {
    test?.after(() => this.close());
  }

  get deps(): Pick<ConfiguredCluster, 'clock' | 'fs' | 'logger' | 'random'> {
    return { clock: this.clock, fs: this.fs, logger: this.logger, random: this.random };
  }

  /** The first broker also starts the name server, with the same TLS settings. */
  async broker(conf: Conf, store = '/store'): Promise<Broker> {
    const { deps } = this;
    const host = '127.0.0.1';
    const small = {
      mappedFileSizeCommitLog: 1 << 23,
      mappedFileSizeConsumeQueue: 20_000,
      maxHashSlotNum: 100,
      maxIndexNum: 1000,
    };
    const settings = settingsOf({ brokerName: 'a', brokerIP1: host, brokerIP2: host, ...small, ...conf });
    if (this.namesrvAddr === '') {
      const namesrv = await NameServer.start({ host, port: 0, kvConfigPath: '/kv.json', tlsSettings: settings, deps });
      this.atEnd.push(() => namesrv.stop());
      this.namesrvAddr = namesrv.address;
    }
    const config = { ...settings.fill(defaultBrokerConfig()), listenPort: 0 };
    const storeConfig = settings.fill(defaultStoreConfig(store));
    const replication = 'brokerRole' in conf ? { haPort: 0 } : {};
    const broker = await Broker.start({
      ...replication,
      config,
      storeConfig,
      settings,
      host,
      namesrvAddrs: this.namesrvAddr,
      deps,
    });
    this.atEnd.push(() => broker.stop());
    return broker;
  }

  /** A client with a connection of its own. */
  asker(address: string, credentials?: Credentials, tls?: SecurityOptions['tls']): Ask {
    const client = new RemotingClient({
      ...this.deps,
      connectTimeoutMs: 60_000,
      ...clientSecurity({ credentials, tls }, {}),
    });
    this.atEnd.push(() => client.close());
    return (request, ext = {}, body = '') => {
      const bytes = Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
      return client.invoke(address, typeof request === 'number' ? request : RequestCode[request], ext, bytes, 600_000);
    };
  }

  async close(): Promise<void> {
    for (const step of this.atEnd.splice(0).reverse()) await step();
  }
}
