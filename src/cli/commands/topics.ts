import { type Command, InvalidArgumentError, Option } from 'commander';
import type { QueueRange, TopicShape } from '../../client/index.ts';
import { bytesText, sumBy, timeText } from '../../common/index.ts';
import {
  DEDUPLICATION_ATTRIBUTE,
  isRetryOrDeadLetterTopic,
  KEEP_ATTRIBUTE,
  KEEP_FORMS,
  parseIdBrokers,
  parseKeep,
  SYSTEM_TOPIC_PREFIX,
} from '../../protocol/index.ts';
import { TOPIC_PAGES } from '../../remoting/index.ts';
import { CommandFailure, facts, Progress, print } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import type { PurgeOptions } from '../purge.ts';
import type { StaticTopicSpec } from '../static-topic.ts';
import type { CatOptions } from '../topic-cat.ts';
import {
  applyPlan,
  type Cluster,
  clusterCommand,
  grouped,
  loadOperations,
  numberColumn,
  onCluster,
  printChanges,
  printRows,
  trueOrFalse,
} from './cluster-command.ts';
import { command, wholeNumber, yesOption } from './frame.ts';
import { printRelease } from './release-preview.ts';
import { countOption, pointInTime, withSelectionInTopic } from './store/options.ts';
import { addMove } from './topics-move.ts';

interface SetOptions {
  queues?: number;
  readQueues?: number;
  writeQueues?: number;
  perm?: string;
  order?: boolean;
  attributes?: string;
  keep?: string;
  deduplication?: boolean;
  discard?: boolean;
}

interface TopicSize {
  topic: string;
  queues: number;
  messages: number;
  /** It is undefined if it was not asked for, or a broker does not tell it. */
  bytes: number | undefined;
  lastMs: number | undefined;
}

type TopicAnswer = TopicShape & { attributes?: Record<string, string> };

const REQUESTS_AT_ONCE = 64;

