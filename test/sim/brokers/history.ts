// One seeded history of real brokers, with their name servers, controllers, bucket and clients. The seed draws a few
// features, its own odds of faults, and a few episodes. After each episode, sends must work again and the group must
// become healthy. Then the master is compared with the model, which is one broker that never fails.
//
// Each episode begins with a group that `doctor` calls healthy, and is one of these:
//
// - a storm: 4 to 19 overlapping faults: kills, power failures, pauses, graceful restarts, failing writes and syncs,
//   slow and full disks, all faults of the network, clients that are partitioned or stop reading, handovers, elections
//   by the operator, an outage of a name server, controller or bucket, a bucket that fails some requests, and a name
//   server that drops the master. In a variant the replicas get only the log, so the journal alone carries the state.
// - an outage: one fault that lasts until sends work again.
// - the end of the log is lost: under `ASYNC_FLUSH` or with asynchronous replicas, consumers read messages that the
//   master then loses. They may be partitioned until new messages have those offsets.
// - days pass: files expire or leave for the bucket, topics are repacked there, and timers roll on. In variants, one
//   member is away meanwhile, the master crashes, or the bucket fails.
// - a drain begins and is undone: the master crashes right after each command.
// - the bucket loses objects: the scrub must store them again.
// - a disk is lost: it is emptied, put back from a copy, or rolled back to a snapshot, while other machines are off. In
//   a variant, the master has lost its slaves before.
// - a new disk is filled: faults strike before the copy is complete.
// - all disks are replaced: the operator goes on to the next as soon as `doctor` says healthy.
// - the controller loses its disk: some brokers restart meanwhile.
// - the group is restored: all its machines are lost. One store is restored from the bucket: whole, `--recent` or
//   `--until`. Consumers that have read the lost messages keep running.
// - another member leads: in the instant in which `doctor` says healthy, the master is lost with its disk.
// - an action comes just before a failover (late-action.ts).
// - consumers fail and retry while one disk stalls, all disks stall, or all count as full (disk-troubles.ts).
// - the slave of a pair acts as master for seconds or days, and its master returns (acting-master.ts).
//
// Simulated clients and a simulated operator keep working during the faults. After each episode, the broker group must
// become healthy by itself. If it does not, the operator may take a step that `doctor` advises, or that the refusal of
// such a step advises. The report counts such runs separately. Any other finding that lasts for 75 s fails the seed.
//
// Two variants each add an episode of their own:
//
// - A late action, in one seed of six. In the episode, the change feed is blocked, jobs are popped and acted on, and
//   the master crashes.
// - An acting master, in about a quarter of the pairs. The cluster has a second master, which takes the messages that
//   the slave hands over. In the episode, the master stays away for seconds or days. Each timed or delayed message,
//   transaction and retry must arrive from one of the two groups, and the returning master must not repeat the timed
//   and delayed messages that its slave has delivered. The model allows only what the reference describes: a repeated
//   job, and repeats after a retry that no other master takes.

import assert from 'node:assert/strict';
import { type Random, SeededRandom } from '../../../src/common/index.ts';
import { readWhole } from '../../../src/io/index.ts';
import { SLAVE_ACTS } from './acting-master.ts';
import { BACKUPS } from './backups.ts';
import { drawCalmSetUp, playCalm } from './calm.ts';
import { untilHealthy } from './care.ts';
import { addressOf, Cluster } from './cluster.ts';
import { TROUBLED_DISKS } from './disk-troubles.ts';
import { Faults } from './faults.ts';
import { isolated } from './isolation.ts';
import { ACTION_BEFORE_FAILOVER } from './late-action.ts';
import { Liveness } from './liveness.ts';
import { ANOTHER_LEADS, LOST_DISKS, LOST_END } from './lost-disks.ts';
import { forkRandom, type Machine, type Trace } from './machine.ts';
import { pick } from './model/feature.ts';
import { BUSY_MS, Model, STEADY_MS } from './model/model.ts';
import { SimulatedNetwork } from './network.ts';
import { drawOdds } from './odds.ts';
import { Operator } from './operator.ts';
import { OUTAGES } from './outages.ts';
import {
  drawActingMaster,
  drawDiskTroubles,
  drawLateAction,
  drawLateFeatures,
  drawSetUp,
  drawTinyLimits,
  drawVariants,
  type FeatureName,
  HOUR_MS,
  MODES,
  type Mode,
  SETTLE_MS,
  type SetUp,
  STORE,
} from './set-up.ts';
import { SLOW_PARTS } from './slow-parts.ts';
import { type Episode, isGroup, type Stage } from './stage.ts';
import { Timeline } from './timeline.ts';
import { DAYS_PASS, GROWTH, skipHours, UPKEEP } from './upkeep.ts';

