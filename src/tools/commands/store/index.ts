import type { Command } from 'commander';
import { command } from '../frame.ts';
import { CHANGING } from './changing.ts';
import { READING } from './reading.ts';

export function addStore(program: Command): void {
  const store = command(program, 'store', 'Look into, check, repair and copy the store of a Gantry or Java broker.');
  for (const add of [...READING, ...CHANGING]) add(store);
}
