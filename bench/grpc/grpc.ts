// gRPC clients: sends, and receives with their acknowledgements, through the proxy of each system in turn.

import { RequestCode } from '../../src/remoting/index.ts';
import { call } from '../../test/interop/probe.ts';
import { createTopic } from '../load/requests.ts';
import { warmUp } from '../method/rounds.ts';
import type { SharedBroker } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { BATCH, GRPC_GROUP, GRPC_TOPIC, type GrpcTarget, measureGrpcReceives, measureGrpcSends } from './grpc-load.ts';

const QUEUES = 8;

export async function measureGrpc(deps: RowDependencies): Promise<WorkloadResult[]> {
  const { brokers, effort, say } = deps;
  const resultOf = (name: string, title: string): WorkloadResult => ({ name, title, java: [], gantry: [] });
  const sends = resultOf('grpc-sends', 'gRPC sends of 256 B, 4 × 16 in flight');
  const receives = resultOf('grpc-receives', 'gRPC receives of 32, a call for each acknowledgement');
  const batches = resultOf('grpc-batches', 'gRPC receives of 32, acknowledged in one call');
  // Each run of receives gets its messages from a run of sends.
  const steps: Array<[WorkloadResult | undefined, typeof measureGrpcSends]> = [
    [sends, measureGrpcSends],
    [receives, (target, time) => measureGrpcReceives(target, time, 1)],
    [undefined, measureGrpcSends],
    [batches, (target, time) => measureGrpcReceives(target, time, BATCH)],
  ];
  const targets = new Map<SharedBroker, GrpcTarget>();
  for (const broker of brokers) {
    const target = { grpcAddr: broker.master.grpcAddr!, pid: broker.pid, backlog: 0 };
    targets.set(broker, target);
    const seconds = broker.warmSeconds(effort.jvmWarmSeconds, 0.3);
    await broker.run(async () => {
      await createTopic(broker.addr, GRPC_TOPIC, QUEUES);
      const group = Buffer.from(JSON.stringify({ groupName: GRPC_GROUP }));
      await call(broker.addr, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, group);
      // One window runs all steps, and is judged by the sum of their rates.
      const load = async (window: number) => {
        let sum = 0;
        for (const [, measure] of steps) {
          const figures = await measure(target, { warmup: 0, seconds: Math.max(1, window / 2) });
          sum += figures['sends/s'] ?? figures['messages/s']!;
        }
        return { 'done/s': sum };
      };
      await warmUp(`grpc ${broker.kind}`, seconds, load, deps);
    });
  }
  for (let round = 1; round <= effort.rounds; round++) {
    for (const [broker, target] of round % 2 === 1 ? targets : [...targets].reverse()) {
      for (const [result, measure] of steps) {
        const figures = await broker.run(() => measure(target, effort));
        if (result === undefined) continue;
        result[broker.kind].push(figures);
        say(`${result.name} round ${round} ${broker.kind}: ${JSON.stringify(figures)}`);
      }
    }
  }
  return [sends, receives, batches];
}
