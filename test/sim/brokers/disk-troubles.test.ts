// Consumers fail and retry while disks stall, are full or lose their power. failing-jobs.ts has the model.

import type { SettingTexts } from '../../../src/common/config/index.ts';
import { type Random, SeededRandom } from '../../../src/common/index.ts';
import { seedCount } from '../../../src/common/seeds.test.support.ts';
import { DISK_TROUBLES } from './disk-troubles.ts';
import { FailingJobs } from './failing-jobs.ts';
import { pick } from './model/feature.ts';
import { healAll } from './network.ts';
import { type Scenario, scenario } from './scenario.ts';
import { MODES } from './set-up.ts';
import { slowSyncs } from './slow-parts.ts';

/** Each keeps the progress of consumers in another place. There are three, so that each mode meets all of them. */
const PLACES: readonly SettingTexts[] = [{}, { enablePopBufferMerge: 'true' }, { enableLmq: 'true' }];

const CLIENTS_FOLLOW_MS = 2000;

function optionsOf(seed: number) {
  const settings = { flushDiskType: 'SYNC_FLUSH', ...PLACES[seed % PLACES.length] };
  return { mode: MODES[seed % MODES.length]!, settings };
}

/** The log is not synced for long enough that all progress would be saved. The consumers outlive the power cut. */
async function cutPower(s: Scenario, random: Random, jobs: FailingJobs): Promise<void> {
  const { members } = s.cluster;
  await jobs.send(20);
  await s.time.sleep(random.int(300));
  const path = pick(random, [/commitlog|\/data\/\d+$/, undefined]);
  const stalled = pick(random, [members, [await s.master()]]);
  const heal = healAll(stalled.map((one) => slowSyncs(s, one, Number.POSITIVE_INFINITY, path)));
  await s.time.sleep(500 + random.int(7000));
  s.trace('--- the power fails');
  jobs.hasCrashed = true;
  for (const member of members) member.end('power cut');
  heal();
  for (const member of members) member.start();
}

for (let seed = 0; seed < seedCount(20); seed++) {
  scenario(
    `stalled and full disks cost no job an attempt, and repeat none (seed ${seed})`,
    optionsOf(seed),
    async (s) => {
      const random = new SeededRandom(seed);
      const jobs = new FailingJobs(s, random);
      await jobs.start();
      for (const [name, trouble] of Object.entries(DISK_TROUBLES)) {
        s.trace(`--- ${name}`);
        await trouble(s, random, jobs);
        await s.healthy();
        // Clients close their connections to a former master, and with them any pop that a stalled disk holds up.
        await s.time.sleep(CLIENTS_FOLLOW_MS);
      }
      await jobs.finish();
    },
  );

  scenario(`a power cut takes no retry and no dead letter for good (seed ${seed})`, optionsOf(seed), async (s) => {
    const random = new SeededRandom(seed);
    const jobs = new FailingJobs(s, random);
    await jobs.start();
    for (let cuts = 0; cuts < 2; cuts++) {
      await cutPower(s, random, jobs);
      await s.send();
    }
    await jobs.finish();
  });
}
