// Lists the options of the client, from the interfaces that declare them and the docstrings of their fields.

import { page, plain, read, sources, table } from './markdown.ts';

/** Each section has a title, an introduction, and the interface whose fields it lists. */
const SECTIONS: ReadonlyArray<readonly [title: string, text: string, name: string]> = [
  [
    'Every client',
    'Producers, consumers and `AdminClient` all take these. For `AdminClient`, `requestTimeoutMs` is 5000 by default.',
    'ClosableOptions',
  ],
  ['Producer', '', 'ProducerOptions'],
  ['TransactionProducer', 'It also takes the options of a `Producer`.', 'TransactionProducerOptions'],
  ['Worker', '', 'WorkerOptions'],
  [
    'PushConsumer',
    'It needs exactly one of `handler`, `orderlyHandler`, `listener` and `orderlyListener`.',
    'PushConsumerOptions',
  ],
  ['SimpleConsumer', '', 'SimpleConsumerOptions'],
  ['PullConsumer', '', 'PullConsumerOptions'],
  ['A message', 'It needs exactly one of `body`, `json` and `bodyBase64`.', 'OutgoingMessage'],
  [
    'A send',
    'These are the last argument of `send`, `sendBatch`, `request`, `transact` and the other sends.',
    'SendOptions',
  ],
  ['A handler', 'A handler or listener may set these in its context.', 'ConsumeContext'],
  ['An ordered handler', '', 'OrderlyContext'],
  ['receive', '', 'ReceiveOptions'],
  ['poll', '', 'PollOptions'],
  ['readiness', '', 'ReadinessOptions'],
  ['createTopic', '', 'TopicSettings'],
  ['queryMessage', '', 'QueryOptions'],
  ['setQuota', 'A limit that is left out stays, and `null` removes it. See [Quotas](quotas.md).', 'QuotaLimits'],
  [
    'replayDeadLetters',
    'It also takes the options of every client, apart from `client`, `signal` and `telemetry`.',
    'ReplayOptions',
  ],
];
/** The fields of these are listed once, and not again with each interface that extends them. */
const LISTED_ONCE = ['ClosableOptions', 'ClientOptions', 'ProducerOptions'];

interface Field {
  readonly type: string;
  readonly isRequired: boolean;
  readonly doc: string;
}

/** Returns the fields of an interface by name, its own first. @throws if one has no docstring */
function fieldsOf(code: string, name: string, skipped: readonly string[] = []): Map<string, Field> {
  const [, bases = '', body] =
    new RegExp(`^export interface ${name}\\b([^{]*)\\{(\\}|[\\s\\S]*?^\\})`, 'm').exec(code) ?? [];
  if (body === undefined) throw new Error(`the client has no interface ${name}`);
  const fields = new Map<string, Field>();
  for (const [, comment, field, mark, type] of body.matchAll(
    /(?:\/\*\*((?:[^*]|\*(?!\/))*)\*\/\n)?^ {2}(?:readonly )?(\w+)(\??): (.*);$/gm,
  )) {
    if (comment === undefined) throw new Error(`${name}.${field} has no docstring`);
    const doc = comment
      .replace(/\s*\n\s*\*?/g, ' ')
      .replace(/ +/g, ' ')
      .trim();
    const isRequired = mark === '' && !name.endsWith('Context');
    if (!doc.includes('@internal')) fields.set(field!, { type: type!.replace(/ \| undefined$/, ''), isRequired, doc });
  }
  for (const [base] of bases.replace(/'\w+'|\b(extends|Partial|Omit|Pick)\b/g, '').matchAll(/\w+/g)) {
    if (skipped.includes(base)) continue;
    for (const [field, value] of fieldsOf(code, base)) {
      const isRequired = value.isRequired && !bases.includes('Partial<');
      if (!fields.has(field)) fields.set(field, { ...value, isRequired });
    }
  }
  return fields;
}

export function clientOptionsPage(): string {
  const code = sources()
    .filter((path) => path.startsWith('src/client/') || path === 'src/protocol/quotas.ts')
    .map(read)
    .join('\n');
  const sections = SECTIONS.flatMap(([title, text, name]) => {
    const fields = fieldsOf(code, name, name === LISTED_ONCE[0] ? [] : LISTED_ONCE);
    const rows = Array.from(fields, ([field, { type, isRequired, doc }]) => [
      `\`${field}\`${isRequired ? ' (required)' : ''}`,
      `\`${type}\``,
      plain(doc),
    ]);
    return [`## ${title}`, text, table(['name', 'type', 'meaning and default'], rows)];
  });
  return page(
    'Client options',
    'These are all options of `gantry/client`. A misspelt one gets a warning. [Client behaviour](client.md) has the details.',
    ...sections,
  );
}
