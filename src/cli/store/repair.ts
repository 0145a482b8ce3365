// Runs `gantry store repair`.

import { GantryError } from '../../common/index.ts';
import {
  applyRepair,
  checkStore,
  type Fault,
  journaled,
  moveDerivedAside,
  planRepair,
  type StoreDirectory,
  type StoreReport,
} from '../../offline/index.ts';
import { paint, print, printJson } from '../../server/terminal/index.ts';
import { openDirectory, type StoreOptions, withLock, withProgress } from './open.ts';
import { DRY_RUN, failOnFaults, faultText, printEach, printJournal } from './output.ts';
import { printReport } from './verify.ts';

interface Options extends StoreOptions {
  dryRun?: boolean;
  yes?: boolean;
  skipDamaged?: boolean;
}

interface Outcome {
  steps: string[];
  advice: string[];
  moved: Array<{ from: string; to: string }>;
  /** The faults that remain. */
  left: readonly Fault[];
  journal?: string;
}

export async function repair(directory: string, options: Options): Promise<void> {
  const onlyMoves = !options.dryRun && !options.yes && !options.skipDamaged;
  await withLock(await openDirectory(directory, options), options.yes || onlyMoves, async (store) => {
    const report = await withProgress('checking', (progress) => checkStore(store, { progress, thorough: true }));
    if (!options.json) printReport(report);
    const outcome = onlyMoves ? await moveAside(store, report) : await repairInPlace(store, report, options);
    if (options.json) printJson({ ...report, ...outcome });
    else printOutcome(outcome, options);
    failOnFaults(outcome.left.length);
  });
}

async function repairInPlace(store: StoreDirectory, report: StoreReport, options: Options): Promise<Outcome> {
  if (!store.looksLikeStore) throw new GantryError('IO', `${store.root} is no store`);
  return await withProgress('repairing', async (progress) => {
    const plan = planRepair(store, report, { ...options, progress });
    const outcome = { steps: plan.steps.map(({ text }) => text), advice: plan.advice, moved: [], left: report.faults };
    if (!options.json) printEach('step', outcome.steps, 'cyan');
    if (!options.yes || plan.steps.length === 0) return outcome;
    const journal = await applyRepair(store, plan);
    return { ...outcome, journal, left: (await checkStore(store.reread(), { progress })).faults };
  });
}

/** Moves damaged derived files aside. Gantry's next start builds them again. */
async function moveAside(store: StoreDirectory, { faults }: StoreReport): Promise<Outcome> {
  // If one of the log's folders is missing, intact queues look damaged.
  store.requireFolders();
  const outcome: Outcome = { steps: [], advice: [], moved: [], left: faults };
  // Without a log, all derived files look damaged, and none could be built again.
  if (store.log.files.length > 0 && faults.some(({ of }) => ['queue', 'index', 'timer', 'compaction'].includes(of))) {
    outcome.journal = await journaled(store, 'repair', (journal) =>
      Object.assign(outcome, moveDerivedAside(store, journal, faults)),
    );
  }
  if (outcome.left.length > 0) outcome.advice.push('--dry-run shows how the rest can be repaired, and --yes does it');
  else if (faults.length > 0) outcome.advice.push('before a Java broker starts on this store, run this with --yes');
  return outcome;
}

function printOutcome({ steps, advice, moved, left, journal }: Outcome, { yes: write }: Options): void {
  printEach(
    'moved',
    moved.map(({ from, to }) => `${from} to ${to}; the next start builds it again`),
  );
  if (journal !== undefined) printJournal(journal);
  if (write && steps.length > 0) printEach('still corrupt', left.map(faultText), 'red');
  printEach('to do', advice, 'yellow');
  if (steps.length === 0) return;
  if (!write) print(DRY_RUN);
  else if (left.length === 0) print(paint('green', 'Repaired. A second check found no corruption.'));
}
