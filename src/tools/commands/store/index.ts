import type { Command } from 'commander';
import { command } from '../frame.ts';
import { addCat } from './cat.ts';
import { addCompaction } from './compaction.ts';
import { addConvert } from './convert.ts';
import { addDiff } from './diff.ts';
import { addExport } from './export.ts';
import { addGrep } from './grep.ts';
import { addImport } from './import.ts';
import { addInspect } from './inspect.ts';
import { addMigrate } from './migrate.ts';
import { addRebuild } from './rebuild.ts';
import { addRepair } from './repair.ts';
import { addTail } from './tail.ts';
import { addUndo } from './undo.ts';
import { addVerify } from './verify.ts';

/** The help lists the commands in this order. */
const COMMANDS = [
  addInspect,
  addCat,
  addTail,
  addGrep,
  addVerify,
  addRepair,
  addRebuild,
  addUndo,
  addExport,
  addImport,
  addConvert,
  addMigrate,
  addDiff,
  addCompaction,
];

export function addStore(program: Command): void {
  const store = command(program, 'store', 'Look into, check, repair and copy the store of a Gantry or Java broker.');
  for (const add of COMMANDS) add(store);
}
