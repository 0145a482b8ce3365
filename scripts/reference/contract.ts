// The page that says which consumer works with which order. It is made from the rows that the contract's suites run.

import { ACTION_CLAUSE, ACTION_DELAYS_MS } from '../../test/contract/actions.ts';
import { CLAUSES } from '../../test/contract/clauses.ts';
import { OUR_CONSUMERS, SIMPLE_CONSUMER, WORKER } from '../../test/contract/our-consumers.ts';
import {
  ACTION_FAULTS,
  FAULTS,
  GRPC_PUSH_ACTION_ORDERS,
  GRPC_SIMPLE_ROW,
  JAVA_ROWS,
  ROUTES,
  STOCK_ROWS,
} from '../../test/contract/rows.ts';
import { type ConsumerKind, ORDERS, type Order } from '../../test/contract/stage.ts';

function tableOf(rows: ReadonlyArray<Omit<ConsumerKind, 'start'>>, orders: readonly Order[]): string {
  const head = ['consumer', ...orders.map((order) => (order === 'none' ? 'no order' : `by ${order}`)), 'limits'];
  const lines = rows.map(({ commitsOffsets, hidesPopped, lacks, name, reported }) => {
    const limits = [
      lacks && `no ${lacks}`,
      commitsOffsets && 'lag includes what is finished behind an unfinished message',
      hidesPopped && 'without order, lag leaves out popped messages',
    ];
    return [
      name,
      ...orders.map((order) => (reported?.[order] ? `reported: \`${reported[order]}\`` : 'works')),
      limits.filter(Boolean).join('; '),
    ];
  });
  return [head, head.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

function actionRow(kind: Omit<ConsumerKind, 'start'>, orders: readonly Order[], faults: readonly string[]): string {
  return `| ${kind.name} | ${orders.join(', ')} | \`${kind.holdsFailures ? 'held' : 'waiting'}\` | ${faults.join('; ')} |`;
}

export function contractPage(): string {
  const parts = [
    '# What works with what',
    '<!-- scripts/reference/contract.ts writes this page: npm run conf -->',
    'The tables on this page say which kinds of consumers work with which kinds of order. Each combination is tested on two brokers, and "works" means that it keeps all of these rules:',
    Object.keys(CLAUSES)
      .map((clause) => `- ${clause}`)
      .join('\n'),
    '"Reported" means that the consumer cannot keep the order that its group asks for. The other rules still hold, and `doctor` reports the broken order with the finding that the table names.',
    `For a \`Worker\` that has no order or order by key, \`gantry lag\`, the test broker, the metrics and the dashboard all count the same lag. That is tested with retry delays from 100 ms to a week, and with each of these events while the retries wait: ${FAULTS.join('; ')}.`,
    '## Our client on Gantry',
    `The results in this table are the same for each way in which the client can reach the broker: ${ROUTES.join('; ')}.`,
    tableOf(OUR_CONSUMERS, ORDERS),
    '## Stock clients on Gantry',
    'Remoting clients connect directly, and the gRPC client through a separate proxy. Other clients have [their own tests](compatibility.md).',
    tableOf(Object.values(STOCK_ROWS), ORDERS),
    `## Our client on RocketMQ ${Object.keys(JAVA_ROWS).join(' and ')}`,
    "In these tests, Gantry's client connects directly to a Java broker. A Java broker has no order by key: a `Worker` that asks for it gets order by queue, and warns.",
    tableOf(JAVA_ROWS['5.5.0'], ['none', 'queue']),
    '## Actions on waiting jobs',
    `[\`gantry jobs\`](../develop/failed-jobs.md) is tested against these rules: ${ACTION_CLAUSE}`,
    `The tests run on one broker, with retry delays of ${Object.keys(ACTION_DELAYS_MS).join(' and ')}. The fault in the last column happens once before the actions, and once right after them.`,
    [
      '| consumer | orders | its failed jobs count as | fault |',
      '| --- | --- | --- | --- |',
      actionRow(WORKER, ORDERS, ACTION_FAULTS),
      actionRow(SIMPLE_CONSUMER, ORDERS, ACTION_FAULTS),
      actionRow(STOCK_ROWS.grpc, GRPC_PUSH_ACTION_ORDERS, ['a restart']),
      actionRow(GRPC_SIMPLE_ROW, ORDERS, ['a restart']),
    ].join('\n'),
    "A simple consumer can't report a failure, so an action changes its jobs only with `--with-held` or `withHeld`. In order by queue, a gRPC push consumer [retries inside the client](../develop/other-clients.md#retries-and-dead-letters), so these rules do not apply to it.",
  ];
  return `${parts.join('\n\n')}\n`;
}
