// The command `npm run chaos`: real clusters under faults, with real clients. docs/internals/testing.md says what is
// checked.
//
// A seed has four faults (`--steps`). It fixes their order and victims, but not their timing. Seeds take their faults
// from a shuffled list, so the first ten have them all. `--help` names the faults. Each job uses 100 ports, from 22000
// on. The mode `start` also uses those one and two thousand higher, and so allows ten jobs.
//
// - `dledger`: three DLedger members.
// - `controller`: three brokers with `allAckInSyncStateSet` and `minInSyncReplicas=2`, under three controllers.
// - `pair`: a `SYNC_MASTER` and its slave.
// - `start`: three replicas of `gantry start --brokers 2 --replicas 3`.
//
// There is one name server and one proxy. Even seeds have a second broker group (`--groups`); faults hit the first. A
// controller replaces a silent master after 4 s here, in place of 10.
//
// Before the load begins, the first group gets state that cannot be rebuilt from its log, such as expired queues and
// deleted topics. Then Gantry's client and RocketMQ's gRPC client send and consume normal, ordered, timed and
// transactional messages. A witness sends to every member ten times a second, and so measures when there is a master.
//
// In the table, NO MASTER is the longest time in which the group took no messages, and CLIENT GAP the longest in which
// it took none of one client. On a machine that is too busy no master serves steadily. Gaps cannot be judged then, and
// the seed fails.
//
// A failed seed keeps its folder: each server's `process.log` and store, `client-errors.txt`, and `history.json` with
// every send and delivery.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Command, InvalidArgumentError } from 'commander';
import { countText, durationText } from '../../src/common/index.ts';
import { print, table } from '../../src/server/terminal/index.ts';
import { Child } from '../interop/child.ts';
import { build, RELEASES } from '../promises/releases.ts';
import { FAULTS } from './faults.ts';
import { MACHINE_FAULTS } from './machine-faults.ts';
import { IN_NAMESPACES, whyNoMachines } from './machines.ts';
import { dealFaults, faultNames, MODES, type Mode, type Plan } from './plan.ts';
import type { Outcome } from './seed.ts';
import { USER } from './servers.ts';

interface Options {
  seed: number;
  seeds: number;
  jobs: number;
  steps: number;
  groups?: number;
  faults?: string[];
  set?: string[];
  upgradeFrom?: string;
  machines?: boolean;
  acl?: boolean;
  keep?: boolean;
}

interface Result {
  readonly plan: Plan;
  readonly ms: number;
  readonly outcome: Partial<Outcome> & Pick<Outcome, 'problems'>;
}

const MACHINE_MODES: readonly Mode[] = ['dledger', 'controller'];
const FIRST_PORT = 22_000;
const PORTS_PER_JOB = 100;
const MAX_JOBS = 50;
/** The replicas of `gantry start` use the ports a thousand and two thousand above those of their job. */
const MAX_JOBS_WITH_START = 10;

function wholeUpTo(most: number): (text: string) => number {
  return (text) => {
    if (/^[1-9]\d*$/.test(text) && Number(text) <= most) return Number(text);
    throw new InvalidArgumentError(`It must be a whole number from 1 to ${most}.`);
  };
}

const command = new Command('npm run chaos --')
  .argument('[modes...]', `some of ${MODES.join(', ')} (default: all)`)
  .option('--seed <n>', 'the first seed', wholeUpTo(2 ** 30), 1)
  .option('--seeds <n>', 'so many seeds for each mode', wholeUpTo(10_000), 1)
  .option('--jobs <n>', 'so many clusters side by side', wholeUpTo(MAX_JOBS), 1)
  .option('--steps <n>', 'so many faults in each seed', wholeUpTo(1000), 4)
  .option('--groups <n>', 'broker groups (default: two for even seeds and for start, else one)', wholeUpTo(2))
  .option('--faults <a,b>', `these faults in this order, of: ${Object.keys(FAULTS).join(', ')}`, (text) =>
    text.split(','),
  )
  .option('--set <key=value...>', 'more settings for all brokers')
  .option('--upgrade-from <commit>', 'begin with that version ("release" is the latest), and upgrade under load')
  .option(
    '--machines',
    `run ${MACHINE_MODES.join(' or ')} in network namespaces, with these faults: ${Object.keys(MACHINE_FAULTS).join(', ')}`,
  )
  .option('--acl', 'let all servers demand a signature')
  .option('--keep', 'keep the logs and stores of seeds that pass, too')
  .parse();
const options = command.opts<Options>();
const hasMachines = options.machines === true;
const modes = command.args.length > 0 ? (command.args as Mode[]) : hasMachines ? MACHINE_MODES : MODES;
if (hasMachines && (options.upgradeFrom !== undefined || !modes.every((mode) => MACHINE_MODES.includes(mode)))) {
  command.error(`--machines is for the modes ${MACHINE_MODES.join(' and ')}, without --upgrade-from`);
}
const obstacle = hasMachines ? whyNoMachines() : undefined;
if (obstacle !== undefined) command.error(obstacle);
const commit = options.upgradeFrom === 'release' ? RELEASES.at(-1)!.commit : options.upgradeFrom;
const firstProgram = commit === undefined ? undefined : (await build(commit)).bin;

