// Joins the waiting messages of all brokers.

import { sumBy } from '../../../common/index.ts';
import type { TimedList, WaitingList, WaitingMessage, WaitingPage } from '../api.ts';
import { type Answers, named } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { labelled } from './cluster-messages.ts';
import type { Part } from './parts.ts';
import { groupRow, visibleGroups } from './views.ts';
import { afterIn, MAX_ROWS, rankOf } from './waiting.ts';

type Parts = Answers<Part<'waiting'>>['answers'];

export async function waiting(call: SiteCall): Promise<WaitingPage> {
  call.user.requireVisible('Cluster', call.deployment.clusterName);
  const after = afterIn(call.input);
  const { answers, missing } = await call.brokers.all(call, 'waiting');
  const lists = {
    delayed: joined(answers, 'delayed'),
    timed: timedPage(answers, after),
    half: joined(answers, 'half'),
    parked: joined(answers, 'parked'),
  };
  // Most retries of pops wait as check points, which are in none of these lists. So they are counted as by `gantry lag`.
  const groups = await visibleGroups(call, await call.cluster.get());
  const rows = groups.all.map(groupRow).sort((a, b) => b.retrying - a.retrying);
  const retries = {
    count: sumBy(rows, ({ retrying }) => retrying),
    uncounted: groups.all.some(({ hasUncountedRetries }) => hasUncountedRetries),
    groups: rows.filter(({ retrying }) => retrying > 0).slice(0, MAX_ROWS),
  };
  return { now: answers[0]!.value.now, ...lists, retries, missing: named(missing, groups.missing) };
}

function joined(answers: Parts, kind: 'delayed' | 'half' | 'parked'): WaitingList {
  const rows = answers.flatMap(({ label, value }) => value[kind].rows.map((row) => labelled(row, label)));
  const count = sumBy(answers, ({ value }) => value[kind].count);
  return { count, rows: rows.sort((a, b) => a.time - b.time).slice(0, MAX_ROWS) };
}

function timedPage(answers: Parts, after: string): TimedList {
  const ranked = answers
    .flatMap(({ label, name, value }) =>
      value.timed.rows.map((row): [string, WaitingMessage] => [
        rankOf(row.time, row.place.offset, name),
        labelled(row, label),
      ]),
    )
    .filter(([rank]) => rank > after)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return {
    count: sumBy(answers, ({ value }) => value.timed.count),
    rows: ranked.slice(0, MAX_ROWS).map(([, row]) => row),
    isWhole: answers.every(({ value: { timed } }) => timed.isWhole),
    next: ranked.length > MAX_ROWS ? ranked[MAX_ROWS - 1]![0] : undefined,
  };
}