/** The recommended set-up gets two seeds in five. */
const MODES_OF_SEEDS: readonly Mode[] = [...MODES, 'controller'];
/** Ordered pops are saved this seldom, whatever the settings are, and so are a few bytes of log under ASYNC_FLUSH. */
const SLOWEST_SAVE_MS = 10_000;
const MAX_HISTORY_MS = 1_200_000;
const MAX_DELIVERY_MS = 75_000;
/** Sends work this long after the last of any faults. It includes a pair's wait of 20 s for a missing slave. */
const MAX_RECOVERY_MS = 40_000;

const STORM: Episode = { name: 'faults strike', run: ({ faults, random }) => faults.strike(4 + random.int(16)) };

/** Only the journal can then bring the next master what an operator was told is done. */
const STORM_WITHOUT_FEED: Episode = {
  name: 'faults strike masters while the change feed is blocked',
  fits: isGroup,
  run: async ({ faults, random }) => {
    const heal = faults.blockFeed();
    await faults.strike(3 + random.int(8), 1);
    heal();
  },
};

type Draw = (mode: Mode, random: Random) => SetUp;

function drawOptions(setUp: SetUp, random: Random): SetUp {
  return drawTinyLimits(drawVariants(setUp, random), random);
}

/** What is added here must be drawn last, so that a seed keeps the rest of its set-up. */
function drawHistory(mode: Mode, random: Random): SetUp {
  const setUp = drawLateAction(drawOptions(drawSetUp(mode, random), random), random);
  return drawLateFeatures(drawDiskTroubles(drawActingMaster(setUp, random), random), random);
}

/** Without a mode, the seed chooses one. @throws if the group differs from the model, or does not recover. */
export function runBrokersHistory(
  seed: number,
  trace?: Trace,
  mode: Mode = modeOf(seed),
  features?: readonly FeatureName[],
): Promise<Record<string, number>> {
  const draw: Draw = (...given) => ({ ...drawHistory(...given), ...(features && { features }) });
  return runHistory(seed, trace, mode, draw, play);
}

/** Works like `runBrokersHistory`, with only such troubles as must harm nobody. */
export function runCalmHistory(
  seed: number,
  trace?: Trace,
  mode: Mode = modeOf(seed),
): Promise<Record<string, number>> {
  const draw: Draw = (_, random) => drawOptions(drawCalmSetUp(mode, random), random);
  return runHistory(seed, trace, mode, draw, (stage) => startServers(stage).then(() => playCalm(stage)));
}

async function runHistory(
  seed: number,
  trace: Trace,
  mode: Mode,
  draw: Draw,
  story: (stage: Stage) => Promise<void>,
): Promise<Record<string, number>> {
  const time = new Timeline();
  return await isolated(async () => {
    const stage = setStage(seed, mode, time, trace && ((line) => trace(`${time.elapsed.toFixed(1)} ${line}`)), draw);
    await time.run(story(stage), MAX_HISTORY_MS);
    return reportOf(stage);
  });
}