export function addTopics(program: Command): void {
  const topics = command(program, 'topics', 'List, read, create, change, purge and delete topics.');
  clusterCommand(topics, 'list', 'List topics, the fullest first.', {
    notes: 'SIZE is what the messages take in the log of one replica. It is unknown on RocketMQ.',
    examples: ['gantry topics'],
  })
    .option('--all', 'also system, retry and dead-letter topics')
    .action(onCluster(list));
  clusterCommand(topics, 'show <topic>', 'Print the size and the queues of a topic.', {
    notes: 'The column KEEP appears if "gantry topics set --keep" has given the topic a retention of its own.',
    examples: ['gantry topics show orders'],
  }).action(onCluster(show));
  const cat = clusterCommand(topics, 'cat <topic>', 'Print the messages of a topic, from all brokers.', {
    notes: `It reads by store time up to the topic's present end, needs no group, and changes no offset.
Bodies are decompressed. Finding nothing is no failure. "gantry produce --messages" sends the lines of --json again.`,
    examples: [
      'gantry topics cat orders --since 1h --contains "customer 4711"',
      'gantry topics cat orders --since 2027-01-04 --until 2027-01-05 --json > day.jsonl',
    ],
    json: 'print each message as a line of JSON',
  });
  withSelectionInTopic(cat)
    .option('--contains <text>', 'with this text in the body')
    .option('-i, --ignore-case', 'upper and lower case are the same in that text')
    .addOption(countOption('stop after so many messages').argParser(wholeNumber))
    .addOption(new Option('--raw', 'print only the bodies, each followed by a line break').conflicts('json'))
    .action(
      onCluster(async (cluster, topic: string, options: CatOptions) =>
        (await import('../topic-cat.ts')).catTopic(cluster, topic, options),
      ),
    );
  clusterCommand(topics, 'route <topic>', 'Print where the name server sends clients.', {
    examples: ['gantry topics route orders'],
  }).action(onCluster(route));
  clusterCommand(topics, 'set <topic>', 'Create a topic, or change the named settings of one.', {
    notes:
      'Read queues cannot be removed while messages wait in them. Lower --write-queues first, and --queues when the lag is 0.',
    examples: ['gantry topics create orders --queues 4', 'gantry topics set jobs --attributes +message.type=FIFO'],
  })
    .alias('create')
    .option('--queues <n>', 'queues on each broker (a new topic: 8)', wholeNumber)
    .option('--read-queues <n>', 'queues that consumers read', wholeNumber)
    .option('--write-queues <n>', 'queues that producers write', wholeNumber)
    .addOption(new Option('--perm <bits>', '2 write, 4 read, 6 both').choices(['0', '2', '4', '6']))
    .option('--order <boolean>', 'mark it as ordered', trueOrFalse)
    .option(
      '--keep <duration>',
      'how long its messages are kept, consumed or not, as in 12h or 30d; or default',
      keepTime,
    )
    .option('--deduplication <boolean>', 'accept deduplication ids, which its present brokers then share', trueOrFalse)
    .option('--attributes <changes>', 'as in +name=value,-name')
    .option('--discard', 'give up the messages that wait in the removed queues')
    .action(onCluster(set));
  addMove(topics);
  clusterCommand(topics, 'static <topic>', 'Create a static topic, add queues to it, or move its queues.', {
    notes: `The queues are spread evenly, with the fewest moves. A queue refuses sends for the moment in which it moves.
A queue does not move while delayed messages or open transactions wait for it.
If the command is interrupted, run it again. Do not run two of them for one topic at once.`,
    examples: [
      'gantry topics static ledger --queues 4 --on broker-a',
      'gantry topics static ledger --on broker-a,broker-b',
    ],
  })
    .option('--queues <n>', 'queues on all brokers together', wholeNumber)
    .option('--on <brokers>', 'their names, with commas (default: the present ones, or all)', (text) => text.split(','))
    .option('--force', 'create again the queues that no running broker has')
    .option('--discard', 'move the queues anyway, and give up their delayed messages and open transactions')
    .action(onCluster(setStatic));
  clusterCommand(topics, 'purge <topic>', 'Remove the messages of a topic, and keep its settings and groups.', {
    notes: `Their waiting retries and the topic's delayed messages are dropped too. Dead letters and open transactions stay.
The disk is freed when retention deletes the files of the log that nothing else holds.`,
    examples: ['gantry topics purge orders', 'gantry topics purge orders --before 2027-01-01 --yes'],
  })
    .option(
      '--before <time>',
      'only those stored before then: 2026-01-31T08:15Z, 3d (ago), or milliseconds',
      pointInTime,
    )
    .addOption(yesOption())
    .action(
      onCluster(async (cluster, topic: string, options: PurgeOptions) =>
        (await import('../purge.ts')).purge(cluster, topic, options),
      ),
    );
  clusterCommand(topics, 'delete <topic>', 'Delete a topic with its messages.', {
    notes:
      'Its delayed messages and open transactions are deleted too. On a Java broker they outlast it, and reach a new topic of the same name.',
    examples: ['gantry topics delete orders'],
  })
    .option('--yes', 'changes nothing: this command has no preview, and deletes at once')
    .action(onCluster(remove));
}

export async function topicsAt(cluster: Cluster, address: string): Promise<string[]> {
  return Object.keys((await cluster.table(address, TOPIC_PAGES))['topicConfigTable'] ?? {});
}

