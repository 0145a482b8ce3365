// From the kill of a master to the first send that its successor accepts. Each system runs its own controller and
// name server, and all time limits are the defaults.

import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type PortSource, portOf } from '../../src/common/free-ports.test.support.ts';
import { brokersOf } from '../../test/interop/probe.ts';
import { untilInSync } from '../../test/interop/replicas.ts';
import type { RunningBroker, RunningNamesrv, System } from '../../test/interop/system.ts';
import { firstAcceptedSend } from '../load/requests.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';

const NAME = 'failover';
const SENDS_BEFORE = 200;
/** A JVM is still busy with its start for some seconds after it has joined. */
const SETTLE_MS = 5000;
const LIMIT_MS = 60_000;

export async function measureFailover({ base, effort, ports, say, systems }: RowDependencies): Promise<WorkloadResult> {
  const title = 'from the kill of a master to a send on its successor';
  const result: WorkloadResult = { name: NAME, title, java: [], gantry: [] };
  for (const system of systems) {
    for await (const figures of failovers(system, ports, join(base, `failover-${system.kind}`))) {
      const round = result[system.kind].push(figures);
      say(`failover round ${round} ${system.kind}: ${JSON.stringify(figures)}`);
      if (round >= effort.rounds) break;
    }
  }
  return result;
}

/** Starts a name server with a controller inside. `ports` must be those from which the system takes its own. */
export async function startController(
  system: System,
  ports: PortSource,
  dir: string,
): Promise<{ namesrv: RunningNamesrv; controllerAddr: string }> {
  const controllerAddr = `127.0.0.1:${await ports.take()}`;
  const namesrv = await system.startNamesrv(undefined, {
    enableControllerInNamesrv: true,
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: `n0-${controllerAddr}`,
    controllerDLegerSelfId: 'n0',
    controllerStorePath: join(dir, 'controller'),
  });
  return { namesrv, controllerAddr };
}

async function* failovers(system: System, ports: PortSource, dir: string): AsyncGenerator<Figures> {
  const { namesrv, controllerAddr } = await startController(system, ports, dir);
  const conf = { enableControllerMode: true, controllerAddr, allAckInSyncStateSet: true };
  const options = { namesrvAddr: namesrv.addr, brokerName: NAME, plain: true, conf };
  let master = await system.startBroker({ ...options, storeDir: join(dir, 'a') });
  await firstAcceptedSend(master.brokerAddr);
  let slave = await system.startBroker({ ...options, storeDir: join(dir, 'b') });
  try {
    for (;;) {
      await untilInSync(controllerAddr, NAME, 2);
      await delay(SETTLE_MS);
      for (let i = 0; i < SENDS_BEFORE; i++) await firstAcceptedSend(master.brokerAddr);
      const [, sendMs, routeMs] = await Promise.all([
        master.kill(),
        firstAcceptedSend(slave.brokerAddr),
        routed(slave),
      ]);
      yield { 'first send ms': sendMs, 'new route ms': routeMs };
      const place = { storeDir: master.storeDir, port: portOf(master.brokerAddr) };
      [master, slave] = [slave, await system.startBroker({ ...options, ...place })];
    }
  } finally {
    await Promise.all([master.kill(), slave.kill()]);
    await namesrv.stop();
  }
}

/** Ms until the name server calls this broker the master. */
async function routed({ brokerAddr, namesrvAddr }: RunningBroker): Promise<number> {
  const began = performance.now();
  while ((await brokersOf(namesrvAddr)).get(NAME) !== brokerAddr) {
    if (performance.now() - began > LIMIT_MS) throw new Error(`${brokerAddr} was not registered as master`);
    await delay(10);
  }
  return performance.now() - began;
}
