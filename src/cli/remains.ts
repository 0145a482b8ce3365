// Prints what `cluster drain` and `topics move` wait for.

import { awaited, named, type WaitOptions } from '../client/index.ts';
import type { Remainder } from '../protocol/index.ts';
import { print, safeText, table } from '../server/terminal/index.ts';
import { numberColumn } from './commands/cluster-command.ts';

export function printRemains(remains: readonly Remainder[], options: WaitOptions): void {
  const waitsFor = awaited(remains, options);
  const rows = table(remains, [
    { title: 'KIND', text: (row) => row.kind },
    { title: 'NAME', text: (row) => row.name },
    numberColumn('COUNT', (row) => row.count),
    { title: 'WHAT', text: (row) => `${row.text}${waitsFor.includes(row) ? '' : ' (ignored)'}` },
  ]);
  print(`\n${rows}\n`);
  const stuck = waitsFor.filter(({ isStuck }) => isStuck).map(({ name }) => name);
  if (stuck.length > 0) print(safeText(`Waiting will not end ${named(stuck)}. --ignore NAME gives a row up.`));
}
