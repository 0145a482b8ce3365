// Episodes about the backup: the bucket loses objects, or all machines of the group are lost and one is restored.

import assert from 'node:assert/strict';
import { endOfKey, restoreStore, verifyBucket } from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { errorText } from '../../../src/common/index.ts';
import { defaultSettings } from '../../../src/offline/index.ts';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import { BUSY_MS } from './model/model.ts';
import { attempt } from './operator.ts';
import { BUCKET_LAG_MS, type SetUp, STORE } from './set-up.ts';
import type { Episode, Stage } from './stage.ts';
import { crashMaster } from './upkeep.ts';

const MAX_REPAIR_MS = 60_000;

/** Removes objects that can be repaired, which are pieces that every disk still has and sections of the log's index. */
async function loseObjects({ cluster, faults, random, time }: Stage): Promise<void> {
  const minimum = Math.max(...cluster.members.map((one) => cluster.storeOf(one)!.watermarks.minimum));
  const canBeRepaired = (key: string): boolean =>
    key.startsWith('cold/log/') || (key.startsWith('log/') && endOfKey(key)! > minimum);
  const lost = [...cluster.objects.keys()].filter((key) => canBeRepaired(key) && random.int(4) === 0);
  faults.note(`the bucket loses [${lost}]`);
  for (const key of lost) cluster.objects.delete(key);
  for (const end = time.elapsed + MAX_REPAIR_MS; ; await time.sleep(500)) {
    const [problem] = (await verifyBucket(new MemoryBucket(cluster.objects), { quick: true }))?.problems ?? [];
    if (problem === undefined) break;
    assert.ok(time.elapsed < end, `the scrub does not repair the backup: ${problem.text}`);
  }
}

/**
 * One store is restored, to the newest state or to an earlier time. The application starts anew, but the consumers of
 * readers.ts live on. They have read the lost messages, and may come back only when those offsets are in use again.
 */
async function restoreGroup(stage: Stage): Promise<void> {
  const { cluster, faults, model, random, time } = stage;
  await model.disconnect();
  await time.sleep(2 * BUCKET_LAG_MS);
  const untilMs = random.int(2) === 0 ? await writeWhatIsLost(stage) : undefined;
  const comeBack = model.keepReadersAway();
  const first = cluster.setUp.mode === 'pair' ? cluster.fixedMaster : pick(random, cluster.members);
  for (const machine of [...cluster.members, ...(random.int(2) === 0 ? cluster.controllers : [])]) {
    machine.replaceDisk();
  }
  const recent = random.int(3) === 0 && untilMs === undefined;
  faults.note(`${first.name} is restored with ${JSON.stringify({ untilMs, recent })}`);
  const deps = first.boot();
  const { storePathRootDir: _, ...settings } = cluster.settingsOf(first).fill(defaultSettings(STORE));
  const { takeOver } = await restoreStore(cluster.bucketFor(first), STORE, { untilMs, recent, settings }, deps);
  first.end('kill');
  model.wasRestored = true;
  if (takeOver !== undefined) cluster.edit(first, { gantryBucketTakeOver: String(takeOver) });
  for (const machine of [...cluster.controllers, first]) machine.start();
  await time.sleep(1000);
  if (cluster.setUp.mode === 'controller') await electRestored(stage, first);
  for (const machine of cluster.members) machine.start();
  await stage.healthy();
  await model.connect();
  await model.runLoad(BUSY_MS, 200 + random.int(800));
  if (random.int(3) === 0) await crashMaster(stage, 0);
  comeBack();
}

/** Runs the application once more, and takes the model back to the time before. Returns that time. */
async function writeWhatIsLost({ model, time }: Stage): Promise<number> {
  const goBack = model.save();
  const untilMs = time.now - 500;
  await time.sleep(500);
  await model.connect();
  await model.runLoad(BUSY_MS, 500);
  await model.disconnect();
  await time.sleep(2 * BUCKET_LAG_MS);
  goBack();
  return untilMs;
}

/** The manual names the election as a step of the restore. A further step must be named by its refusal. */
async function electRestored({ model, operator, time }: Stage, broker: Machine): Promise<void> {
  let isUnclean = false;
  for (; (await attempt(operator.findMaster())) === undefined; await time.sleep(500)) {
    const refusal = await operator.elect(broker, true).catch(errorText);
    if (isUnclean || !refusal?.includes('set enableElectUncleanMaster=true')) continue;
    isUnclean = true;
    model.count('operator steps: allow an unclean election');
    await operator.allowUnclean(true);
  }
  if (isUnclean) await operator.allowUnclean(false);
}

const fits = ({ hasBucket }: SetUp): boolean => hasBucket;

export const BACKUPS: readonly Episode[] = [
  {
    name: 'the group is restored from the bucket',
    // The model can't take one of two groups back in time.
    fits: (setUp) => fits(setUp) && !setUp.hasActingMaster,
    isQuiet: true,
    run: restoreGroup,
  },
  { name: 'the bucket loses objects', fits, run: loseObjects },
];
