// Runs `gantry store diff`.

import { countOf, countText } from '../../common/index.ts';
import { type Difference, diffStores } from '../../offline/index.ts';
import { type Column, CommandFailure, print, printJson, table } from '../../server/terminal/index.ts';
import { openStore, type StoreOptions, withProgress } from './open.ts';
import { FaultNotes } from './output.ts';

const WORDS = { equal: 'equal', different: 'different', onlyLeft: 'only left', onlyRight: 'only right' };

const COLUMNS: Column<Difference>[] = [
  { title: 'TOPIC', text: ({ topic }) => topic },
  { title: 'QUEUE', text: ({ queueId }) => String(queueId), right: true },
  { title: 'OFFSET', text: ({ queueOffset }) => String(queueOffset), right: true },
  { title: 'DIFFERENCE', text: ({ kind, fields }) => fields.join(', ') || WORDS[kind], style: () => 'yellow' },
];

export async function diff(
  directory: string,
  other: string,
  options: StoreOptions & { topic?: string; strict?: boolean; count: number },
): Promise<void> {
  const left = await openStore(directory, options);
  const right = await openStore(other, {});
  const faults = new FaultNotes();
  const differences: Difference[] = [];
  const onDifference = (one: Difference): unknown => differences.length < options.count && differences.push(one);
  const counts = await withProgress('comparing', (progress) =>
    diffStores(left, right, { ...options, onDifference, onFault: faults.add, progress }),
  );
  if (options.json) printJson({ ...counts, differences });
  else {
    if (differences.length > 0) print(table(differences, COLUMNS));
    print(
      Object.entries(WORDS)
        .map(([kind, word]) => `${countText(counts[kind as keyof typeof WORDS])} ${word}`)
        .join(', '),
    );
  }
  faults.end(left, right);
  const total = counts.different + counts.onlyLeft + counts.onlyRight;
  if (total > 0) throw new CommandFailure(`the stores differ in ${countOf(total, 'message')}`);
}
