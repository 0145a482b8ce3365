// The rows `stock-remoting` and `stock-grpc`: RocketMQ's own Java clients make the load, at a fixed rate. Each server is
// started for its row, since work that an earlier row has left would outweigh so light a load.

import { join } from 'node:path';
import { prepareForClient } from '../clients/real-clients.ts';
import { startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { measureKafka } from './kafka.ts';
import { LOAD, measureLoad, QUEUES } from './load.ts';

const PROTOCOLS = {
  remoting: { setup: 'default', program: 'RemotingLoad', endpoint: 'namesrvAddr' },
  grpc: { setup: 'grpc', program: 'GrpcLoad', endpoint: 'grpcAddr' },
} as const;

export async function measureStock(protocol: keyof typeof PROTOCOLS, deps: RowDependencies): Promise<WorkloadResult> {
  const { setup, program, endpoint } = PROTOCOLS[protocol];
  const title = `Java's ${protocol} client sends and consumes ${LOAD.rate} messages of ${LOAD.size} B a second`;
  const result: WorkloadResult = { name: `stock-${protocol}`, title, java: [], gantry: [] };
  for (const system of deps.systems) {
    const name = `${result.name}-${system.kind}`;
    const broker = await startShared(system, setup, join(deps.base, name));
    try {
      result[system.kind] = await broker.run(async () => {
        await prepareForClient(broker, LOAD.topic, QUEUES, LOAD.group);
        const properties = { address: broker.master[endpoint]! };
        return await measureLoad({ name, pid: broker.pid, program, properties }, deps);
      });
    } finally {
      await broker.remove();
    }
  }
  // `--no-java` asks for Gantry alone.
  if (protocol === 'remoting' && result.java.length > 0) result.others = await measureKafka(deps);
  return result;
}
