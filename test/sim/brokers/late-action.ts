// Offsets reach a slave through the change feed, which is at most 200 ms behind, and after an action also through the
// journal. A storm seldom puts a pop, an action on another job and the master's end into that time.

import { BUSY_MS } from './model/model.ts';
import type { Episode, Stage } from './stage.ts';

/** The feed returns only when another member has had the time to take over. */
async function actBeforeFailover({ faults, model, operator, random, time }: Stage): Promise<void> {
  const master = await operator.master();
  await model.runLoad(BUSY_MS, 500);
  const heal = faults.blockFeed();
  model.startLoad(BUSY_MS / 4);
  await time.sleep(200 + random.int(800));
  void model.stopLoad();
  faults.crash(master);
  await time.sleep(random.int(5000));
  heal();
  master.start();
}

export const ACTION_BEFORE_FAILOVER: Episode = {
  name: 'an action comes just before a failover',
  fits: ({ hasLateAction }) => hasLateAction === true,
  isQuiet: true,
  run: actBeforeFailover,
};
