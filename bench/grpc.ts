// gRPC clients: sends, and receives with their acknowledgements, through the proxy of each system in turn.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { RequestCode } from '../src/remoting/index.ts';
import { call } from '../test/interop/probe.ts';
import type { RunningBroker, System, SystemKind } from '../test/interop/system.ts';
import {
  BATCH,
  GRPC_GROUP,
  GRPC_TOPIC,
  type GrpcEffort,
  type GrpcTarget,
  measureGrpcReceives,
  measureGrpcSends,
} from './grpc-load.ts';
import type { WorkloadResult } from './report.ts';
import { createTopic } from './requests.ts';
import { alone } from './workloads.ts';

const QUEUES = 8;

export async function measureGrpc(
  all: readonly System[],
  base: string,
  effort: GrpcEffort & { rounds: number; jvmWarmSeconds: number },
  say: (line: string) => void,
): Promise<WorkloadResult[]> {
  const resultOf = (name: string, title: string): WorkloadResult => ({ name, title, java: [], gantry: [] });
  const sends = resultOf('grpc-sends', 'gRPC sends of 256 B, 4 × 16 in flight');
  const receives = resultOf('grpc-receives', 'gRPC receives of 32, a call for each acknowledgement');
  const batches = resultOf('grpc-batches', 'gRPC receives of 32, acknowledged in one call');
  // Each run of receives gets its messages from a run of sends.
  const steps: Array<[WorkloadResult, typeof measureGrpcSends]> = [
    [sends, measureGrpcSends],
    [receives, (target, time) => measureGrpcReceives(target, time, 1)],
    [sends, measureGrpcSends],
    [batches, (target, time) => measureGrpcReceives(target, time, BATCH)],
  ];
  const brokers: RunningBroker[] = [];
  const targets = new Map<SystemKind, GrpcTarget>();
  try {
    for (const system of all) {
      const storeDir = join(base, `store-grpc-${system.kind}`);
      const broker = await system.startBroker({ storeDir, plain: true, grpcPort: 0 });
      brokers.push(broker);
      await createTopic(broker.brokerAddr, GRPC_TOPIC, QUEUES);
      const group = Buffer.from(JSON.stringify({ groupName: GRPC_GROUP }));
      await call(broker.brokerAddr, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, group);
      const target = { grpcAddr: broker.grpcAddr!, pid: broker.pid, backlog: 0 };
      targets.set(system.kind, target);
      // V8 compiles for some seconds too.
      const seconds = effort.jvmWarmSeconds / (system.kind === 'java' ? 1 : 3);
      for (const [, measure] of steps) await alone(target, brokers, () => measure(target, { warmup: 0, seconds }));
    }
    for (let round = 1; round <= effort.rounds; round++) {
      for (const [kind, target] of targets) {
        for (const [result, measure] of steps) {
          const figures = await alone(target, brokers, () => measure(target, effort));
          result[kind].push(figures);
          say(`${result.name} round ${round} ${kind}: ${JSON.stringify(figures)}`);
        }
      }
    }
  } finally {
    for (const broker of brokers) {
      await broker.kill();
      rmSync(broker.storeDir, { recursive: true, force: true });
    }
  }
  return [sends, receives, batches];
}
