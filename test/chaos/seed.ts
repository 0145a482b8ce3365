// Runs one seed, in a process of its own: `node seed.js PLAN FOLDER PORTS`. It prints its progress, and last its outcome,
// as lines of JSON.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { errorText, SeededRandom } from '../../src/common/index.ts';
import { until, within } from '../interop/wait.ts';
import { createTopicsAndGroups, startGrpcClients, startRemotingClients } from './clients.ts';
import { askDoctor } from './doctor.ts';
import { GROUPS } from './history.ts';
import { Load } from './load.ts';
import { Past } from './past.ts';
import { faultsOf, type Plan } from './plan.ts';
import { leadingController, type Servers, startServers } from './servers.ts';
import { commonLogEnd, storeProblems } from './stores.ts';
import { type Episode, Verdict } from './verdict.ts';
import { Witness } from './witness.ts';

export interface Outcome {
  readonly acknowledged: number;
  readonly lost: number;
  readonly repeats: number;
  readonly longestOutageMs: number;
  /** The longest time for which a master took messages, but none of a client. */
  readonly longestGapMs: number;
  readonly problems: readonly string[];
}

/** A fault lasts for at least one of these times. The shortest lets `doctor` see a cut, which only shows as missing bytes. */
const FAULT_MS = [2000, 4000, 7000];
/** After a fault has lasted this long, `doctor` must not say healthy. */
const NOTICE_MS = 8000;
const FAILOVER_MS = 30_000;
const HEAL_MS = 60_000;
const DRAIN_MS = 60_000;
const MAX_STANDSTILL_MS = 5000;
/** Clients get this long to show that they are served again. It is longer than the gap that they are allowed. */
const CALM_MS = 3500;

const [planText, dir, portRange] = process.argv.slice(2) as [string, string, string];
const plan = JSON.parse(planText) as Plan;
const random = new SeededRandom(plan.seed);
const load = new Load(new SeededRandom(plan.seed + 1));
const loopDelays = monitorEventLoopDelay({ resolution: 100 });
const episodes: Episode[] = [];
const problems: string[] = [];
let witness: Witness | undefined;

/** The time of day, as the servers' logs have it. */
const timeText = (ms: number): string => new Date(ms).toISOString().slice(11, 21);
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const say = (text: string): void =>
  void process.stdout.write(`${JSON.stringify({ progress: `${timeText(Date.now())} ${text}` })}\n`);

// The gRPC client leaves some failures of its background work unhandled.
process.on('unhandledRejection', (error) => load.failed('unhandled', error));
// The exit ends all servers. Standard input closes when the command that has started this seed is gone.
process.on('SIGINT', () => process.exit(1));
process.stdin.on('end', () => process.exit(1)).resume();
await runSeed().catch((error) => problems.push(errorText(error)));
process.stdout.write(`${JSON.stringify({ outcome: outcome() })}\n`, () => process.exit(0));

async function runSeed(): Promise<void> {
  const servers = await startServers(dir, plan, portRange);
  const brokers = servers.groups[0]!;
  await untilHealthy(servers, 'the start');
  const past = new Past(servers);
  await past.make(plan, await createTopicsAndGroups(servers));
  witness = new Witness(
    servers.requests,
    brokers.map(({ addr }) => addr),
  );
  const [remoting, grpc] = await Promise.all([startRemotingClients(servers, load), startGrpcClients(servers, load)]);
  loopDelays.enable();
  load.startSending('remoting', remoting);
  load.startSending('grpc', grpc);
  await delay(CALM_MS);
  if (plan.faults.some((name) => name.startsWith('restore-'))) {
    for (const broker of brokers) await broker.backUp();
    await delay(CALM_MS);
  }
  try {
    for (const name of plan.faults) {
      await runFault(servers, witness, name);
      for (const problem of await past.problems()) problems.push(`after ${name}, ${problem}`);
    }
  } finally {
    // Also after a failure, so that messages which are only under way do not count as lost.
    await drain();
  }
  await untilHealthy(servers, 'the last message');
  await witness.stop();
  await past.assertContinues(witness.beats.at(-1)!.addr);
  for (const { addr } of brokers) await witness.assertComplete(addr);
  await compareStores(servers);
}

async function drain(): Promise<void> {
  await within('the last sends', load.stopSending(), DRAIN_MS);
  const isDrained = (): boolean => GROUPS.every((group) => load.history.missing(group).length === 0);
  // The verdict names what is missing.
  await until('all messages', () => delay(500).then(isDrained), DRAIN_MS).catch(() => {});
}

