// The page that says which consumer works with which order. It is made from the rows that the contract's suites run.

import { CLAUSES } from '../../test/contract/clauses.ts';
import { OUR_CONSUMERS } from '../../test/contract/our-consumers.ts';
import { FAULTS, JAVA_ROWS, ROUTES, STOCK_ROWS } from '../../test/contract/rows.ts';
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

export function contractPage(): string {
  const parts = [
    '# What works with what',
    '<!-- scripts/reference/contract.ts writes this page: npm run conf -->',
    'Each cell is tested on two brokers, against these clauses:',
    Object.keys(CLAUSES)
      .map((clause) => `- ${clause}`)
      .join('\n'),
    'Where a consumer does not keep the order of its group, the other clauses hold, and `doctor` reports it.',
    `For a \`Worker\` without order and by key, the command, the test broker, the metrics and the dashboard count the same lag. That is tested with retry delays from 100 ms to a week, and each of these in the middle: ${FAULTS.join('; ')}.`,
    '## Our client on Gantry',
    `These hold on each route: ${ROUTES.join('; ')}.`,
    tableOf(OUR_CONSUMERS, ORDERS),
    '## Stock clients on Gantry',
    'Remoting clients connect directly, and the gRPC client through a separate proxy. Other clients have [their own tests](compatibility.md).',
    tableOf(Object.values(STOCK_ROWS), ORDERS),
    `## Our client on RocketMQ ${Object.keys(JAVA_ROWS).join(' and ')}`,
    'It connects directly. A Java broker has no order by key: a `Worker` that asks for it gets order by queue, and warns.',
    tableOf(JAVA_ROWS['5.5.0'], ['none', 'queue']),
  ];
  return `${parts.join('\n\n')}\n`;
}