/** Returns the names of the episodes and features that a seed draws, and of its set-up's switches that are on. */
export function drawnBy(seed: number, mode: Mode = modeOf(seed)): Promise<string[]> {
  return isolated(async () => {
    const stage = setStage(seed, mode, new Timeline(), undefined);
    const { setUp } = stage.cluster;
    const switches = Object.entries(setUp).flatMap(([name, value]) => (value === true ? name : []));
    return [...drawEpisodes(stage).map(({ name }) => name), ...setUp.features, ...switches];
  });
}

function modeOf(seed: number): Mode {
  return MODES_OF_SEEDS[seed % MODES_OF_SEEDS.length]!;
}

function setStage(seed: number, mode: Mode, time: Timeline, trace: Trace, draw: Draw = drawHistory): Stage {
  const random = new SeededRandom(seed * MODES.length + MODES.indexOf(mode));
  const setUp = draw(mode, forkRandom(random));
  const odds = drawOdds(forkRandom(random));
  trace?.(JSON.stringify({ ...setUp, odds }));
  const around = { time, random, trace, network: new SimulatedNetwork(time, forkRandom(random), setUp.socketBytes) };
  const cluster = new Cluster(setUp, around);
  const operator = new Operator(cluster, around);
  const model = new Model(cluster, operator, around);
  const liveness = new Liveness(cluster, around);
  const faults = new Faults(cluster, operator, around, odds, [liveness.machine, model.readersMachine]);
  const healthy = (): Promise<void> => untilHealthy(model, () => liveness.excuse());
  return { ...around, random: forkRandom(random), cluster, operator, model, liveness, faults, healthy };
}

function reportOf({ faults, liveness, model, time }: Stage): Record<string, number> {
  const steppedIn = Object.keys(model.counts).some((name) => name.startsWith('operator steps'));
  const waits = Object.entries(liveness.longest).map(([cause, ms]) => [`most ms without sends: ${cause}`, ms]);
  return {
    ...model.counts,
    ...Object.fromEntries(waits),
    'histories in which the operator stepped in': Number(steppedIn),
    'simulated seconds': Math.round(time.elapsed / 1000),
    'skipped hours': Math.round(time.skipped / HOUR_MS),
    faults: faults.count,
    events: time.events,
  };
}

/** Returns a storm, one or two other episodes, and those of the set-up's variants, in any order. */
function drawEpisodes({ cluster: { setUp }, random }: Stage): Episode[] {
  const fits = (episode: Episode): boolean => episode.fits?.(setUp) ?? true;
  const families = [[STORM], [STORM, STORM_WITHOUT_FEED], OUTAGES, OUTAGES, LOST_DISKS, UPKEEP, BACKUPS, SLOW_PARTS]
    .map((family) => family.filter(fits))
    .filter(({ length }) => length > 0);
  const drawn = [STORM];
  const add = (episode: Episode): unknown => drawn.splice(random.int(drawn.length + 1), 0, episode);
  add(pick(random, pick(random, families)));
  if (fits(LOST_END)) add(LOST_END);
  else if (random.int(2) === 0) add(pick(random, pick(random, families)));
  for (const episode of [ACTION_BEFORE_FAILOVER, SLAVE_ACTS].filter(fits)) add(episode);
  // Much of the primary state matters only once files have expired, and shows only when another member leads.
  const first = [...(random.int(4) === 0 ? [DAYS_PASS] : []), ...(setUp.grows ? [GROWTH] : [])];
  const leads = fits(ANOTHER_LEADS) && random.int(3) === 0 ? [ANOTHER_LEADS] : [];
  return [...first, ...drawn, ...leads, ...(setUp.hasDiskTroubles ? [TROUBLED_DISKS] : [])];
}

async function startServers({ cluster, healthy, operator }: Stage): Promise<void> {
  for (const machine of cluster.servers) machine.start();
  await operator.admin.start();
  await healthy();
}