async function runFault(servers: Servers, witness: Witness, name: string): Promise<void> {
  const fault = faultsOf(plan)[name]!;
  const brokers = servers.groups[0]!;
  const currentMaster = () => brokers.find(({ addr }) => addr === witness.beats.at(-1)?.addr)!;
  const master = currentMaster();
  const slave = brokers.filter((broker) => broker !== master)[random.int(brokers.length - 1)]!;
  const leader = (await leadingController(servers)) ?? servers.controllers[0]!;
  const lengthMs = FAULT_MS[random.int(FAULT_MS.length)]!;
  const fromMs = Date.now();
  const notes: string[] = [];
  const expectFailover = async (): Promise<void> => {
    if (!fault.failsOver || plan.mode === 'pair') return;
    const isNew = (): boolean => witness.beats.at(-1)!.addr !== master.addr;
    await until(`another master during ${name}`, isNew, FAILOVER_MS).then(
      // The old master stays away for a while, so that its return is not what brings clients to the new one.
      () => delay(CALM_MS),
      (error) => problems.push(errorText(error)),
    );
  };
  const lasts = async (): Promise<void> => {
    const early = fault.isCuredByFailover ? expectFindings(servers, name, fromMs) : undefined;
    await Promise.all([delay(lengthMs), expectFailover()]);
    notes.push(`doctor: ${await (early ?? expectFindings(servers, name, fromMs))}`);
  };
  say(`${name}: master ${master.name}, slave ${slave.name}`);
  const episode = { name, fromMs, toMs: fromMs, hasRestart: fault.restarts === true || plan.mode === 'pair' };
  episodes.push(episode);
  const healed = async (): Promise<void> => {
    const sinceMs = Date.now();
    const last = await untilHealthy(servers, `a step of ${name}`);
    notes.push(`doctor: ${last.join(', ') || 'healthy'} for ${seconds(Date.now() - sinceMs)}`);
  };
  const served = async (): Promise<number> => {
    const sinceMs = Date.now();
    const ackTimes = (): number[] =>
      [...load.history.sent.values()].flatMap(
        ({ ackedMs, by, sentMs }) => (by === 'remoting' && sentMs > sinceMs && ackedMs) || [],
      );
    await until(`a send during ${name}`, () => ackTimes().length > 0, FAILOVER_MS);
    const ms = Math.min(...ackTimes()) - sinceMs;
    notes.push(`the client sent again after ${seconds(ms)}`);
    return ms;
  };
  await fault.strike({ servers, random, brokers, master, currentMaster, slave, leader, lasts, healed, served });
  episode.toMs = Date.now();
  await until(`the group takes messages after ${name}`, () => witness.beats.at(-1)!.atMs > episode.toMs, HEAL_MS);
  await Promise.all([delay(CALM_MS), untilHealthy(servers, name)]);
  say(
    [
      `${name} lasted ${seconds(episode.toMs - fromMs)}`,
      ...notes,
      `healthy ${seconds(Date.now() - episode.toMs)} later`,
    ].join('; '),
  );
}

/** Returns the ids of the findings. It is asked last, when elections are over, because a cluster that has coped is the hard case. */
async function expectFindings({ namesrvAddr }: Servers, name: string, fromMs: number): Promise<string> {
  for (;;) {
    const askedMs = Date.now();
    const findings = await askDoctor(namesrvAddr);
    if (findings.length > 0) return [...new Set(findings.map(({ id }) => id))].join(', ');
    if (askedMs - fromMs >= NOTICE_MS) break;
    await delay(1000);
  }
  problems.push(`doctor said healthy when ${name} had lasted for ${NOTICE_MS / 1000} s`);
  return 'healthy';
}

/** Returns the ids of the findings that were the last to end. */
async function untilHealthy({ all, namesrvAddr }: Servers, after: string): Promise<string[]> {
  let last: string[] = [];
  for (const endMs = Date.now() + HEAL_MS; ; await delay(1000)) {
    for (const { name, death } of all) {
      if (death !== undefined) throw new Error(`${name} has ended by itself:\n${death}`);
    }
    const findings = await askDoctor(namesrvAddr);
    if (findings.length === 0) return last;
    last = [...new Set(findings.map(({ id }) => id))];
    if (Date.now() > endMs) {
      throw new Error(`not healthy ${HEAL_MS / 1000} s after ${after}: ${findings.map(({ text }) => text).join(' ')}`);
    }
  }
}

async function compareStores({ controllers, groups, proxy, requests, supervisor }: Servers): Promise<void> {
  const ends = await Promise.all(groups.map((brokers) => commonLogEnd(requests, brokers)));
  // Without the controllers, no election follows the stop of a master.
  for (const servers of supervisor ? [[supervisor]] : [[proxy, ...controllers], groups.flat()]) {
    await Promise.all(servers.map((server) => server.stop('SIGTERM')));
  }
  for (const [at, brokers] of groups.entries()) problems.push(...(await storeProblems(plan.mode, brokers, ends[at]!)));
}

function outcome(): Outcome {
  const { errors, history } = load;
  const verdict = new Verdict(history, episodes, witness?.beats ?? [], timeText, plan.hasMachines);
  const stoodMs = Math.round(loopDelays.max / 1e6);
  if (stoodMs > MAX_STANDSTILL_MS) problems.push(`the clients' event loop stood still for ${stoodMs} ms`);
  const lines = [...errors].sort((a, b) => b[1] - a[1]).map(([text, count]) => `${count} ${text}\n`);
  writeFileSync(join(dir, 'client-errors.txt'), lines.join(''));
  const deliveries = [...history.got].map(([group, got]) => [group, Object.fromEntries(got)]);
  const record = {
    episodes,
    sent: [...history.sent.values()],
    got: Object.fromEntries(deliveries),
    beats: witness?.beats,
  };
  writeFileSync(join(dir, 'history.json'), JSON.stringify(record));
  return {
    acknowledged: [...history.sent.values()].filter(({ ackedMs }) => ackedMs !== undefined).length,
    lost: new Set(GROUPS.flatMap((group) => history.missing(group))).size,
    repeats: verdict.repeats,
    longestOutageMs: verdict.longestOutageMs,
    longestGapMs: Math.max(verdict.longestGap('remoting').ms, verdict.longestGap('grpc').ms),
    problems: [...problems, ...verdict.problems()],
  };
}
