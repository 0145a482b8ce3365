// The contract of delivery (test/contract) with stock consumers on Gantry, and with our consumers on Java brokers.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { AdminClient, AdminRequests, Producer, Worker } from '../../../src/client/index.ts';
import { silentLogger, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { ACTION_DELAYS_MS, checkActions } from '../../contract/actions.ts';
import { checkContract } from '../../contract/clauses.ts';
import { clusterStage } from '../../contract/cluster-stage.ts';
import { SIMPLE_CONSUMER, WORKER } from '../../contract/our-consumers.ts';
import { GRPC_PUSH_ACTION_ORDERS, GRPC_SIMPLE_ROW, JAVA_ROWS, STOCK_ROWS } from '../../contract/rows.ts';
import { type ConsumerKind, MAX_RETRIES, ORDERS, type Stage } from '../../contract/stage.ts';
import { shiftingOption } from '../../promises/deployment.ts';
import type { Child } from '../child.ts';
import type { Options } from '../clients.ts';
import { GANTRY_ENTRY, GantrySystem } from '../gantry-system.ts';
import { JavaSystem } from '../java-system.ts';
import type { Env, Suite } from '../runner.ts';
import type { BrokerOptions, RunningBroker } from '../system.ts';
import { prepareOldServers } from '../toolchain.ts';

const PATIENT = { requestTimeoutMs: 30_000, logger: silentLogger };

/** Runs `use` on two brokers. */
async function onStage(
  start: (options: Partial<BrokerOptions>) => Promise<RunningBroker>,
  use: (stage: Stage, first: RunningBroker) => Promise<void>,
): Promise<void> {
  const conf = { messageDelayLevel: `1s${' 5s'.repeat(17)}` };
  const first = await start({ brokerName: 'broker-a', conf });
  const { namesrvAddr } = first;
  await onBrokers([first, await start({ brokerName: 'broker-b', conf, namesrvAddr })], (stage) => use(stage, first));
}

async function onBrokers(
  all: readonly RunningBroker[],
  use: (stage: Stage) => Promise<void>,
  retryDelayMs?: number,
): Promise<void> {
  const { namesrvAddr } = all[0]!;
  const clientOptions = () => ({ ...PATIENT, namesrvAddr });
  const admin = new AdminClient(clientOptions());
  await admin.start();
  try {
    const requests = new AdminRequests(
      (...request) => admin.instance.invokeBroker(...request),
      PATIENT.requestTimeoutMs,
    );
    const brokers = all.map(({ brokerAddr: address, brokerName }) => ({ address, brokerName }));
    const nameServers = [namesrvAddr];
    await use(
      await clusterStage({ admin, brokers, clientOptions, clock: systemClock, nameServers, requests, retryDelayMs }),
    );
  } finally {
    await admin.close();
  }
}

/** A stock consumer calls the handler over HTTP. */
function inChild(row: Omit<ConsumerKind, 'start'>, spawn: (options: Options) => Child): ConsumerKind {
  return {
    ...row,
    async start(_, name, order, handler) {
      const server = createServer(async ({ url = '' }, response) => {
        const [, body = '', attempt] = url.split('/');
        const status = await handler({ body, attempt: Number(attempt), lastError: undefined }).then(
          () => 200,
          () => 500,
        );
        response.writeHead(status, { connection: 'close' }).end();
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const child = spawn({
        topic: name,
        group: name,
        handler: url,
        orderly: order !== 'none',
        'max-reconsume': MAX_RETRIES,
      });
      return { close: () => child.kill().finally(() => server.close()) };
    },
  };
}

function withStockConsumers(env: Env): Promise<void> {
  return onStage(
    (options) => env.startBroker('gantry', options),
    async (stage, broker) => {
      const namesrv = broker.namesrvAddr;
      const endpoints = (await env.startProxy('gantry', broker)).grpcAddr!;
      const kinds = [
        inChild(STOCK_ROWS.java, (options) => env.java.start('contract', { ...options, namesrv })),
        inChild(STOCK_ROWS.go, (options) => env.go.start('contract', { ...options, namesrv })),
        inChild(STOCK_ROWS.grpc, (options) => env.grpc('java').start('contract', { ...options, endpoints })),
      ];
      await checkContract(stage, kinds, ORDERS);
    },
  );
}

/** The broker restarts with its clock put ahead, so that the jobs' old time passes without waiting for it. */
async function withActions(env: Env, retryDelayMs: number): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  // A broker refuses the pops of a proxy whose clock is behind, so the proxy runs in its process.
  const ports = { port: await env.freePort(), grpcPort: await env.freePort() };
  const options = { ...ports, namesrvAddr, storeDir: join(env.dir, 'store') };
  let starts = 0;
  const start = (shiftMs: number): Promise<RunningBroker> => {
    const launcher = [process.execPath, shiftingOption(shiftMs)];
    const dir = join(env.dir, `start-${++starts}`);
    return new GantrySystem({ take: () => env.freePort() }, dir, GANTRY_ENTRY, launcher).startBroker(options);
  };
  let broker = await start(0);
  const restart = async (shiftMs: number): Promise<void> => {
    await broker.stop();
    broker = await start(shiftMs);
  };
  const endpoints = broker.grpcAddr!;
  const java = env.grpc('java');
  const push = inChild(STOCK_ROWS.grpc, (given) => java.start('contract', { ...given, endpoints }));
  const simple = inChild(GRPC_SIMPLE_ROW, (given) =>
    java.start('contract-simple', { ...given, endpoints, 'retry-ms': retryDelayMs }),
  );
  const cells = [
    ...GRPC_PUSH_ACTION_ORDERS.map((order) => ({ kind: push, order })),
    ...[simple, WORKER, SIMPLE_CONSUMER].flatMap((kind) => ORDERS.map((order) => ({ kind, order }))),
  ];
  const course = { strike: () => restart(0), skip: restart };
  await onBrokers([broker], (stage) => checkActions(stage, cells, course), retryDelayMs);
}

async function onJava(env: Env, version: keyof typeof JAVA_ROWS): Promise<void> {
  const old: RunningBroker[] = [];
  const start = async (options: Partial<BrokerOptions>): Promise<RunningBroker> => {
    if (version === '5.5.0') return await env.startBroker('java', options);
    const dir = join(env.dir, options.brokerName!);
    const system = new JavaSystem(
      prepareOldServers(() => {}, 'java-5.1'),
      { take: () => env.freePort() },
      dir,
    );
    old.unshift(await system.startBroker({ ...options, storeDir: join(dir, 'store') }));
    return old[0]!;
  };
  try {
    await onStage(start, (stage) => checkContract(stage, JAVA_ROWS[version], ['none', 'queue']));
  } finally {
    for (const broker of old) await broker.stop();
  }
}

function manyJobs(env: Env): Promise<void> {
  return onStage(
    (options) => env.startBroker('gantry', options),
    async (stage, broker) => {
      await stage.create('jobs', 'none', undefined);
      const outside = { ...PATIENT, namesrvAddr: (await env.startProxy('gantry', broker)).grpcAddr!, group: 'jobs' };
      const runs: string[] = [];
      await using producer = new Producer({ ...outside, sendTimeoutMs: 30_000 });
      await using worker = new Worker({ ...outside, handler: (message) => runs.push(message.text()) });
      worker.subscribe('jobs');
      await Promise.all([producer.start(), worker.start()]);
      for (let batch = 0; batch < 100; batch++) {
        await producer.sendBatch(Array.from({ length: 100 }, (_, at) => ({ topic: 'jobs', body: `${batch} ${at}` })));
      }
      // A job that is not acknowledged counts as lag until it has run again.
      await until(async () => runs.length >= 10_000 && (await stage.lag('jobs')) === 0, { everyMs: 200 });
      assert.deepEqual([runs.length, new Set(runs).size], [10_000, 10_000]);
    },
  );
}

export const contract: Suite = {
  name: 'contract',
  needs: ['java', 'go', 'grpc-java'],
  shared: 'none',
  prepare: (log) => prepareOldServers(log, 'java-5.1'),
  scenarios: [
    { name: 'a Worker runs 10,000 jobs once each through a separate proxy', run: manyJobs },
    { name: 'stock consumers keep the contract', run: withStockConsumers },
    ...Object.entries(ACTION_DELAYS_MS).map(([delay, ms]) => ({
      name: `jobs that wait for ${delay} are retried, dropped and dead-lettered, with restarts`,
      run: (env: Env) => withActions(env, ms),
    })),
    { name: 'our consumers keep it on Java 5.5.0', run: (env) => onJava(env, '5.5.0') },
    { name: 'our consumers keep it on Java 5.1.0', run: (env) => onJava(env, '5.1.0') },
  ],
};
