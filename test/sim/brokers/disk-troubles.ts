// A disk stalls for a while or counts as full, and loses nothing. That may delay jobs and refuse sends, but harms no job.

import assert from 'node:assert/strict';
import type { Random } from '../../../src/common/index.ts';
import { FailingJobs, type JobStage } from './failing-jobs.ts';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import { type Heal, healAll } from './network.ts';
import { slowSyncs } from './slow-parts.ts';
import type { Episode } from './stage.ts';

/** A stall outlasts the default syncFlushTimeout, and the time for which most clients wait for an answer. */
const MIN_STALL_MS = 3000;
const MAX_STALL_MS = 9000;
/** Every broker has measured its disk by then. */
const MEASURED_MS = 9500;
const MAX_DRAIN_MS = 90_000;
const BACKLOG = 20;

/** Lets no sync of these machines end for some seconds. */
export async function stall(
  stage: Pick<JobStage, 'time'>,
  random: Random,
  machines: readonly Machine[],
): Promise<void> {
  const heal = healAll(machines.map((one) => slowSyncs(stage, one, Number.POSITIVE_INFINITY)));
  await stage.time.sleep(MIN_STALL_MS + random.int(MAX_STALL_MS - MIN_STALL_MS));
  heal();
}

/** Takes the disks over the limit at which sends are refused. They still have room. */
function fill(machines: readonly Machine[], used: number): Heal {
  for (const { disk } of machines) disk.reportedUsedFraction = used;
  return () => {
    for (const { disk } of machines) disk.reportedUsedFraction = 0;
  };
}

type Trouble = (stage: JobStage, random: Random, jobs: FailingJobs) => Promise<void>;

export const DISK_TROUBLES: Readonly<Record<string, Trouble>> = {
  async 'one disk stalls'(stage, random, jobs) {
    const victim = pick(random, [await stage.operator.master(), pick(random, stage.cluster.members)]);
    await jobs.send(BACKLOG);
    await jobs.sendDuring(() => stall(stage, random, [victim]));
  },

  async 'all disks stall'(stage, random, jobs) {
    await jobs.send(BACKLOG);
    await jobs.sendDuring(() => stall(stage, random, stage.cluster.members));
  },

  async 'all disks are full'({ cluster, time }, _, jobs) {
    // Retries wait while the disks are down to their reserve, and must all come once they are merely full.
    fill(cluster.members, 0.97);
    await jobs.sendDuring(() => time.sleep(MEASURED_MS));
    await time.sleep(MEASURED_MS);
    const heal = fill(cluster.members, 0.93);
    assert.equal(await jobs.send(1), 0, 'a full disk takes a send');
    for (const end = time.elapsed + MAX_DRAIN_MS; jobs.unfinished.length > 0; await time.sleep(500)) {
      assert.ok(time.elapsed < end, `a full disk holds up ${jobs.unfinished}`);
    }
    heal();
    await time.sleep(MEASURED_MS);
  },
};

export const TROUBLED_DISKS: Episode = {
  name: 'consumers fail while disks stall or are full',
  async run(stage) {
    const { faults, model, random } = stage;
    const jobs = new FailingJobs(stage, random);
    await jobs.start();
    const [name, trouble] = pick(random, Object.entries(DISK_TROUBLES));
    faults.note(name);
    model.count(name);
    await trouble(stage, random, jobs);
    await stage.healthy();
    await jobs.finish();
  },
};
