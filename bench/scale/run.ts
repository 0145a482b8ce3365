// Takes one dimension at one size through the life of a broker group: a name server with its controller, a master, and
// later a replica that takes over. The first broker then follows it, and gets its role back in a handover.

import { execFile } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { Ports } from '../../src/common/free-ports.test.support.ts';
import { GrpcWire } from '../grpc/grpc-wire.ts';
import { type Dimension, type Target, uniqueKey } from './dimension.ts';
import { each, Peer, until } from './peer.ts';
import { type Cost, Server } from './servers.ts';

export const PHASES = [
  'create',
  'use',
  'restart',
  'copy',
  'replicated',
  'failover',
  'rejoin',
  'handover',
  'delete',
] as const;
export type Phase = (typeof PHASES)[number];

const LOOPBACK = '127.0.0.1';
const UNREPLICATED_MB = 12;

interface Member {
  readonly server: Server;
  readonly httpPort: number;
  readonly grpcPort: number;
}

/** Calls `report` after each phase. The cost is that of all brokers and proxies that run. */
export async function runDimension(
  dimension: Dimension,
  count: number,
  { base, ports }: { base: string; ports: Ports },
  report: (phase: Phase, cost: Cost) => void,
): Promise<void> {
  const folder = join(base, `${dimension.name}-${count}`);
  mkdirSync(folder);
  const lease = ports.lease();
  const namesrvPort = await lease.take();
  const controllerPort = await lease.take();
  const nameServer = new Server(['namesrv'], folder, 'namesrv', namesrvPort, {
    listenPort: namesrvPort,
    bindAddress: LOOPBACK,
    kvConfigPath: join(folder, 'kv.json'),
    enableControllerInNamesrv: true,
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: `n0-${LOOPBACK}:${controllerPort}`,
    controllerDLegerSelfId: 'n0',
    controllerStorePath: join(folder, 'controller'),
  });
  const member = async (name: string): Promise<Member> => {
    const port = await lease.take();
    const httpPort = await lease.take();
    const grpcPort = await lease.take();
    const proxyFile = join(folder, `${name}-proxy.json`);
    writeFileSync(proxyFile, JSON.stringify({ grpcServerPort: grpcPort, remotingListenPort: grpcPort + 1 }));
    const withProxy = dimension.proxy === 'in the broker' ? ['--enable-proxy', '--proxyConfigPath', proxyFile] : [];
    const server = new Server(['broker', ...withProxy], folder, name, port, {
      brokerName: 'broker-a',
      brokerIP1: LOOPBACK,
      bindAddress: LOOPBACK,
      listenPort: port,
      haListenPort: port + 1,
      namesrvAddr: `${LOOPBACK}:${namesrvPort}`,
      enableControllerMode: true,
      controllerAddr: `${LOOPBACK}:${controllerPort}`,
      storePathRootDir: join(folder, name),
      // On a busy machine, a client may be silent for long.
      serverChannelMaxIdleTimeSeconds: 3600,
      channelExpiredTimeout: 3_600_000,
      metricsExporterType: 'PROM',
      metricsPromExporterHost: LOOPBACK,
      metricsPromExporterPort: httpPort,
      ...dimension.settings,
    });
    return { server, httpPort, grpcPort };
  };
  const first = await member('first');
  const second = await member('second');
  const proxyPort = await lease.take();
  const proxy = new Server(['proxy', '--host', LOOPBACK], folder, 'proxy', proxyPort, {
    grpcServerPort: proxyPort,
    remotingListenPort: proxyPort + 1,
    namesrvAddr: `${LOOPBACK}:${namesrvPort}`,
  });
  const peers: Array<Peer | GrpcWire> = [];
  const kept = <T extends Peer | GrpcWire>(peer: T): T => peers[peers.push(peer) - 1] as T;
  const open = async (port: number): Promise<Peer> => kept(await Peer.open(port));

  /** Resolves when the member leads and takes messages. */
  async function targetOf({ grpcPort, httpPort, server }: Member): Promise<Target> {
    const admin = await open(server.port);
    await until('a master', async () => (await admin.send('RMQ_SYS_BENCH', 0)).code === 0);
    const clients: Array<Peer | GrpcWire> = [];
    return {
      count,
      admin,
      async hasRoute(topic) {
        const peer = await Peer.open(namesrvPort);
        return (await peer.ask('GET_ROUTEINFO_BY_TOPIC', { topic }).finally(() => peer.close())).code === 0;
      },
      scrape: () => ask(httpPort, '/metrics'),
      async connect(count) {
        const opened: Peer[] = [];
        await each(count, 100, async () => opened.push(await open(server.port)));
        for (const peer of opened) clients.push(peer);
        return opened;
      },
      async connectGrpc(clientId) {
        const wire = kept(await GrpcWire.open(`${LOOPBACK}:${proxy.isRunning ? proxyPort : grpcPort}`, clientId));
        clients.push(wire);
        return wire;
      },
      disconnect() {
        for (const client of clients.splice(0)) client.close();
      },
    };
  }

  async function follow({ httpPort, server }: Member): Promise<void> {
    await server.start();
    await until('the replica', async () => (await ask(httpPort, '/readyz?caughtUp')) === 'ready\n');
  }
  async function measure(phase: Phase): Promise<void> {
    const costs: Cost[] = [];
    for (const server of [first.server, second.server, proxy]) if (server.isRunning) costs.push(await server.cost());
    // Under `gantry start`, the name server shares the event loop of the broker.
    const { turn } = await nameServer.cost();
    report(phase, costs.reduce(together, { cpuMs: 0, writtenBytes: 0, peakBytes: 0, turn }));
  }

  try {
    await nameServer.start();
    await first.server.start();
    let target = await targetOf(first);
    if (dimension.proxy === 'separate') await proxy.start();
    for (const server of [first.server, nameServer]) await server.cost();
    await dimension.create(target);
    await measure('create');
    await dimension.use(target, 0);
    await measure('use');

    const stopped = first.server.stop('SIGTERM');
    target.disconnect();
    await stopped;
    await first.server.start();
    target = await targetOf(first);
    await measure('restart');

    await follow(second);
    await measure('copy');
    await dimension.use(target, 1);
    await measure('replicated');

    // The master stores more than the replica's socket holds, so it has to truncate its log when it rejoins.
    await second.server.suspended(async () => {
      const body = Buffer.alloc(1_000_000, 'x');
      await each(UNREPLICATED_MB, 1, (i) =>
        target.admin.send('RMQ_SYS_BENCH', 0, `${uniqueKey(i)}WAIT\x01false\x02`, body),
      );
      const killed = first.server.stop('SIGKILL');
      target.disconnect();
      await killed;
    });
    target = await targetOf(second);
    await dimension.use(target, 2);
    await measure('failover');
    await follow(first);
    await measure('rejoin');
    await handOver(target.admin);
    const former = target;
    target = { ...(await targetOf(first)), disconnect: former.disconnect };
    await measure('handover');
    // Removing a file counts as a write only if its folder's page is clean. So both sizes must begin with clean pages.
    await promisify(execFile)('sync', ['--file-system', folder]);
    await dimension.remove(target);
    await measure('delete');
  } finally {
    for (const peer of peers) peer.close();
    for (const server of [proxy, first.server, second.server, nameServer]) await server.stop('SIGKILL');
    lease.release();
  }
  rmSync(folder, { recursive: true });
}

async function handOver(master: Peer): Promise<void> {
  await until('the handover', async () => {
    const { attempt } = JSON.parse(`${(await master.must('GANTRY_HAND_OVER', { holdMs: 10_000 })).body}`);
    return attempt?.phase === 'done';
  });
}

function together(a: Cost, b: Cost): Cost {
  return {
    cpuMs: a.cpuMs + b.cpuMs,
    writtenBytes: a.writtenBytes + b.writtenBytes,
    peakBytes: Math.max(a.peakBytes, b.peakBytes),
    turn: { ...(a.turn.ms > b.turn.ms ? a.turn : b.turn), ownMs: Math.max(a.turn.ownMs, b.turn.ownMs) },
  };
}

function ask(port: number, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ host: LOOPBACK, port, path, agent: false }, (answer) => resolve(text(answer))).on('error', reject);
  });
}