async function play(stage: Stage): Promise<void> {
  const { liveness, model, operator } = stage;
  const episodes = drawEpisodes(stage);
  await startServers(stage);
  await model.connect();
  await liveness.start(operator);
  for (const episode of episodes) {
    await makeProgress(stage);
    await playEpisode(stage, episode);
  }
  await expectDeliveries(stage);
  await compareCopies(stage);
}

/** Makes progress in a calm phase, which no later fault may take back. */
async function makeProgress({ model, time }: Stage): Promise<void> {
  await model.runLoad(BUSY_MS, 160);
  await time.sleep(SETTLE_MS - 300);
  time.skip(SLOWEST_SAVE_MS);
  await time.sleep(300);
  model.settled();
}

async function playEpisode(stage: Stage, episode: Episode): Promise<void> {
  const { cluster, liveness, model, network, random, time, trace } = stage;
  // A broker serves clients before its start has ended, while one of its name servers is silent.
  while (cluster.members.some((one) => one.isRunning && cluster.storeOf(one) === undefined)) await time.sleep(100);
  trace?.(`=== ${episode.name}`);
  model.count(episode.name);
  model.isCalm = false;
  const span = { from: time.now, to: Infinity };
  if (episode !== DAYS_PASS) model.faultTimes.push(span);
  if (!episode.isQuiet) {
    model.startLoad(STEADY_MS);
    await time.sleep(random.int(400));
  }
  await episode.run(stage);
  const sending = liveness.expectSends('the end of all faults', MAX_RECOVERY_MS).then(() => network.retransmit());
  await Promise.all([sending, model.stopLoad(), stage.healthy()]);
  network.retransmit();
  model.isCalm = true;
  span.to = time.now + SETTLE_MS;
  await model.audit();
}

/** Lets all waiting messages fall due, and expects them. */
async function expectDeliveries(stage: Stage): Promise<void> {
  const { model, time, trace } = stage;
  if (!model.hasWaiting) return;
  trace?.('=== all waiting messages fall due');
  await makeProgress(stage);
  await skipHours(stage, 35);
  // A lost job must be noticed now. In the end it may have expired, which would excuse it.
  await untilArrived(stage, 35 * HOUR_MS);
  await skipHours(stage, 30);
  await model.missing();
  time.skip(36 * HOUR_MS);
  await untilArrived(stage);
  await model.audit();
}

/** With `afterMs`, it expects only the messages of those features in which nothing waits for longer. */
async function untilArrived({ model, time }: Stage, afterMs?: number): Promise<void> {
  for (const end = time.elapsed + MAX_DELIVERY_MS; ; await time.sleep(500)) {
    const missing = await model.missing(afterMs);
    if (missing.length === 0) break;
    assert.ok(time.elapsed < end, `${missing.length} messages never arrive: ${missing.slice(0, 8).join(', ')}`);
  }
}

/** Every slave has the master's bytes in each file that both have, and gives consumers the same messages. */
async function compareCopies({ cluster, model, operator, time }: Stage): Promise<void> {
  const master = await operator.master();
  const original = logFilesOf(master);
  await time.sleep(500);
  for (const slave of cluster.members.filter((one) => one !== master)) {
    const copy = logFilesOf(slave);
    for (const [name, bytes] of original) {
      const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
      const isEqual = copy.get(name)?.subarray(0, end).equals(bytes.subarray(0, end)) ?? true;
      assert.ok(isEqual, `the file ${name} of the log differs between ${slave.name} and its master`);
    }
    await model.auditSlave(addressOf(slave));
  }
}

/** Returns the files of a broker's log by name. */
function logFilesOf({ disk }: Machine): Map<string, Buffer> {
  const ledger = disk.list(STORE).find((name) => name.startsWith('dledger-'));
  const folder = ledger === undefined ? `${STORE}/commitlog` : `${STORE}/${ledger}/data`;
  return new Map(disk.list(folder).map((name) => [name, Buffer.from(readWhole(disk, `${folder}/${name}`)!)]));
}
