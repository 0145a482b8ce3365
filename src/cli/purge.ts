// Runs `gantry topics purge`.

import { applyPurge, expectMasters, type PurgePlan, planPurge, previewRelease } from '../client/index.ts';
import { countOf, sumBy, timeText } from '../common/index.ts';
import { print, printJson, safeText, table } from '../server/terminal/index.ts';
import { NotFound, warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';
import { numberColumn } from './commands/cluster-command.ts';
import { printRelease } from './commands/release-preview.ts';

export interface PurgeOptions {
  before?: number;
  yes?: boolean;
}

export async function purge(cluster: Cluster, topic: string, { before, yes = false }: PurgeOptions): Promise<void> {
  if (cluster.onlyAddress === undefined) await expectMasters(cluster, await cluster.routes(), topic);
  const plan = await planPurge(await cluster.scope(), topic, before);
  if (plan.brokers.length === 0) throw new NotFound(`there is no topic ${topic}; see "gantry topics"`);
  const rows = rowsOf(plan);
  const addresses = plan.brokers.map(({ address }) => address);
  const claims = await previewRelease(cluster, addresses, [topic], { beforeMs: before });
  const results = yes ? await applyPurge(cluster, plan) : undefined;
  const messages = sumBy<{ messages: number }>(results ?? rows, (one) => one.messages);
  const delayed = sumBy(plan.brokers, (one) => one.delayed);
  const retries = sumBy(plan.brokers, (one) => one.retries);
  const retriesLeft = results && sumBy(results, (one) => one.retriesLeft);
  if (retriesLeft) {
    warn(`retries of purged messages that are due behind other retries, and will still be delivered: ${retriesLeft}`);
  }
  if (cluster.options.json) {
    return printJson({ topic, messages, delayed, retries, retriesLeft, queues: rows, claims, written: yes });
  }
  if (rows.length > 0) {
    print(
      table(rows, [
        { title: 'BROKER', text: (row) => row.brokerName },
        numberColumn('QUEUE', (row) => row.queueId),
        numberColumn('FIRST', (row) => row.from),
        numberColumn('FIRST AFTER', (row) => row.to),
        numberColumn('MESSAGES', (row) => row.messages),
        { title: 'NEWEST PURGED', text: (row) => timeText(row.lastMs) },
      ]),
    );
  }
  const waiting = `${countOf(delayed, 'delayed message')} and ${countOf(retries, 'waiting job')}`;
  const more = delayed + retries > 0 ? `, and up to ${waiting}` : '';
  print(safeText(`${yes ? 'Purged' : 'To purge:'} ${countOf(messages, 'message')} of ${topic}${more}.`));
  await printRelease(cluster, claims);
  if (!yes) print('Nothing was changed. Add --yes to do this. It cannot be undone.');
}

function rowsOf({ brokers }: PurgePlan) {
  return brokers.flatMap(({ brokerName, queues }) =>
    queues
      .filter(({ from, to }) => from < to)
      .map((queue) => ({ brokerName, ...queue, messages: queue.to - queue.from })),
  );
}
