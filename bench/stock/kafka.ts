// Measures a single Kafka server, which is its own controller, under the load of Kafka's Java client.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Child } from '../../test/interop/child.ts';
import { preparePacedLoad } from '../../test/interop/toolchain.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';
import { measureLoad, QUEUES } from './load.ts';

/** By default, Kafka's producer gathers sends for 5 ms. RocketMQ's producers send at once. */
const VARIANTS = { Kafka: {}, 'Kafka with linger.ms=0': { 'linger.ms': 0 } };
/** The heap and the collector that Kafka's start script chooses. */
const JVM_OPTIONS = ['-Xms1G', '-Xmx1G', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'];

/** Returns the rounds of each variant, under its name. */
export async function measureKafka(deps: RowDependencies): Promise<Record<string, Figures[]>> {
  const results: Record<string, Figures[]> = {};
  for (const [name, settings] of Object.entries(VARIANTS)) {
    const dir = mkdtempSync(join(deps.base, 'kafka-'));
    const { server, address } = await startKafka(dir, deps);
    try {
      const properties = { address, ...settings };
      results[name] = await measureLoad({ name, pid: server.pid, program: 'KafkaLoad', properties }, deps);
    } finally {
      await server.kill();
      rmSync(dir, { recursive: true, force: true });
    }
  }
  return results;
}

/** Returns before the server listens, since the client waits for that. */
async function startKafka(dir: string, { ports, say }: RowDependencies): Promise<{ server: Child; address: string }> {
  const port = await ports.take();
  const address = `127.0.0.1:${port}`;
  const controller = `127.0.0.1:${port + 1}`;
  const settings = [
    'process.roles=broker,controller',
    'node.id=1',
    `listeners=PLAINTEXT://${address},CONTROLLER://${controller}`,
    'controller.listener.names=CONTROLLER',
    `controller.quorum.voters=1@${controller}`,
    'offsets.topic.replication.factor=1',
    `num.partitions=${QUEUES}`,
    `log.dirs=${join(dir, 'store')}`,
  ];
  const conf = join(dir, 'server.properties');
  writeFileSync(conf, settings.join('\n'));
  const { java, classPath } = preparePacedLoad(say, 'KafkaLoad');
  const format = ['kafka.tools.StorageTool', 'format', '--cluster-id', 'bench', '--config', conf];
  execFileSync(java, ['-cp', classPath, ...format], { stdio: 'pipe' });
  const words = [...JVM_OPTIONS, '-cp', classPath, 'kafka.Kafka', conf];
  return { server: Child.server('Kafka', java, words, { logFile: join(dir, 'server.log') }), address };
}
