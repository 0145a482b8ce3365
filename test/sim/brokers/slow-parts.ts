// One disk or link hangs or is slow for good, while its process answers every heartbeat. The group must go on without it,
// and at its usual speed.

import assert from 'node:assert/strict';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import { type Heal, healAll } from './network.ts';
import type { SetUp } from './set-up.ts';
import { type Episode, hasElections, type Stage } from './stage.ts';

/** The manual promises the first of these times. */
const HANG_MS = 15_000;
const SLOW_MS = 25_000;
/** Once sends are quick again, they must stay so for this long. */
const STEADY_MS = 10_000;
const LOOK_MS = 10;

/** Makes each sync in a thread take `ms`, or hang if that is infinite. With `path`, only those of such files do. */
export function slowSyncs({ time }: Pick<Stage, 'time'>, { disk, process }: Machine, ms: number, path?: RegExp): Heal {
  const hold = disk.hold('sync', path);
  const dueTimes: number[] = [];
  const looks = process.clock.every(LOOK_MS, () => {
    while (dueTimes.length < hold.waiting) dueTimes.push(time.elapsed + ms);
    const due = dueTimes.filter((at) => at <= time.elapsed).length;
    dueTimes.splice(0, due);
    hold.release(due);
  });
  return () => {
    looks.cancel();
    hold.end();
  };
}

export function waitsForSyncs({ settings }: SetUp): boolean {
  return settings['flushDiskType'] === 'SYNC_FLUSH';
}

const HANGING_DISK: Episode = {
  name: "the master's disk hangs",
  fits: hasElections,
  async run(stage) {
    const { cluster, faults, liveness, operator, time } = stage;
    const master = await operator.master();
    faults.note(`${this.name} (${master.name})`);
    const heal = healAll(cluster.zoneOf(master).map((one) => slowSyncs(stage, one, Number.POSITIVE_INFINITY)));
    // Sends may go on meanwhile: under ASYNC_FLUSH, or with a majority of a DLedger group.
    for (const end = time.elapsed + SLOW_MS; [master, undefined].includes(cluster.leader); await time.sleep(200)) {
      assert.ok(time.elapsed < end, `${master.name} stays the master, although its disk hangs`);
      await liveness.expectSends(this.name, HANG_MS);
    }
    await liveness.expectSends(this.name, HANG_MS);
    heal();
  },
};

function slowPart(
  name: string,
  fits: (setUp: SetUp) => boolean,
  begin: (stage: Stage, master: Machine) => Heal,
): Episode {
  const run = async (stage: Stage): Promise<void> => {
    stage.faults.note(name);
    const heal = begin(stage, await stage.operator.master());
    await stage.liveness.expectQuickSends(name, SLOW_MS, STEADY_MS);
    heal();
  };
  return { name, fits: (setUp) => hasElections(setUp) && fits(setUp), run };
}

export const SLOW_PARTS: readonly Episode[] = [
  HANGING_DISK,
  slowPart('one disk is slow for good', waitsForSyncs, (stage) => {
    const { cluster, random } = stage;
    const ms = 450 + random.int(500);
    return healAll(cluster.zoneOf(pick(random, cluster.members)).map((one) => slowSyncs(stage, one, ms)));
  }),
  slowPart(
    "a slave's link is slow for good",
    () => true,
    ({ cluster, network, random }, master) => {
      const slaves = cluster.members.filter((one) => one !== master);
      return network.slowDown(pick(random, slaves), { latencyMs: 220 + random.int(200), bytesPerMs: 100, loss: 0 });
    },
  ),
];