/** Returns the size of each topic that `namesAt` gives for a master. The fullest comes first. */
export async function topicSizes(
  cluster: Cluster,
  namesAt: (address: string) => Promise<string[]>,
  withBytes = false,
): Promise<TopicSize[]> {
  const places = await cluster.fromMasters(async (address) =>
    (await namesAt(address)).map((topic) => ({ address, topic })),
  );
  const progress = new Progress('topics');
  const queues = [];
  for (let at = 0; at < places.length; at += REQUESTS_AT_ONCE) {
    progress.update(at, places.length);
    const some = places.slice(at, at + REQUESTS_AT_ONCE);
    queues.push(...(await Promise.all(some.map(({ address, topic }) => cluster.queuesAt(address, topic, withBytes)))));
  }
  progress.end();
  return grouped(queues.flat(), ({ topic }) => topic)
    .map((rows) => ({
      topic: rows[0].topic,
      queues: rows.length,
      messages: sumBy(rows, (row) => row.maxOffset - row.minOffset),
      bytes: totalBytes(rows),
      lastMs: rows.reduce((last, row) => Math.max(last, row.lastMs ?? 0), 0) || undefined,
    }))
    .sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0) || b.messages - a.messages);
}

async function list(cluster: Cluster, { all }: { all?: boolean }): Promise<void> {
  const namesAt = async (address: string): Promise<string[]> => {
    const system = await cluster.json<{ topicList: string[] }>(address, 'GET_SYSTEM_TOPIC_LIST_FROM_BROKER');
    return (await topicsAt(cluster, address)).filter(
      (name) =>
        all ||
        !(isRetryOrDeadLetterTopic(name) || name.startsWith(SYSTEM_TOPIC_PREFIX) || system?.topicList.includes(name)),
    );
  };
  const rows = await topicSizes(cluster, namesAt, true);
  printRows(cluster, rows, 'No topics yet. "gantry topics create NAME" makes one.', [
    { title: 'TOPIC', text: (row) => row.topic },
    numberColumn('QUEUES', (row) => row.queues),
    numberColumn('MESSAGES', (row) => row.messages),
    numberColumn('SIZE', (row) => row.bytes, bytesText),
    { title: 'LAST MESSAGE', text: (row) => timeText(row.lastMs) },
  ]);
}

async function show(cluster: Cluster, topic: string): Promise<void> {
  const queues = await cluster.queues(topic, true);
  const settings = new Map<string, { keep: string | undefined; deduplication: boolean }>();
  for (const address of new Set(queues.map((queue) => queue.address))) {
    const attributes = (await cluster.topicConfig<TopicAnswer>(address, topic))?.attributes ?? {};
    const deduplication = parseIdBrokers(attributes[DEDUPLICATION_ATTRIBUTE]) !== undefined;
    settings.set(address, { keep: attributes[KEEP_ATTRIBUTE], deduplication });
  }
  const rows = queues.map((queue) => ({ ...queue, ...settings.get(queue.address)! }));
  if (!cluster.options.json) {
    const bytes = totalBytes(rows);
    const size = bytes === undefined ? 'unknown' : bytesText(bytes);
    const summary = facts([
      ['size', size],
      ['de-duplication', deduplicationText(rows)],
    ]);
    print(`${summary}\n`);
  }
  const keepColumn = { title: 'KEEP', text: (row: { keep: string | undefined }) => row.keep ?? 'default' };
  printRows(cluster, rows, '', [
    { title: 'BROKER', text: (row) => row.brokerName },
    numberColumn('QUEUE', (row) => row.queueId),
    numberColumn('FIRST', (row) => row.minOffset),
    numberColumn('END', (row) => row.maxOffset),
    numberColumn('SIZE', (row) => row.bytes, bytesText),
    { title: 'LAST MESSAGE', text: (row) => timeText(row.lastMs) },
    ...(rows.some(({ keep }) => keep !== undefined) ? [keepColumn] : []),
  ]);
}

function totalBytes(queues: readonly QueueRange[]): number | undefined {
  return queues.every(({ bytes }) => bytes !== undefined) ? sumBy(queues, ({ bytes }) => bytes!) : undefined;
}

function deduplicationText(rows: ReadonlyArray<{ brokerName: string; deduplication: boolean }>): string {
  const accepting = rows.filter(({ deduplication }) => deduplication).map(({ brokerName }) => brokerName);
  if (accepting.length === 0) return 'off';
  return accepting.length === rows.length ? 'on' : `on only for ${[...new Set(accepting)].join(', ')}`;
}

