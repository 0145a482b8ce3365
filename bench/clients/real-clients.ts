// Loads a broker with RocketMQ's own clients for Java: 64 threads that send 1 KiB, and a push consumer. On few cores
// the clients limit the rate, so the figure to compare is the broker's CPU for a message that is sent and consumed.

import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { Child } from '../../test/interop/child.ts';
import { call } from '../../test/interop/probe.ts';
import { prepareJava } from '../../test/interop/toolchain.ts';
import { until } from '../../test/interop/wait.ts';
import { createTopic } from '../load/requests.ts';
import type { SharedBroker } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { Effort, Figures } from '../throughput/workloads.ts';

const TOPIC = 'BenchClients';
const GROUP = 'GID_bench_clients';

export async function measureClients(
  protocol: 'remoting' | 'grpc',
  brokers: readonly SharedBroker[],
  base: string,
  effort: Effort,
  say: (line: string) => void,
): Promise<WorkloadResult> {
  const title = `Java's ${protocol} client: 64 threads send 1 KiB, and a push consumer takes it`;
  const result: WorkloadResult = { name: `client-${protocol}`, title, java: [], gantry: [] };
  const { java, classPath } = prepareJava(say, protocol === 'grpc' ? 'grpc/java' : 'java');
  for (const broker of brokers) {
    await broker.run(async () => {
      const { namesrvAddr, grpcAddr } = broker.master;
      await prepareForClient(broker, TOPIC, 8, GROUP);
      const place = protocol === 'grpc' ? ['--endpoints', grpcAddr!] : ['--namesrv', namesrvAddr];
      const program = ['gantry.interop.Main', 'throughput', '--topic', TOPIC, '--group', GROUP, ...place];
      // The client's own optimizing compiler would take much of the machine for a minute.
      const jvm = [`-Duser.home=${base}`, '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', classPath];
      const client = Child.client('Java client', java, [...jvm, ...program], { logFile: join(base, 'client.log') });
      try {
        await client.until('consumes', (rows) => Number(rows.at(-1)?.['consumed']) > 0);
        await delay(1000 * Math.max(broker.warmSeconds(effort.jvmWarmSeconds, 0.5), effort.jvmWarmSeconds / 5));
        for (let round = 1; round <= effort.rounds; round++) {
          result[broker.kind].push(await measureRound(client, broker.pid, effort.seconds));
          say(`${result.name} round ${round} ${broker.kind}: ${JSON.stringify(result[broker.kind].at(-1))}`);
        }
      } finally {
        await client.kill();
      }
    });
  }
  return result;
}

/** Creates a topic and a group, and waits until a client can find the topic. */
export async function prepareForClient(
  broker: SharedBroker,
  topic: string,
  queues: number,
  groupName: string,
): Promise<void> {
  await createTopic(broker.addr, topic, queues, '+message.type=NORMAL');
  const group = Buffer.from(JSON.stringify({ groupName }));
  await call(broker.addr, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, group);
  const route = () => call(broker.master.namesrvAddr, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic });
  await until('the topic has a route', async () => (await route()).code === 0);
}

/** The client prints its counts twenty times a second. */
async function measureRound(client: Child, pid: number, seconds: number): Promise<Figures> {
  const counts = (): number[] => {
    const row = client.rows.at(-1)!;
    return [performance.now(), cpuMicros(pid), ...['sent', 'consumed', 'failed'].map((name) => Number(row[name]))];
  };
  const before = counts();
  await delay(1000 * seconds);
  const [ms, cpu, sent, consumed, failed] = counts().map((count, i) => count - before[i]!);
  if (!(consumed! > 0)) throw new Error(`the client consumed nothing\n${client.tail()}`);
  return {
    'broker CPU µs/msg': (2 * cpu!) / (sent! + consumed!),
    'sends/s': (1000 * sent!) / ms!,
    'consumed/s': (1000 * consumed!) / ms!,
    'failed sends': failed!,
  };
}
