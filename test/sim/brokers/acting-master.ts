// The episode of a pair whose slave acts as master. The master stays away until its slave acts, and then for seconds or
// days. The slave hands what falls due to the second master, and the returning master takes its progress.

import assert from 'node:assert/strict';
import type { Machine } from './machine.ts';
import { internalsOf } from './master-faults.ts';
import { pick } from './model/feature.ts';
import { BUSY_MS, STEADY_MS } from './model/model.ts';
import { MAX_TAKE_OVER_MS, SETTLE_MS } from './set-up.ts';
import type { Episode, Stage } from './stage.ts';
import { skipHours } from './upkeep.ts';

/** In the longest absence, timers beyond the wheel's range must be stored again. */
const ABSENCES_IN_HOURS = [[], [3], [21], [25, 25]];
/** The services of an acting master have tried all that is due after this time, also for a second time. */
const HAND_OVER_MS = 4000;

async function actAsMaster(stage: Stage): Promise<void> {
  const { cluster, faults, model, operator, random, time } = stage;
  const master = await operator.master();
  await model.runLoad(BUSY_MS, 300 + random.int(700));
  model.startLoad(STEADY_MS);
  await time.sleep(random.int(400));
  if (random.int(3) > 0) faults.crash(master);
  else await stop(stage, master);
  for (const end = time.elapsed + MAX_TAKE_OVER_MS; !cluster.isSlaveActing; await time.sleep(100)) {
    assert.ok(time.elapsed < end, `${master.name} is away, but its slave does not act as master`);
  }
  await time.sleep(HAND_OVER_MS);
  // Some steps end only when the master is back.
  void model.stopLoad();
  for (const hours of pick(random, ABSENCES_IN_HOURS)) await letHoursPass(stage, hours);
  // The master must not repeat what has arrived until now.
  await time.sleep(SETTLE_MS);
  if (holdsRetryBack(stage, master)) model.count('returns of a master to a retry that its slave could not hand over');
  else model.settled();
  faults.note(`${master.name} returns`);
  master.start();
}

/** Such a retry waits for the master, which then repeats the timed messages that were due after it. */
function holdsRetryBack({ cluster }: Stage, master: Machine): boolean {
  if (cluster.setUp.settings['enableRetryTopicV2'] !== 'true') return false;
  const findings = internalsOf(cluster.members.find((one) => one !== master)!).findings.list();
  return findings.some(({ id, subject }) => id === 'message-not-taken' && subject === 'timed messages');
}

async function stop({ faults }: Stage, master: Machine): Promise<void> {
  faults.note(`${master.name} is shut down`);
  await master.stop();
}

async function letHoursPass(stage: Stage, hours: number): Promise<void> {
  await skipHours(stage, hours);
  // The second master can ask about a transaction only once its producer has connected.
  await stage.model.application.client.heartbeatAll();
  await stage.time.sleep(HAND_OVER_MS);
}

export const SLAVE_ACTS: Episode = {
  name: 'the slave acts as master',
  fits: ({ hasActingMaster }) => hasActingMaster === true,
  isQuiet: true,
  run: actAsMaster,
};
