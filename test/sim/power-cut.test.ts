import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { STRIDE, seedCount } from '../../src/common/seeds.test.support.ts';
import type { HistoryOptions, HistoryReport } from './history-options.ts';
import { runHistory } from './power-cut.ts';

const SEEDS = { SYNC_FLUSH: seedCount(500), ASYNC_FLUSH: seedCount(200) };
const DAMAGE_SEEDS = seedCount(60);
const CHUNK = seedCount(50);

async function replayable(seed: number, options: HistoryOptions = {}): Promise<HistoryReport> {
  try {
    return await runHistory(seed, options);
  } catch (error) {
    const flags =
      (options.flushDiskType === undefined ? '' : ` --flush ${options.flushDiskType}`) +
      (options.damage === undefined ? '' : ` --damage ${options.damage}`) +
      (options.plain ? ' --plain' : '') +
      (options.retention ? ' --retention' : '');
    throw new Error(`seed ${seed} fails; replay it with: npm run sim -- --seed ${seed}${flags}`, { cause: error });
  }
}

for (const flushDiskType of ['SYNC_FLUSH', 'ASYNC_FLUSH'] as const) {
  const seeds = SEEDS[flushDiskType];
  describe(`${seeds} seeded power cuts, ${flushDiskType}`, () => {
    const total = {
      acknowledged: 0,
      cut: 0,
      powerCuts: 0,
      kills: 0,
      cutStarts: 0,
      deletions: 0,
      damages: 0,
      logCuts: 0,
      refills: 0,
      removedFiles: 0,
      tornTopics: 0,
    };

    for (let from = 0; from < seeds; from += CHUNK) {
      it(`seeds ${from} to ${from + CHUNK - 1}: nothing promised is missing, doubled, altered or out of order`, async () => {
        for (let seed = from; seed < from + CHUNK; seed++) {
          const report = await replayable(seed, { flushDiskType, retention: seed % 2 === 1 });
          for (const name of Object.keys(total) as Array<keyof typeof total>) total[name] += report[name];
        }
      });
    }

    it('the histories were hard enough', () => {
      const atLeast = (name: keyof typeof total, perSeed: number): void =>
        assert.ok(total[name] > perSeed * seeds, `${name}: ${total[name]}`);
      atLeast('acknowledged', 16);
      atLeast('cut', 1.6);
      atLeast('powerCuts', 1);
      atLeast('kills', 0.06);
      atLeast('cutStarts', 0.06);
      atLeast('deletions', 0.5);
      atLeast('damages', 0.2);
      atLeast('logCuts', 0.3);
      // Refills are too rare for a part of the seeds.
      if (STRIDE === 1) atLeast('refills', 0.02);
      atLeast('removedFiles', 0.05);
      assert.ok(total.tornTopics < seeds / 50, `${total.tornTopics} histories ended at a torn topic`);
    });
  });
}

for (const damage of ['refuse', 'cut', 'skip'] as const) {
  it(`${DAMAGE_SEEDS} seeds with damaged records that were durable, gantryDamagedRecord=${damage}`, async () => {
    let rotten = 0;
    for (let seed = 0; seed < DAMAGE_SEEDS; seed++) rotten += (await replayable(seed, { damage })).rotten;
    assert.ok(rotten > (STRIDE === 1 ? DAMAGE_SEEDS / 4 : 0), `${rotten} starts met damage`);
  });
}

describe('seeded power cuts', () => {
  it('the same histories on a disk whose sync does nothing lose acknowledged messages', async () => {
    for (let seed = 0; seed < SEEDS.SYNC_FLUSH; seed++) {
      try {
        await runHistory(seed, { syncLies: true });
      } catch (error) {
        // On such a disk a start may also be refused; what must be seen is the loss itself.
        if (/was promised .* and is gone/.test(String(error))) return;
      }
    }
    assert.fail(`${SEEDS.SYNC_FLUSH} seeds did not notice that nothing was synced`);
  });

  it('a disk that was full where a file ends: the next send goes into the next file', async () => {
    await replayable(16437, { plain: true });
  });

  it('a sync that failed is not made good by one that was under way with it', async () => {
    await replayable(18206, { plain: true });
  });

  it('index files behind the last durable one that end in the same millisecond are not trusted', async () => {
    await replayable(10708, { plain: true });
  });

  it('a torn topic, a torn key, two torn records at the end: nobody was promised them', async () => {
    for (const seed of [13385, 18692, 19046]) await replayable(seed, { plain: true });
  });

  it('what two losses take together, nobody can know; a pull may be told that its message was removed', async () => {
    for (const seed of [540, 451215, 451606]) await replayable(seed, { retention: true });
  });

  it('a failed save of the durable mark does not bring back the mark from before a cut', async () => {
    await replayable(30016);
  });

  it('a flipped bit that moves the checkpoint far into the future refuses no start', async () => {
    await replayable(44056);
  });

  it('a deletion that was refused is taken back on disk as soon as the disk works again', async () => {
    await replayable(33417);
  });

  it('zeros that a cut left in a queue are no units: a queue whose log is all gone begins at 0', async () => {
    await replayable(910005, { retention: true });
  });

  it('a torn record of the very millisecond that the checkpoint names is an end, where our own mark was lost', async () => {
    await replayable(452485, { retention: true });
  });

  it("a queue's folder and the record of the queues are lost before a start has ended: the whole log says what there was", async () => {
    await replayable(452097, { retention: true });
  });

  it('what was saved of the index does not cover the record that comes to lie where the log was cut at a start', async () => {
    await replayable(850085);
  });

  it('a queue whose last file is what it was at the stop is looked at before that, too', async () => {
    await replayable(870791, { retention: true });
  });

  it('one seed is one history', async () => {
    const trace = async (): Promise<string[]> => {
      const lines: string[] = [];
      await runHistory(7, { trace: (line) => lines.push(line) });
      return lines;
    };
    assert.deepEqual(await trace(), await trace());
  });
});
