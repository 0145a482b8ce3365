// `gantry store migrate -b` finds out how far a running broker has come in moving its queues between files and RocksDB,
// and whether the next step is safe.

import { setTimeout as sleep } from 'node:timers/promises';
import { CheckStatus, type DoubleWriteReport } from '../../broker/index.ts';
import { saveSettings } from '../../client/index.ts';
import { countOf } from '../../common/index.ts';
import { type QueueKind, STORE_TYPES } from '../../offline/index.ts';
import { CommandFailure, facts, Progress, paint, print, printJson } from '../../server/terminal/index.ts';
import { BACKEND_NAMES, type QueueBackend, type QueueLayout } from '../../store/index.ts';
import { Cluster, type ClusterOptions } from '../cluster.ts';
import { printEach, printSettings, settingLines } from './output.ts';

const POLL_MS = 200;

export interface OnlineOptions extends ClusterOptions {
  to: QueueKind;
  yes?: boolean;
}

interface Step {
  readonly number: 1 | 2 | 3;
  readonly text: string;
  readonly settings: Record<string, string | boolean>;
}

type Ask = (spec: 'state' | 'compare') => Promise<DoubleWriteReport>;

export async function migrateOnline(options: OnlineOptions): Promise<void> {
  await Cluster.use(options, async (cluster) => {
    const [address] = (await cluster.addresses()) as [string];
    const ask: Ask = async (gantryReport) => {
      const report = await cluster.json<DoubleWriteReport>(address, 'CHECK_ROCKSDB_CQ_WRITE_PROGRESS', {
        topic: '',
        checkStoreTime: Date.now(),
        gantryReport,
      });
      if (report?.layout !== undefined) return report;
      throw new CommandFailure(`${address} is a Java broker; stop it, and name its directory`);
    };
    const { layout, fill } = await ask('state');
    const step = nextStep(layout, STORE_TYPES[options.to]);
    // If a move is called off, the abandoned copy of the queues need not be complete.
    const { comparison, objection } = step?.number === 2 || fill?.isComplete ? await compare(ask) : {};
    const isSafe = objection === undefined;
    const saved = isSafe && step !== undefined && options.yes === true;
    if (saved) {
      // A step may name a value that is in force, to take back another one that is saved for the next start.
      const lines = settingLines(step.settings).join('\n');
      await saveSettings(cluster, { address, kind: 'BROKER' }, lines, { gantryMeansEach: true });
    }
    if (options.json) printJson({ address, layout, comparison, isSafe, isDone: step === undefined, step, saved });
    else {
      printState(address, layout, comparison);
      if (isSafe) printStep(step, saved);
    }
    if (!isSafe) throw new CommandFailure(`switching is not safe: ${objection}`);
  });
}

function nextStep({ sides, leader, reader }: QueueLayout, to: QueueBackend): Step | undefined {
  const ledBy = (side: QueueBackend): Step['settings'] => ({
    combineAssignOffsetCQType: side,
    combineCQPreferCQType: side,
    combineCQUseRocksdbForLmq: false,
  });
  if (sides.length === 1) {
    if (leader === to) return undefined;
    const both = {
      storeType: 'default',
      rocksdbCQDoubleWriteEnable: true,
      combineCQLoadingCQTypes: 'default;defaultRocksDB',
    };
    return { number: 1, text: 'write both kinds of queues', settings: { ...both, ...ledBy(leader) } };
  }
  if (leader !== to || reader !== to) {
    return { number: 2, text: `take offsets and reads from ${BACKEND_NAMES[to]}`, settings: ledBy(to) };
  }
  return {
    number: 3,
    text: `write only ${BACKEND_NAMES[to]}`,
    settings: { storeType: to, rocksdbCQDoubleWriteEnable: false },
  };
}

/**
 * Waits until the older units are copied. Then it waits for the result of a comparison that began after the copying.
 */
async function compare(ask: Ask): Promise<Partial<DoubleWriteReport>> {
  let total = 0;
  await follow('copying units', ask, ({ fill }) => {
    if (fill === undefined || fill.isComplete) return undefined;
    total = Math.max(total, fill.unitsLeft);
    return [total - fill.unitsLeft, total];
  });
  for (;;) {
    const { hasBegun } = await ask('compare');
    const report = await follow('comparing queues', ask, ({ comparison }) =>
      comparison?.checkStatus === CheckStatus.IN_PROGRESS ? [comparison.comparedQueues, comparison.queues] : undefined,
    );
    if (hasBegun) return report;
  }
}

/** Asks until `progressOf` finds nothing under way. */
async function follow(
  label: string,
  ask: Ask,
  progressOf: (report: DoubleWriteReport) => [done: number, total: number] | undefined,
): Promise<DoubleWriteReport> {
  const bar = new Progress(label);
  try {
    for (; ; await sleep(POLL_MS)) {
      const report = await ask('state');
      const progress = progressOf(report);
      if (progress === undefined) return report;
      bar.update(...progress);
    }
  } finally {
    bar.end();
  }
}

function printState(address: string, layout: QueueLayout, comparison: DoubleWriteReport['comparison']): void {
  const { comparedQueues = 0, comparedUnits = 0, differences = [] } = comparison ?? {};
  print(
    facts([
      ['broker', address],
      ['writes', layout.sides.map((side) => BACKEND_NAMES[side]).join(' and ')],
      ['offsets from', BACKEND_NAMES[layout.leader]],
      ['reads from', BACKEND_NAMES[layout.reader]],
      [
        'compared',
        comparison &&
          `minimum and maximum of ${countOf(comparedQueues, 'queue')}, and ${countOf(comparedUnits, 'unit')}`,
      ],
    ]),
  );
  printEach('differs', differences, 'red');
}

function printStep(step: Step | undefined, saved: boolean): void {
  if (step === undefined) return print(paint('green', 'The move is complete.'));
  if (step.number > 1) print(paint('green', 'Switching is safe.'));
  printSettings(`Step ${step.number} of 3: ${step.text}.`, step.settings);
  print(
    saved
      ? "These settings are saved in the broker's configuration file."
      : 'Add --yes to save these settings, or set them yourself.',
  );
  print('Next, restart the broker and run this again.');
}
