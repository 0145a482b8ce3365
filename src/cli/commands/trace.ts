import type { Command } from 'commander';
import { namesDenial, timeText } from '../../common/index.ts';
import { type MessageFate, TRACE_TOPIC } from '../../protocol/index.ts';
import {
  type Column,
  CommandFailure,
  facts,
  failureLine,
  print,
  printJson,
  table,
} from '../../server/terminal/index.ts';
import { quietLogger, refusalWithHint, warn } from '../client-side.ts';
import { fateFacts } from '../messages.ts';
import { type Cluster, numberColumn, onCluster } from './cluster-command.ts';
import { clientCommand, helpText } from './frame.ts';

/** Says at which position a kind of trace record has each of the fields that are printed. */
interface Layout {
  readonly event: string;
  readonly time: number;
  readonly group: number;
  readonly msgId: number;
  readonly costMs?: number;
  readonly result?: number;
}

type ClientEvent = { event: string } & Record<'atMs' | 'costMs', number | undefined> &
  Record<'group' | 'result', string | undefined>;

/** RocketMQ's TraceDataEncoder ends each field with the byte 1, and each record with the byte 2. */
const FIELD_END = '\u0001';
const RECORD_END = '\u0002';
const LAYOUTS = new Map<string, Layout>([
  ['Pub', { event: 'sent', time: 1, group: 3, msgId: 5, costMs: 10, result: 13 }],
  ['SubBefore', { event: 'delivered', time: 1, group: 3, msgId: 5 }],
  ['SubAfter', { event: 'consumed', time: 7, group: 8, msgId: 2, costMs: 3, result: 4 }],
  ['EndTransaction', { event: 'transaction ended', time: 1, group: 3, msgId: 5, result: 11 }],
  ['Recall', { event: 'recalled', time: 1, group: 3, msgId: 5, result: 6 }],
]);
const RESULTS = new Map([
  ['true', 'ok'],
  ['false', 'failed'],
]);

const COLUMNS: ReadonlyArray<Column<ClientEvent>> = [
  { title: 'TIME', text: (row) => timeText(row.atMs) },
  { title: 'EVENT', text: (row) => row.event },
  { title: 'GROUP', text: (row) => row.group ?? '-' },
  { title: 'RESULT', text: (row) => row.result ?? '-' },
  numberColumn('MS', (row) => row.costMs),
];

export function addTrace(program: Command): void {
  clientCommand(program, 'trace <msgId>', 'Print what has happened to a message, and what each group did with it.')
    .option('--topic <topic>', 'search only this topic (default: all); required for a Java broker')
    .option(
      '--trace-topic <topic>',
      'the topic to which clients write their traces (customizedTraceTopic)',
      TRACE_TOPIC,
    )
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      helpText({
        notes:
          'You can give a message key instead of the id. Tracing need not be enabled in the clients.\n' +
          'If clients have enableMsgTrace set, the events that they recorded are printed as well.\n' +
          'Notes on standard error say what a broker could not find out. ' +
          'Finding no message is no failure.',
        failsIf: 'no name server answers, or a broker was not searched',
        examples: ['gantry trace 7F00000100002A9F0000000000000000', 'gantry trace order-1017 --topic orders'],
      }),
    )
    .action(onCluster(trace));
}

async function trace(cluster: Cluster, key: string, options: { topic?: string; traceTopic: string }): Promise<void> {
  const { messages, notes } = await cluster.admin.traceMessage(key, options.topic);
  const rows = await clientEvents(cluster, messages.length === 1 ? messages[0]!.msgId : key, options.traceTopic);
  for (const { brokerName, text } of notes) warn(`${brokerName}: ${text}`);
  if (messages.length === 0) await warnOfMistakes(cluster, key, options.topic);
  const left = notes.filter(({ isUnsearched }) => isUnsearched).map(({ brokerName }) => brokerName);
  if (cluster.options.json) {
    const fates = messages.map((one) => ({ event: 'fate', ...one }));
    printJson([...rows, ...fates, ...notes.map((note) => ({ event: 'note', ...note }))]);
  } else if (messages.length > 0 || rows.length > 0) {
    print(traceText(messages, rows));
  } else if (left.length === 0) {
    print(`No trace of this message.${notes.length > 0 ? ' The search may be incomplete: see the notes above.' : ''}`);
  }
  const denial = notes.find(({ text }) => namesDenial(text));
  if (denial !== undefined) throw refusalWithHint(denial.text);
  if (left.length > 0) {
    const verb = left.length === 1 ? 'was' : 'were';
    throw new CommandFailure(`the trace is incomplete, because ${left.join(', ')} ${verb} not searched`);
  }
}

function traceText(messages: readonly MessageFate[], rows: readonly ClientEvent[]): string {
  const blocks = messages.map((fate) =>
    facts([
      ['message', `${fate.msgId} of topic ${fate.topic}`],
      ...fate.events.map(
        ({ atMs, brokerName, group, kind }) =>
          ['stored', `${timeText(atMs)} on ${brokerName}: ${kind}${group ? ` (${group})` : ''}`] as const,
      ),
      ...fateFacts(fate),
    ]),
  );
  if (rows.length > 0) blocks.push(table(rows, COLUMNS));
  return blocks.join('\n\n');
}

/** Names what may be wrong with a question that has found nothing. */
async function warnOfMistakes(cluster: Cluster, key: string, topic: string | undefined): Promise<void> {
  if (key.includes(' ')) quietLogger.warn('spaces separate the keys of a message, so search for one key at a time');
  if (/^(?=.*[a-f])[\da-f]{32,}$/.test(key)) quietLogger.warn('if this is a message id, write it in upper case');
  if (topic !== undefined) await cluster.queues(topic).catch((error) => warn(failureLine(error)));
}

/** Returns what clients with enableMsgTrace have noted. */
async function clientEvents(cluster: Cluster, msgId: string, traceTopic: string): Promise<ClientEvent[]> {
  const messages = await cluster.admin.queryMessage(traceTopic, msgId).catch((error) => {
    // The default topic exists only with traceTopicEnable.
    if (error.code !== 'NO_ROUTE' || traceTopic !== TRACE_TOPIC) {
      quietLogger.warn(`the trace topic ${traceTopic} could not be read: ${failureLine(error)}`);
    }
    return [];
  });
  const rows = messages.flatMap(({ body }) =>
    Buffer.from(body)
      .toString()
      .split(RECORD_END)
      .flatMap((record) => {
        const fields = record.split(FIELD_END);
        const layout = LAYOUTS.get(fields[0]!);
        if (layout === undefined || fields[layout.msgId] !== msgId) return [];
        const at = (position: number | undefined) => (position === undefined ? undefined : fields[position]);
        const result = at(layout.result);
        return {
          // Old clients note no time for the end of a delivery.
          atMs: Number(at(layout.time)) || undefined,
          event: layout.event,
          group: at(layout.group),
          result: RESULTS.get(result ?? '') ?? result,
          costMs: layout.costMs === undefined ? undefined : Number(at(layout.costMs)),
        };
      }),
  );
  return rows.sort((a, b) => (a.atMs ?? Number.MAX_VALUE) - (b.atMs ?? Number.MAX_VALUE));
}