const plans = Array.from({ length: options.seeds }, (_, n) => options.seed + n).flatMap((seed) =>
  modes.map((mode) => planOf(mode, seed)),
);
if (options.jobs > MAX_JOBS_WITH_START && plans.some(({ mode }) => mode === 'start')) {
  command.error(`the mode start allows at most ${MAX_JOBS_WITH_START} jobs`);
}
const results: Result[] = [];
await Promise.all(Array.from({ length: options.jobs }, (_, job) => work(job)));
report();

function planOf(mode: Mode, seed: number): Plan {
  if (!MODES.includes(mode)) command.error(`${mode} is not one of ${MODES.join(', ')}`);
  const faults = options.faults ?? dealFaults({ mode, hasMachines }, seed, options.steps);
  for (const name of faults) {
    if (!faultNames({ mode, hasMachines }).includes(name)) command.error(`${mode} has no fault ${name}`);
  }
  const settings = Object.fromEntries((options.set ?? []).map((pair) => pair.split(/=(.*)/s, 2)));
  const groups = options.groups ?? (mode === 'start' ? 2 : 2 - (seed % 2));
  if (firstProgram !== undefined && mode === 'start') command.error('--upgrade-from needs modes other than start');
  const steps = firstProgram === undefined ? faults : ['upgrade', 'bounce-proxy', ...faults];
  return { mode, hasMachines, seed, groups, faults: steps, firstProgram, acl: options.acl === true, settings };
}

async function work(job: number): Promise<void> {
  const firstPort = FIRST_PORT + job * PORTS_PER_JOB;
  // Starts are what takes most of the CPU, so the jobs don't begin together.
  await delay(job * 5000);
  for (let plan = plans.shift(); plan !== undefined; plan = plans.shift()) {
    results.push(await runSeed(plan, `${firstPort}-${firstPort + PORTS_PER_JOB - 1}`));
  }
}

async function runSeed(plan: Plan, ports: string): Promise<Result> {
  const name = `${plan.mode} ${plan.seed}`;
  const say = (text: string): void => print(`${name.padEnd(14)} ${text}`);
  const dir = mkdtempSync(join(tmpdir(), `gantry-chaos-${plan.mode}-${plan.seed}-`));
  const began = performance.now();
  const [program, ...args] = [
    ...(hasMachines ? IN_NAMESPACES : []),
    process.execPath,
    join(import.meta.dirname, 'seed.js'),
    JSON.stringify(plan),
    dir,
    ports,
  ];
  // `gantry/client` and `doctor` take their user from the environment.
  const login = { ROCKETMQ_ACCESS_KEY: USER.accessKey, ROCKETMQ_SECRET_KEY: USER.secretKey };
  const child = Child.client(name, program!, args, {
    cwd: dir,
    env: { PATH: process.env['PATH'], HOME: dir, ...(plan.acl && login) },
    logFile: join(dir, 'clients.log'),
  });
  let outcome: Result['outcome'] | undefined;
  while (!child.hasEnded || child.rows.length > 0) {
    const row = child.rows.shift();
    if (row === undefined) await delay(200);
    else if (row['outcome'] === undefined) say(String(row['progress']));
    else outcome = row['outcome'] as Outcome;
  }
  outcome ??= { problems: [`the clients' process has ended by itself:\n${child.tail()}`] };
  for (const problem of outcome.problems) say(`WRONG: ${problem}`);
  if (outcome.problems.length > 0 || options.keep) say(`logs and stores: ${dir}`);
  else rmSync(dir, { recursive: true, force: true });
  return { plan, outcome, ms: performance.now() - began };
}

function report(): void {
  results.sort((a, b) => MODES.indexOf(a.plan.mode) - MODES.indexOf(b.plan.mode) || a.plan.seed - b.plan.seed);
  const figure = (title: string, text: (result: Result) => string) => ({ title, right: true, text });
  const rows = table(results, [
    { title: 'MODE', text: ({ plan }) => plan.mode },
    figure('SEED', ({ plan }) => `${plan.seed}`),
    figure('GROUPS', ({ plan }) => `${plan.groups}`),
    figure('ACKED', ({ outcome }) => countText(outcome.acknowledged)),
    figure('LOST', ({ outcome }) => countText(outcome.lost)),
    figure('REPEATS', ({ outcome }) => countText(outcome.repeats)),
    figure('NO MASTER', ({ outcome }) => durationText(outcome.longestOutageMs)),
    figure('CLIENT GAP', ({ outcome }) => durationText(outcome.longestGapMs)),
    figure('TOOK', ({ ms }) => durationText(ms)),
    { title: 'RESULT', text: ({ outcome }) => (outcome.problems.length === 0 ? 'right' : 'WRONG') },
    { title: 'FAULTS', text: ({ plan }) => plan.faults.join(',') },
  ]);
  const failed = results.filter(({ outcome }) => outcome.problems.length > 0).length;
  print(`\n${rows}\n\n${results.length - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
