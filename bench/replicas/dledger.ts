// A DLedger group of three of each system in turn: sends, the kill of its leader, and the catch-up of an empty member.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { call, storedMessages } from '../../test/interop/probe.ts';
import type { RunningBroker, System } from '../../test/interop/system.ts';
import { until } from '../../test/interop/wait.ts';
import { drive } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';
import type { WorkloadResult } from '../report/report.ts';
import { type Effort, type Figures, sendOptions } from '../throughput/workloads.ts';

const TOPIC = 'BenchSend';
const QUEUES = 8;
const LIMIT_MS = 300_000;

export async function measureDLedger(
  all: readonly System[],
  base: string,
  effort: Effort,
  say: (line: string) => void,
): Promise<WorkloadResult> {
  const result: WorkloadResult = { name: 'dledger', title: 'a group of three, sends of 128 B', java: [], gantry: [] };
  // Far from the ports that the systems hand out.
  const ports = new Ports(undefined, process.pid + 100);
  const peers: string[] = [];
  for (let i = 0; i < 3; i++) peers.push(`n${i}-127.0.0.1:${await ports.take()}`);
  for (const system of all) {
    const namesrv = await system.startNamesrv();
    const brokers: RunningBroker[] = [];
    const note = (figures: Figures): void => {
      result[system.kind].push(figures);
      say(`dledger ${system.kind}: ${JSON.stringify(figures)}`);
    };
    const start = async (i: number, spawned: (address: string) => void = () => {}): Promise<void> => {
      const ids = { dLegerGroup: 'group', dLegerPeers: peers.join(';'), dLegerSelfId: `n${i}` };
      // Java is quicker with batches than with its default.
      const conf = { enableDLegerCommitLog: true, enableBatchPush: true, ...ids };
      const place = { storeDir: join(base, `store-dledger-${i}`), namesrvAddr: namesrv.addr, brokerName: 'group' };
      brokers[i] = await system.startBroker({ ...place, plain: true, conf, spawned });
      await createTopic(brokers[i].brokerAddr, TOPIC, QUEUES);
    };
    try {
      for (let i = 0; i < 3; i++) await start(i);
      if (system.kind === 'java') await sends(brokers, { ...effort, seconds: effort.jvmWarmSeconds });
      for (let round = 0; round < effort.rounds; round++) note(await sends(brokers, effort));
      const leader = await accepting(brokers);
      const killedAt = performance.now();
      await leader.kill();
      const successor = await accepting(brokers);
      note({ 'kill to first send ms': performance.now() - killedAt });
      rmSync(leader.storeDir, { recursive: true });
      const rates: Array<Promise<number>> = [];
      await start(brokers.indexOf(leader), (address) => rates.push(catchUp(address, successor)));
      note({ 'catch-up messages/s': await rates[0]! });
    } finally {
      for (const broker of brokers) {
        await broker.kill().then(() => rmSync(broker.storeDir, { recursive: true, force: true }));
      }
      await namesrv.stop();
    }
  }
  return result;
}

function accepting(brokers: readonly RunningBroker[]): Promise<RunningBroker> {
  const header = { a: 'PID_bench', b: TOPIC, c: 'TBW102', d: '8', e: '0', f: '0', g: '1', h: '0', i: '' };
  const send = ({ brokerAddr }: RunningBroker) =>
    call(brokerAddr, RequestCode.SEND_MESSAGE_V2, header, Buffer.alloc(128)).catch(() => {});
  return until(
    'a member accepts a send',
    async () => brokers[(await Promise.all(brokers.map(send))).findIndex((answer) => answer?.code === 0)],
  );
}

async function sends(brokers: readonly RunningBroker[], effort: Effort): Promise<Figures> {
  const leader = await accepting(brokers);
  const cpu = () => brokers.reduce((sum, { pid }) => sum + cpuMicros(pid), 0);
  const before = cpu();
  const driven = await drive('send', sendOptions({ ...leader, addr: leader.brokerAddr }, effort), undefined);
  return {
    'sends/s': driven.perSecond,
    'p99 ms': driven.p99Ms,
    'CPU µs/msg, all members': (cpu() - before) / driven.accepted,
    'failed sends': Object.values(driven.errors).reduce((sum, count) => sum + count, 0),
  };
}

/** Measured from the member's first message on, so that the start of its process does not count. */
async function catchUp(address: string, leader: RunningBroker): Promise<number> {
  const total = await storedMessages(leader.brokerAddr, TOPIC, QUEUES);
  const stored = () => storedMessages(address, TOPIC, QUEUES).catch(() => 0);
  const first = await until('the new member has a message', async () => (await stored()) || false, LIMIT_MS);
  const startedAt = performance.now();
  await until('the new member has all', async () => (await stored()) >= total, LIMIT_MS);
  return (1000 * (total - first)) / (performance.now() - startedAt);
}
