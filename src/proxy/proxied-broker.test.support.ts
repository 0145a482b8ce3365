// A broker with a proxy for its gRPC clients, on free ports of the loopback address.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Broker, type BrokerConfig } from '../broker/index.ts';
import { NameServer } from '../cluster/namesrv/index.ts';
import { CollectingLogger, onlyLogging, silentLogger, systemClock, systemRandom } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import {
  type ExtFields,
  hostBytes,
  type JsonObject,
  MQ_VERSION,
  type RemotingResponse,
  RequestCode,
  toJsonBytes,
} from '../remoting/index.ts';
import type { MessageStoreConfig } from '../store/index.ts';
import { clusterBrokers, GrpcProxy, localBrokers, type ProxyConfig } from './index.ts';

const HOST = '127.0.0.1';
const SILENT = { clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger) };

export interface ProxiedBroker {
  /** Those that are started; they are shut down before the proxy. */
  readonly clients: Array<{ shutdown(): Promise<void> }>;
  readonly broker: Broker;
  readonly proxy: GrpcProxy;
  readonly logger: CollectingLogger;
  /** host:port of the proxy. */
  readonly endpoints: string;
  /** Sends a request as an admin tool does; it must succeed. */
  order(code: number, ext: ExtFields, body?: Uint8Array): Promise<RemotingResponse>;
  createTopic(name: string, messageType?: string, queues?: number): Promise<unknown>;
  /** `fields`: of a SubscriptionGroupConfig. */
  createGroup(name: string, fields?: JsonObject): Promise<unknown>;
}

export async function openProxiedBroker(
  t: TestContext,
  config: Partial<ProxyConfig> = {},
  brokerConfig: Partial<BrokerConfig> = {},
  createTopics = false,
  namesrvAddrs = '',
  storeConfig: Partial<MessageStoreConfig> = {},
): Promise<ProxiedBroker> {
  const root = mkdtempSync(join(tmpdir(), 'gantry-proxy-'));
  const logger = new CollectingLogger();
  const deps = { clock: systemClock, random: systemRandom, ...onlyLogging(logger) };
  const broker = await Broker.start({
    host: HOST,
    namesrvAddrs,
    config: { listenPort: 0, brokerIP1: HOST, brokerName: 'broker-a', ...brokerConfig },
    storeConfig: {
      gantrySelfRepair: false,
      storePathRootDir: root,
      mappedFileSizeCommitLog: 16 * 1024 * 1024,
      mappedFileSizeConsumeQueue: 60_000,
      enableLmq: true,
      enableMultiDispatch: true,
      ...storeConfig,
    },
    deps,
  });
  const proxy = await GrpcProxy.start({
    config,
    host: HOST,
    port: 0,
    brokers: () => localBrokers(broker, createTopics),
    ...deps,
  });
  const clients: Array<{ shutdown(): Promise<void> }> = [];
  t.after(async () => {
    await Promise.all(clients.map((client) => client.shutdown()));
    await proxy.close();
    await broker.stop();
    rmSync(root, { recursive: true, force: true });
  });
  const admin = broker.connectLoopback({
    remoteAddress: '127.0.0.1:1',
    remoteHost: hostBytes(HOST, 1),
    localAddress: broker.address,
    languageCode: 0,
    version: MQ_VERSION,
    asked: () => undefined,
  });
  const order = async (code: number, ext: ExtFields, body?: Uint8Array): Promise<RemotingResponse> => {
    const response = await admin.ask(code, ext, body);
    assert.equal(response.code, 0, response.remark);
    return response;
  };
  return {
    clients,
    broker,
    proxy,
    logger,
    endpoints: `${HOST}:${proxy.port}`,
    order,
    createTopic: (topic, messageType = 'NORMAL', queues = 4) =>
      order(RequestCode.UPDATE_AND_CREATE_TOPIC, {
        topic,
        defaultTopic: 'TBW102',
        readQueueNums: queues,
        writeQueueNums: queues,
        perm: 6,
        topicFilterType: 'SINGLE_TAG',
        topicSysFlag: 0,
        order: false,
        attributes: `+message.type=${messageType}`,
      }).then(() => broker.registration.registerAll()),
    createGroup: (groupName, fields = {}) =>
      order(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, toJsonBytes({ groupName, ...fields })),
  };
}

export async function nameServerOf(t: TestContext): Promise<NameServer> {
  const fs = new MemoryFileSystem(SILENT);
  const deps = { ...SILENT, fs };
  const nameServer = await NameServer.start({ host: HOST, port: 0, kvConfigPath: '/kv.json', deps });
  t.after(() => nameServer.stop());
  return nameServer;
}

/** A proxy in front of the brokers that a name server knows. */
export async function clusterProxyOf(
  t: TestContext,
  { address }: NameServer,
  config: Partial<ProxyConfig> = {},
): Promise<GrpcProxy> {
  const options = { namesrvAddr: address, clusterName: 'DefaultCluster', refreshMs: 20_000, heartbeatMs: 20_000 };
  const brokers = (): ReturnType<typeof clusterBrokers> => clusterBrokers({ ...options, config, ...SILENT });
  const proxy = await GrpcProxy.start({ config, host: HOST, port: 0, brokers, ...SILENT });
  t.after(() => proxy.close());
  return proxy;
}
