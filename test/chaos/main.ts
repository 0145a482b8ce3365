// The command `npm run chaos -- [--steps N] [--seed N]`: brokers and controllers are killed, frozen and cut off
// under load. After each step the group must take messages again. In the end every broker must have all that was
// acknowledged or read, and the logs must be equal. The seed fixes the faults, but not their timing.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText, SeededRandom } from '../../src/common/index.ts';
import { haStatus } from '../interop/replicas.ts';
import { until } from '../interop/wait.ts';
import { type Server, startServers } from './servers.ts';
import { Witness } from './witness.ts';

type Fault = (server: Server, ms: number) => Promise<void>;

const restart =
  (signal: NodeJS.Signals): Fault =>
  async (server, ms) => {
    const { code } = await server.child.signal(signal);
    assert.ok(!code, `${server.name} ended with ${code}`);
    await delay(ms / 2);
    await server.start();
  };

const between =
  (begin: NodeJS.Signals, end: NodeJS.Signals): Fault =>
  async (server, ms) => {
    server.signal(begin);
    await delay(ms);
    server.signal(end);
  };

const FAULTS: ReadonlyArray<[string, Fault]> = [
  ['kill', restart('SIGKILL')],
  ['restart', restart('SIGTERM')],
  ['freeze', between('SIGSTOP', 'SIGCONT')],
  ['isolate', between('SIGURG', 'SIGUSR2')],
  ['disconnect', async (server) => server.signal('SIGUSR2')],
];
const LONGEST_FAULT_MS = 4000;
const SENDS_AFTER_STEP = 200;

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const { values } = parseArgs({
  options: { steps: { type: 'string', default: '200' }, seed: { type: 'string', default: '1' } },
});
const steps = Number(values.steps);
assert.ok(steps > 0, '--steps takes a positive number');
const random = new SeededRandom(Number(values.seed));
const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!;

const dir = mkdtempSync(join(tmpdir(), 'gantry-chaos-'));
try {
  await run();
  rmSync(dir, { recursive: true, force: true });
  print(`${steps} passed, 0 failed`);
  process.exit(0);
} catch (error) {
  print(`${errorText(error)}\nlogs and stores: ${dir}\n0 passed, 1 failed`);
  process.exit(1);
}

async function run(): Promise<void> {
  const { brokers, controllers } = await startServers(dir);
  const all = [...brokers, ...controllers];
  const witness = new Witness(brokers.map(({ addr }) => addr));
  let elections = 0;
  await untilServing(witness, all);
  for (let step = 1; step <= steps; step++) {
    const master = brokers.find(({ addr }) => addr === witness.master)!;
    const victims = new Set(Array.from({ length: pick([1, 1, 2, 3]) }, () => pick([master, master, master, ...all])));
    const faults = await Promise.all([...victims].map((victim) => strike(victim, victim === master)));
    const healed = performance.now();
    await untilServing(witness, all).finally(() => {
      const seconds = ((performance.now() - healed) / 1000).toFixed(1);
      print(`${new Date().toISOString().slice(11, 19)} step ${step}: ${faults.join(', ')}; then ${seconds} s`);
    });
    if (witness.master !== master.addr) elections++;
  }
  await witness.stop();
  await assertEqualLogs(brokers);
  for (const { addr } of brokers) await witness.assertComplete(addr);
  for (const server of all) await server.child.kill();
  print(`${witness.acknowledged} messages acknowledged, none lost; ${elections} changes of master; the logs are equal`);
}

async function strike(victim: Server, isMaster: boolean): Promise<string> {
  const [name, fault] = pick(FAULTS);
  const ms = random.int(LONGEST_FAULT_MS);
  await delay(random.int(300));
  await fault(victim, ms);
  return `${name} ${victim.name}${isMaster ? ' (master)' : ''}`;
}

async function untilServing(witness: Witness, servers: readonly Server[]): Promise<void> {
  const wanted = witness.acknowledged + SENDS_AFTER_STEP;
  await until('the group takes messages again', () => {
    witness.assertNoConflict();
    for (const { child, name } of servers) if (child.hasExited) assert.fail(`${name} has ended\n${child.tail()}`);
    return witness.acknowledged >= wanted;
  });
}

async function assertEqualLogs(brokers: readonly Server[]): Promise<void> {
  const end = await until('both slaves have the whole log', async () => {
    const status = (await Promise.all(brokers.map(({ addr }) => haStatus(addr)))).find(({ master }) => master);
    const end = status?.masterCommitLogMaxOffset;
    return status?.haConnectionInfo.filter(({ slaveAckOffset }) => slaveAckOffset === end).length === 2 && end;
  });
  const [first, ...others] = brokers.map((broker) => {
    const folder = join(broker.dir, 'store/commitlog');
    const names = readdirSync(folder).filter((name) => Number(name) < end);
    return names.sort().map((name) => {
      const bytes = readFileSync(join(folder, name)).subarray(0, end - Number(name));
      return `${name} ${createHash('sha1').update(bytes).digest('hex')}`;
    });
  });
  for (const other of others) assert.deepEqual(other, first);
}
