// Runs `gantry store append-kept`.

import { bytesText, countOf, countText, sumBy } from '../../common/index.ts';
import { type AppendedKept, appendKept } from '../../offline/index.ts';
import { print, printJson, safeText, table } from '../../server/terminal/index.ts';
import { openStore, type StoreOptions, withLock, withProgress } from './open.ts';
import { DRY_RUN, printEach, printJournal } from './output.ts';

export async function appendKeptFiles(
  directory: string,
  options: StoreOptions & { skipDamaged?: boolean; yes?: boolean },
): Promise<void> {
  const { skipDamaged, yes: write = false } = options;
  const result = await withLock(await openStore(directory, options), write, (store) =>
    withProgress(write ? 'appending' : 'checking', (progress) => appendKept(store, { write, skipDamaged, progress })),
  );
  if (options.json) return printJson({ ...result, written: result.journal !== undefined });
  if (!result.isNeeded) return print(safeText(`${directory} has no kept files.`));
  if (result.queues.length > 0) print(queueTable(result));
  printEach('note', result.notes, 'yellow');
  const messages = countOf(sumBy(result.queues, (queue) => queue.messages) + result.openTransactions, 'message');
  if (result.journal === undefined) {
    print(`To put back into the log: ${messages}. That takes about ${bytesText(result.neededBytes)} of free space.`);
    return print(DRY_RUN);
  }
  print(`Put ${messages} back into the log. The store has no kept files now.`);
  printJournal(result.journal);
}

function queueTable({ queues }: AppendedKept): string {
  return table(queues, [
    { title: 'TOPIC', text: ({ topic }) => topic },
    { title: 'QUEUE', text: ({ queueId }) => String(queueId), right: true },
    { title: 'FIRST OFFSET', text: ({ first }) => String(first), right: true },
    { title: 'MESSAGES', text: ({ messages }) => countText(messages), right: true },
    { title: 'NEW OFFSETS', text: ({ renumbered }) => countText(renumbered), right: true },
    { title: 'PLACEHOLDERS', text: ({ placeholders }) => countText(placeholders), right: true },
  ]);
}