async function route(cluster: Cluster, topic: string): Promise<void> {
  const found = await cluster.view.topicRoute(topic);
  if (found === undefined) throw new CommandFailure(`the name server knows no topic ${topic}`);
  const rows = found.queueDatas.map((queues) => ({
    ...queues,
    ...found.brokerDatas.find(({ brokerName }) => brokerName === queues.brokerName),
  }));
  printRows(cluster, rows, 'No queues.', [
    { title: 'BROKER', text: (row) => row.brokerName },
    numberColumn('READ QUEUES', (row) => row.readQueueNums),
    numberColumn('WRITE QUEUES', (row) => row.writeQueueNums),
    numberColumn('PERM', (row) => row.perm),
    { title: 'ADDRESSES', text: (row) => Object.values(row.brokerAddrs ?? {}).join(' ') },
  ]);
}

async function set(cluster: Cluster, topic: string, options: SetOptions): Promise<void> {
  const { applyTopic, planTopic, previewRelease } = await loadOperations();
  const {
    deduplication,
    discard,
    keep,
    order,
    perm,
    queues,
    readQueues: readQueueNums = queues,
    writeQueues: writeQueueNums = queues,
  } = options;
  const fields = { readQueueNums, writeQueueNums, order, perm: perm === undefined ? undefined : Number(perm) };
  const attributes = (options.attributes ?? '').split(',').filter(Boolean);
  if (deduplication !== undefined) attributes.push(`+${DEDUPLICATION_ATTRIBUTE}=${deduplication}`);
  const wish = { discard, fields, keep, attributes };
  const plan = await planTopic(await cluster.scope(), topic, wish, Date.now());
  const keepMs = parseKeep(keep);
  const addresses = plan.changes.filter(({ before }) => before).map(({ address }) => address);
  if (keepMs !== undefined && addresses.length > 0) {
    await printRelease(cluster, await previewRelease(cluster, addresses, [topic], { beforeMs: Date.now() - keepMs }));
  }
  await applyPlan(cluster, `topic ${topic}`, plan, applyTopic);
}

function keepTime(text: string): string {
  if (text === 'default' || parseKeep(text) !== undefined) return text;
  throw new InvalidArgumentError(`It must be "default", or ${KEEP_FORMS}.`);
}

async function setStatic(cluster: Cluster, topic: string, spec: StaticTopicSpec): Promise<void> {
  const { setStaticTopic } = await import('../static-topic.ts');
  printRows(cluster, await setStaticTopic(cluster, topic, spec), '', [
    numberColumn('QUEUE', (row) => row.queueId),
    { title: 'BROKER', text: (row) => row.brokerName },
    numberColumn('FROM OFFSET', (row) => row.firstOffset),
  ]);
}

async function remove(cluster: Cluster, topic: string): Promise<void> {
  // A deletion that was interrupted has left the topic on the name servers, although no broker may have it.
  const isRouted = async (): Promise<boolean> => (await cluster.view.topics()).includes(topic);
  const addresses = await cluster
    .findToRemove(() => cluster.queues(topic))
    .then(
      (queues) => [...new Set(queues.map(({ address }) => address))],
      async (error: unknown) => ((await isRouted()) ? cluster.addresses() : Promise.reject(error)),
    );
  const { broker, cluster: name } = cluster.options;
  if (broker !== undefined) {
    throw new CommandFailure('name servers delete a topic for a whole cluster: use --cluster in place of --broker');
  }
  const { applyTopicDeletion, planTopicDeletion } = await loadOperations();
  const scope = await cluster.scope();
  const masters = scope.masters.filter(({ address }) => addresses.includes(address));
  if (masters.length < addresses.length) throw new CommandFailure('a master has just changed; run this command again');
  const plan = await planTopicDeletion({ ...scope, masters }, cluster.view, topic, name);
  await printChanges(cluster, `topic ${topic} is deleted`, (deleted) =>
    applyTopicDeletion(cluster, plan, { deleted, warn }),
  );
}
