// Runs `gantry store undo`.

import { timeText } from '../../common/index.ts';
import { undoLast } from '../../offline/index.ts';
import { print, printJson } from '../../server/terminal/index.ts';
import { openDirectory, type StoreOptions, withLock } from './open.ts';
import { DRY_RUN, printEach } from './output.ts';

export async function undo(directory: string, options: StoreOptions & { yes?: boolean }): Promise<void> {
  const { yes: write = false } = options;
  const found = await withLock(await openDirectory(directory, options), write, (store) => undoLast(store, write));
  if (options.json) return printJson({ ...found, undone: write });
  printEach(write ? 'undone' : 'to undo', [`the ${found.command ?? 'change'} of ${timeText(found.time)}`]);
  printEach(write ? 'restored' : 'to restore', found.paths);
  if (!write) print(DRY_RUN);
}
