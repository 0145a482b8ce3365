// Joins the dead letters of all brokers, and groups them by their error.

import { groupBy, sumBy } from '../../../common/index.ts';
import { ErrorCounts } from '../../../protocol/index.ts';
import type { DeadLetterList } from '../api.ts';
import { named } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { isChosen } from './dead-letters.ts';

const MAX_KINDS = 20;

export async function deadLetters(call: SiteCall): Promise<DeadLetterList> {
  const { input } = call;
  const { answers, missing } = await call.brokers.all(call, 'deadLetters');
  const rows = answers
    .flatMap(({ label: broker, value }) => value.rows.map((row) => ({ ...row, place: { ...row.place, broker } })))
    .sort((a, b) => a.storedAt - b.storedAt);
  const errors = new ErrorCounts();
  for (const row of rows) errors.add(row.kind, 1);
  for (const row of rows) row.kind = errors.kindOf(row.kind);
  const kinds = Array.from(
    groupBy(rows, ({ kind }) => kind),
    ([kind, all]) => ({ kind, count: all.length, lastAt: all.at(-1)!.storedAt }),
  );
  return {
    ...input.pageOf(rows.filter((row) => isChosen(input, row))),
    kinds: kinds.sort((a, b) => b.count - a.count).slice(0, MAX_KINDS),
    waiting: sumBy(answers, ({ value }) => value.waiting),
    read: rows.length,
    brokers: answers.map(({ name, value }) => ({ broker: name, until: value.now })),
    missing: named(missing),
  };
}
