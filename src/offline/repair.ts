// Turns the faults of a store into steps that leave it ready for any broker. Planning changes nothing, so the steps'
// texts are the dry run. The order is: config files, the log, the derived files, and last the checkpoint and offsets
// that refer to them.

import { countOf, viewOf, writeI64 } from '../common/index.ts';
import { readWhole } from '../io/index.ts';
import { isInternalTopic } from '../protocol/index.ts';
import { isLightQueue } from '../store/index.ts';
import { TABLE_NAMES, tablePaths } from '../store/tables/index.ts';
import { readConfigFile, readConfigFiles, topicsWith } from './config-files.ts';
import { limitedOffsets, offsetsPath, offsetsText } from './consumer-offsets.ts';
import { type Journal, journaled } from './journal.ts';
import { logObstacle, logSteps, type Step, setAsideStep } from './log-repair.ts';
import { otherDatabases } from './other-databases.ts';
import { checkCanBuild, dropOwnMarks, type Part, rebuild } from './rebuild.ts';
import { settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { type Fault, IS_FOLDER, repairStore, type StoreReport } from './verify/index.ts';

export interface RepairPlan {
  readonly steps: Step[];
  /** What the user has to do or decide. */
  readonly advice: string[];
}

export interface RepairOptions {
  skipDamaged?: boolean;
  progress?: Progress;
}

/** `report` must come from a thorough check. @throws GantryError CONFIG_VALUE if the size of new files is unknown. */
export function planRepair(store: StoreDirectory, report: StoreReport, options: RepairOptions = {}): RepairPlan {
  const { faults, end } = report;
  const folders = faults.filter(({ of, reason }) => of !== 'log' && reason === IS_FOLDER).map(({ file }) => file);
  const foreign = store.foreignFiles().filter((path) => !store.log.foreign.includes(path));
  const plan: RepairPlan = { steps: [...folders, ...foreign].map(setAsideStep), advice: [] };
  planConfig(store, plan);
  planDatabases(store, plan);
  for (const path of otherDatabases(store).filter((one) => faults.some(({ file }) => file === one))) {
    const otherwise = path.endsWith('kvStore')
      ? 'move it away, and reset the groups that pop'
      : 'start Gantry, which takes what it needs from the log';
    plan.advice.push(`restore ${path} from a copy, or ${otherwise}`);
  }
  for (const file of new Set(faults.filter(({ of }) => of === 'kept').map((fault) => fault.file))) {
    const otherwise = 'give up its corrupt records with gantry store append-kept --skip-damaged';
    plan.advice.push(`start Gantry, which repairs ${file} from a replica or the bucket, or ${otherwise}`);
  }
  const obstacle = logObstacle(store, report, options.skipDamaged === true);
  if (obstacle !== undefined) return { ...plan, advice: [...plan.advice, obstacle] };
  plan.steps.push(...logSteps(store, report));

  const hasLoss =
    report.damage.length > 0 || store.marks.knownEnd > end || store.queues.some((queue) => queue.physicalEnd > end);
  const parts = partsToBuild(store, report, hasLoss);
  if (parts.length > 0) {
    checkCanBuild(store, parts);
    const settings = { ...settingsOf(store), mappedFileSizeCommitLog: store.log.fileBytes };
    const run = (journal: Journal): unknown =>
      rebuild(store.reread(settings), journal, { parts, progress: options.progress });
    plan.steps.push({ text: `build again from the log: ${parts.join(', ')}`, run });
  }
  if (hasLoss || faults.some(({ file }) => file === store.marks.checkpoint.path)) {
    plan.steps.push(marksStep(store, end));
  }
  if (store.lacksLibrary === undefined && (hasLoss || limitedOffsets(store).beyond.length > 0)) {
    plan.steps.push(offsetsStep(store));
    plan.advice.push(...store.tables.advice.filter((text) => !plan.advice.includes(text)));
  }
  const ofCompaction = faults.filter(({ file }) => file.startsWith(`${store.root}/compaction/compaction`));
  if (ofCompaction.length > 0) {
    plan.steps.push({
      text: 'move corrupt queue files of compaction logs aside',
      run: (journal) => moveDerivedAside(store, journal, ofCompaction),
    });
    plan.advice.push('start Gantry on this store once: it repairs compaction logs, which a Java broker does not');
  }
  return plan;
}

/** Applies the steps, and returns the journal's folder. If a step fails, the earlier ones are undone. */
export function applyRepair(store: StoreDirectory, { steps }: RepairPlan): Promise<string> {
  return journaled(store, 'repair', async (journal) => {
    for (const step of steps) await step.run(journal);
  });
}

/** Moves damaged derived files to `gantry/derived-damaged`. Gantry's next start builds them again. */
export function moveDerivedAside(
  store: StoreDirectory,
  journal: Journal,
  faults: readonly Fault[],
): ReturnType<typeof repairStore> {
  return repairStore(store.writableFs, store.root, { faults }, (from, to) => journal.move(from, to));
}

function partsToBuild(store: StoreDirectory, report: StoreReport, hasLoss: boolean): Part[] {
  const has = (part: Fault['of']): boolean => report.faults.some(({ of }) => of === part);
  const { messageIndexEnable = report.indexFiles > 0 || report.indexLag > 0 } = store.given;
  const parts: Part[] = [];
  // If a queue's whole first file is older than the log, a Java broker offers messages that are gone.
  const hasExpiredFile = store.queues.some((queue) => queue.hasFileBelow(report.start));
  if (hasLoss || hasExpiredFile || has('queue') || report.lag > 0) parts.push('queues');
  if (has('index') || (messageIndexEnable && (hasLoss || report.indexLag > 0))) parts.push('index');
  if (has('timer') || (hasLoss && report.timerUnits > 0)) parts.push('timer');
  return parts;
}

function planConfig(store: StoreDirectory, { steps, advice }: RepairPlan): void {
  const { fs, root } = store;
  for (const { path, json, fault, isRenewed } of readConfigFiles(fs, root)) {
    if (fault === undefined) continue;
    const replace = (text: string, content: Uint8Array | string): unknown =>
      steps.push({ text, run: (journal) => journal.replace(path, content) });
    if (store.unreadable.some(({ file, reason }) => file === path && reason !== IS_FOLDER)) {
      advice.push(`make ${path} readable`);
    } else if (json !== undefined) {
      replace(`restore ${path} from its .bak`, readWhole(fs, `${path}.bak`)!);
    } else if (isRenewed || isOldCopy(store, path)) {
      steps.push(setAsideStep(path), setAsideStep(`${path}.bak`));
    } else if (path === `${root}/config/topics.json` && store.queues.length > 0) {
      const queues = store.queues.filter(({ topic }) => !isLightQueue(topic) && !isInternalTopic(topic));
      replace(
        `write ${path} from the queues; permissions, attributes and unused queues are not restored`,
        topicsWith(undefined, queues),
      );
    } else if (path === offsetsPath(store)) {
      advice.push(`restore ${path} from a copy, or run gantry store rebuild --offsets`);
    } else {
      advice.push(`restore ${path} from a copy, or remove it and its .bak to begin with an empty table`);
    }
  }
}

/** Returns whether a JSON file belongs to a table that is now stored in RocksDB. */
function isOldCopy({ root, tables }: StoreDirectory, path: string): boolean {
  return tables.layout !== 'json' && TABLE_NAMES.some((name) => tablePaths(root, 'json', name).includes(path));
}

function planDatabases(store: StoreDirectory, { steps, advice }: RepairPlan): void {
  const { faults, layout } = store.tables;
  const unreadable = new Set(faults.filter(({ row }) => row === undefined).map(({ file }) => file));
  for (const path of unreadable) {
    const canRebuild = layout === 'v1' && path === offsetsPath(store);
    const otherwise = canRebuild ? 'run gantry store rebuild --offsets' : 'move it away to begin without its tables';
    advice.push(`restore ${path} from a copy, or ${otherwise}`);
  }
  if (unreadable.size > 0 || faults.length === 0) return;
  advice.push(...store.tables.advice);
  steps.push({
    text: `write topics, groups and offsets as JSON files, without ${countOf(faults.length, 'corrupt row')}`,
    run: (journal) => store.reread().tables.replace(journal, {}),
  });
}

/** Nothing that is saved may point past the log's end: new records will be written there. */
function marksStep(store: StoreDirectory, end: number): Step {
  const { fs, root, marks } = store;
  return {
    text: 'fit the checkpoint to the log',
    run(journal) {
      dropOwnMarks(store, journal);
      const { time = 0 } = store.reread().logEnd();
      const page = new Uint8Array(4096);
      // The checkpoint holds three times, and then three offsets.
      for (const [i, value] of marks.checkpoint.values.entries()) {
        writeI64(viewOf(page), 8 * i, Math.max(0, Math.min(value, i < 3 ? time : end)));
      }
      journal.replace(marks.checkpoint.path, page);
      const deleted = readConfigFile(fs, `${root}/gantry/deleted-topics.json`);
      const ends = Object.entries(deleted.json?.['ends'] ?? {}).map(([topic, at]) => [
        topic,
        Math.min(end, Number(at)),
      ]);
      if (ends.length > 0) {
        journal.replace(deleted.path, JSON.stringify({ version: 1, ends: Object.fromEntries(ends) }));
      }
    },
  };
}

function offsetsStep(before: StoreDirectory): Step {
  return {
    text: 'lower consumer offsets that lie beyond the end of their queue, if any are left',
    run(journal) {
      const store = before.reread();
      const { offsets, beyond } = limitedOffsets(store);
      // Tables in RocksDB become files in any case, as the plan's advice has said.
      if (beyond.length > 0 || store.tables.advice.length > 0)
        store.tables.replace(journal, { consumerOffsets: offsetsText(store, offsets) });
    },
  };
}
