import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '../../src/common/seeds.test.support.ts';
import { runHistory } from './power-cut.ts';

const SEEDS = seedCount(40);

for (const queues of ['rocksdb', 'both', 'rocksdb-leads', 'switching']) {
  test(`${SEEDS} seeded histories with the queue layout ${queues} lose nothing that was promised`, async () => {
    let powerCuts = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const retention = seed % 2 === 1;
      const report = await runHistory(seed, { queues, retention }).catch((cause) => {
        throw new Error(
          `replay it with: npm run sim -- --seed ${seed} --queues ${queues}${retention ? ' --retention' : ''}`,
          { cause },
        );
      });
      powerCuts += report.powerCuts;
    }
    assert.ok(powerCuts > SEEDS);
  });
}

for (const [seed, what] of [
  [60_397, "a checkpoint row that is ahead of the durable log does not hide the log's torn part"],
  [60_120, 'after a cut that RocksDB has refused, the store takes nothing'],
] as const) {
  test(what, async () => void (await runHistory(seed, { severalFolders: false, queues: 'rocksdb' })));
}

for (const [seed, what] of [
  [121_281, 'queues that are built again take no offsets from a deleted topic on the other side'],
  [123_878, 'an empty queue of a deleted topic does not come back'],
  [127_109, 'a queue does not go on behind messages that were cut'],
  [121_292, 'a cut is refused if retention removes its file meanwhile'],
] as const) {
  test(
    what,
    async () => void (await runHistory(seed, { severalFolders: false, queues: 'switching', retention: true })),
  );
}
