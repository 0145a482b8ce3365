// Measures producers and consumers on a group as production runs it: three replicas under a controller, with the
// settings of `gantry start --replicas 3`, access control, and clients that use TLS. Gantry's self-repair is on, as
// always. A group is idle outside its turns, because a paused one would lose its master.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { cpuMicros, topicNames } from '../../src/cli/bench/index.ts';
import { replicaSettings } from '../../src/common/config/index.ts';
import type { PortSource } from '../../src/common/free-ports.test.support.ts';
import { untilInSync } from '../../test/interop/replicas.ts';
import type { RunningBroker, RunningNamesrv, System } from '../../test/interop/system.ts';
import { ACL_CONF, SHOP } from '../../test/security/configured-cluster.ts';
import { loadOn } from '../load/drive.ts';
import { inTurns, warmUp } from '../method/rounds.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { createForShop } from '../throughput/features.ts';
import type { Figures } from '../throughput/workloads.ts';
import { startController } from './failover.ts';

const REPLICAS = 3;
const NAME = 'production';
const TOPICS = { topic: 'orders', topics: 4, queues: 4, tags: true };
const SEND = { ...TOPICS, conns: 16, window: 16, size: 1024, batch: 1, keys: true, mixQueues: true };
const READ = { ...TOPICS, conns: 4, group: 'shop-bench', batch: 32, mode: 'follow' } as const;

interface Group {
  readonly system: System;
  readonly brokers: RunningBroker[];
  namesrv?: RunningNamesrv;
}

export async function measureProduction(deps: RowDependencies): Promise<WorkloadResult> {
  const { base, effort, systems } = deps;
  const title = 'TLS, ACL and three replicas; 16 × 16 in flight, 1 KiB, and 4 consumers';
  const groups = systems.map((system): Group => ({ system, brokers: [] }));
  try {
    for (const group of groups) {
      const { kind } = group.system;
      await start(group, deps.ports, join(base, NAME, kind));
      const seconds = effort.jvmWarmSeconds / (kind === 'java' ? 1 : 4);
      await warmUp(`${NAME} ${kind}`, seconds, (window) => load(group, window), deps);
    }
    const rounds = await inTurns(groups, effort.rounds, (group) => load(group, effort.seconds));
    return { name: NAME, title, gantry: rounds.pop()!, java: rounds.pop() ?? [] };
  } finally {
    for (const { brokers, namesrv } of groups) {
      for (const broker of brokers) await broker.kill();
      await namesrv?.stop();
    }
    rmSync(join(base, NAME), { recursive: true, force: true });
  }
}

async function start(group: Group, ports: PortSource, dir: string): Promise<void> {
  const { system, brokers } = group;
  const { namesrv, controllerAddr } = await startController(system, ports, dir);
  group.namesrv = namesrv;
  // RocketMQ has other defaults.
  const safe = { allAckInSyncStateSet: true, flushDiskType: 'SYNC_FLUSH' };
  const conf = {
    ...safe,
    ...replicaSettings({ controllers: [controllerAddr], replicas: REPLICAS }).broker,
    ...ACL_CONF,
  };
  // The first one to ask the controller becomes the master.
  for (let replica = 0; replica < REPLICAS; replica++) {
    const place = { storeDir: join(dir, String(replica)), namesrvAddr: namesrv.addr, brokerName: NAME };
    brokers.push(await system.startBroker({ ...place, plain: true, conf }));
  }
  await untilInSync(controllerAddr, NAME, REPLICAS);
  await createForShop(brokers[0]!.brokerAddr, topicNames(TOPICS), TOPICS.queues, true);
}

async function load({ brokers }: Group, seconds: number): Promise<Figures> {
  const { brokerAddr: addr, pid } = brokers[0]!;
  const target = { addr, pid, security: { credentials: SHOP, usesTls: true } };
  const cpu = (): number => brokers.reduce((sum, broker) => sum + cpuMicros(broker.pid), 0);
  const before = cpu();
  const { sends, reads } = await loadOn(target, { send: SEND, read: READ, warmup: 0, seconds: Math.max(2, seconds) });
  const sent = sends.statistics();
  if (sent.messages === 0) throw new Error(`nothing was acknowledged: ${JSON.stringify(sends.remarks)}`);
  return {
    'sends/s': sent.perSecond,
    'CPU of all brokers µs/msg': (cpu() - before) / sent.accepted,
    'master CPU µs/msg': sent.serverCpuMicros / sent.messages,
    'generator CPU µs/msg': sent.clientCpuMicros / sent.messages,
    'end-to-end p99 ms': reads.statistics().p99Ms,
    // An overloaded group also answers that a sync or a replica was too slow.
    errors: Object.values(sent.errors).reduce((sum, count) => sum + count, 0),
  };
}
