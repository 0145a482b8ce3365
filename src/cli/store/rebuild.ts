// Runs `gantry store rebuild`.

import {
  buildInto,
  checkCanBuild,
  journaled,
  PARTS,
  type Part,
  rebuild,
  requireLogFiles,
} from '../../offline/index.ts';
import { print, printJson, usage } from '../../server/terminal/index.ts';
import { openStore, requireEmpty, requireOutside, type StoreOptions, withLock, withProgress } from './open.ts';
import { DRY_RUN, printEach, printJournal } from './output.ts';

interface Options extends StoreOptions, Partial<Record<Part, boolean>> {
  reader?: string[];
  since?: number;
  to?: string;
  yes?: boolean;
}

export async function rebuildStore(directory: string, options: Options): Promise<void> {
  const { reader: readers, since, to, yes: write = false } = options;
  if ((readers ?? since) !== undefined && !options.offsets) usage('--reader and --since need --offsets');
  if (readers?.some((reader) => !/^[^@]+@[^@]+$/.test(reader))) usage('--reader must be topic@group');
  const chosen = PARTS.filter((part) => options[part]);
  const parts: Part[] = chosen.length > 0 ? chosen : ['queues', 'index'];
  const notes: string[] = [];
  const journal = await withLock(await openStore(directory, options), write, (store) =>
    withProgress('building', async (progress) => {
      const order = { parts, readers, since, progress };
      requireLogFiles(store);
      checkCanBuild(store, parts);
      if (write) {
        return await journaled(store, 'rebuild', async (changes) =>
          notes.push(...(await rebuild(store, changes, order))),
        );
      }
      if (to === undefined) return undefined;
      requireOutside(store, to);
      requireEmpty(to);
      notes.push(...(await buildInto(store, to, order)));
      return undefined;
    }),
  );
  const built = write || to !== undefined;
  if (options.json) return printJson({ parts, built, notes, journal });
  printEach('note', notes, 'yellow');
  printEach(built ? 'built' : 'to build', [`${parts.join(', ')} in ${to ?? directory}`]);
  if (journal !== undefined) printJournal(journal);
  if (!built) print(DRY_RUN);
}
