import { type Command, Option } from 'commander';
import type { ReceivedMessage } from '../../client/index.ts';
import { countOf } from '../../common/index.ts';
import type { MessageTrace } from '../../protocol/index.ts';
import { CommandFailure, usage } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import type { QueueRange } from '../cluster.ts';
import { printMessages } from '../messages.ts';
import {
  type Cluster,
  clusterCommand,
  grouped,
  loadOperations,
  onCluster,
  pointInTime,
  zeroOrMore,
} from './cluster-command.ts';
import { wholeNumber } from './frame.ts';

interface FindOptions {
  queue?: number;
  offset?: number;
  since?: number;
  until?: number;
  count: number;
  all?: boolean;
  /** mqadmin's names for this command set it, since scripts read their output. */
  published?: boolean;
}

const OFFSET_ID = /^([\dA-F]{16}|[\dA-F]{40})000[\dA-F]{13}$/i;

export function addFind(program: Command): void {
  clusterCommand(program, 'find', 'Print the messages that have a key, an id or an offset, and their state.', {
    notes:
      'Messages that are still timed or delayed are found too. Those that were not published, such as rolled-back\nand recalled ones or those of an open transaction, are in the table, but in JSON only with --all.\nTo find nothing is no failure. A line on standard error says if there are more than are printed.',
    examples: ['gantry find orders order-1017', 'gantry find orders --queue 3 --offset 1200'],
  })
    .argument('<topic>', 'topic to search')
    .argument('[key]', "a key, the producer's message id, or the broker's offset id")
    .option('--queue <id>', 'the queue of --offset (default: all)', zeroOrMore)
    .option('--offset <offset>', 'the message at this offset, in place of a key', zeroOrMore)
    .option('--since <time>', 'only keys stored since then: 30m, or 2026-01-31T08:15:00Z', pointInTime)
    .option('--until <time>', 'only keys stored by then', pointInTime)
    .option('--count <n>', 'at most so many from each broker', wholeNumber, 64)
    .option('--all', 'with --json, also print messages that were not published')
    .addOption(new Option('--published').hideHelp())
    .action(onCluster(find));
}

async function find(cluster: Cluster, topic: string, key: string | undefined, options: FindOptions): Promise<void> {
  const { offset, queue } = options;
  if ((key === undefined) === (offset === undefined)) usage('give either a key or --offset; see --help');
  // A broker that fails does not hide what the others have. The command fails after it has printed that.
  const failures: unknown[] = [];
  const queues = await cluster.fromMasters((address) =>
    cluster.queuesAt(address, topic).catch((error) => {
      failures.push(error);
      return [];
    }),
  );
  if (queues.length === 0) throw failures[0] ?? new CommandFailure(`there is no topic ${topic}; see "gantry topics"`);
  const searches =
    offset === undefined
      ? grouped(queues, ({ address }) => address).map(([first]) => search(cluster, first, key!, options))
      : queues
          .filter(({ queueId }) => queueId === (queue ?? queueId))
          .map((one) => cluster.read(one, offset, offset + 1));
  const messages = (await Promise.all(searches)).flat();
  const traces: MessageTrace[] = [];
  for (const wanted of key === undefined ? messages.map(({ msgId }) => msgId) : [key]) {
    traces.push(await traceOf(cluster, queues[0]!, wanted));
  }
  const fates = traces.flatMap((trace) => trace.messages);
  const notes = new Set(traces.flatMap((trace) => trace.notes.map(({ brokerName, text }) => `${brokerName}: ${text}`)));
  for (const note of notes) warn(note);
  // A message that is not in its topic is printed as it lies in the topic in which it waits, or has waited.
  const { count, since = 0, until = Number.MAX_SAFE_INTEGER } = options;
  // A script takes any row for a yes to "was it published?".
  const showsAll = options.all === true || !(cluster.options.json || options.published);
  const outside = fates.filter(({ state }) => state !== 'visible');
  const shown = outside.filter(({ state }) => showsAll || state === 'scheduled');
  if (shown.length < outside.length) {
    warn(
      `left out as not published: ${countOf(outside.length - shown.length, 'message')}; "gantry find --all" prints such ones`,
    );
  }
  for (const { brokerName, offsetMsgId } of shown.slice(-count)) {
    const queue = queues.find((one) => one.brokerName === brokerName);
    const found =
      queue === undefined ? [] : cluster.messagesIn(await recordAt(cluster, queue, offsetMsgId), brokerName);
    messages.push(...found.filter(({ storeTimestamp }) => storeTimestamp >= since && storeTimestamp <= until));
  }
  printMessages(
    messages.sort((a, b) => a.storeTimestamp - b.storeTimestamp),
    cluster.options.json,
    fates,
  );
  if (failures.length > 0) throw failures[0];
}

async function search(
  cluster: Cluster,
  { address, brokerName, topic }: QueueRange,
  key: string,
  { count, since: begin, until: end }: FindOptions,
): Promise<ReceivedMessage[]> {
  const { messagesWithKey } = await loadOperations();
  // One message more than is wanted shows whether there are more.
  const found = await messagesWithKey(cluster, address, { topic, key, begin, end, maxNum: count + 1 });
  if (found.length > count)
    warn(`${brokerName} has more messages with this key than the ${count} shown; raise --count`);
  if (found.length > 0 || !OFFSET_ID.test(key))
    return found.slice(-count).map((one) => cluster.received(one, brokerName));
  return cluster
    .messagesIn(await recordAt(cluster, { address, topic }, key), brokerName)
    .filter((one) => one.topic === topic && one.offsetMsgId === key.toUpperCase());
}

/** The address in the id is not used: the broker may have moved, or the text may only look like an id. */
async function recordAt(
  cluster: Cluster,
  { address, topic }: Pick<QueueRange, 'address' | 'topic'>,
  id: string,
): Promise<Uint8Array> {
  const { ResponseCode } = await import('../../remoting/index.ts');
  const fields = { topic, offset: Number.parseInt(id.slice(-16), 16) };
  return (await cluster.ask(address, 'VIEW_MESSAGE_BY_ID', fields, { allowed: [ResponseCode.SYSTEM_ERROR] })).body;
}

async function traceOf(
  cluster: Cluster,
  { address, brokerName, topic }: QueueRange,
  key: string,
): Promise<MessageTrace> {
  if (cluster.onlyAddress === undefined) return cluster.admin.traceMessage(key, topic);
  const { askForTrace, traceWith } = await loadOperations();
  return traceWith(key, async (wanted) => [
    await askForTrace({ requests: cluster, name: brokerName, address }, wanted, topic),
  ]);
}
