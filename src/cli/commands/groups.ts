import { Argument, type Command, InvalidArgumentError } from 'commander';
import { countOf, durationText, listText, nearestName, shellWord } from '../../common/index.ts';
import { BUILT_IN_GROUP, isRetryTopic } from '../../protocol/index.ts';
import { CommandFailure, facts, isConfirmed, print, printJson, table } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import {
  applyPlan,
  type Cluster,
  changeEach,
  clusterCommand,
  grouped,
  loadOperations,
  numberColumn,
  onCluster,
  printRows,
  trueOrFalse,
  zeroOrMore,
} from './cluster-command.ts';
import { addSilence } from './events.ts';
import { command } from './frame.ts';
import { printRelease } from './release-preview.ts';

/** Maps the options of `set` to RocketMQ's fields. */
const FIELDS = {
  consume: 'consumeEnable',
  broadcast: 'consumeBroadcastEnable',
  retries: 'retryMaxTimes',
  retryQueues: 'retryQueueNums',
};

const RETRIES_SCOPE =
  "--retries holds for gRPC consumers, and for a Worker without a limit of its own. Push consumers of the remoting protocol, such as Java's DefaultMQPushConsumer, apply their own limit: set maxReconsumeTimes in them";

interface Member extends Record<'clientId' | 'clientAddr' | 'language', string> {
  /** Its own expressions by topic. Java brokers keep only those of the whole group. */
  gantrySubscriptions?: Record<string, string>;
}

interface Members {
  connectionSet: Member[];
  subscriptionTable: Record<string, { subString: string }>;
}

export function addGroups(program: Command): void {
  const groups = command(program, 'groups', 'List, create, change and delete consumer groups.');
  clusterCommand(groups, 'list', 'List consumer groups.', { examples: ['gantry groups'] })
    .option('--all', 'also those of the system')
    .action(onCluster(list));
  clusterCommand(groups, 'show <group>', 'Print the settings, subscriptions and clients of a group.', {
    examples: ['gantry groups show billing'],
  }).action(onCluster(show));
  clusterCommand(groups, 'set <group>', 'Create a group, or change the named settings of one.', {
    notes: `${RETRIES_SCOPE}.`,
    examples: ['gantry groups create billing --retries 3', 'gantry groups set billing --consume false'],
  })
    .alias('create')
    .option('--consume <boolean>', 'false suspends the group', trueOrFalse)
    .option('--broadcast <boolean>', 'whether its clients may broadcast', trueOrFalse)
    .option('--orderly <order>', 'the order for consumers that pop: key, queue (or true), or false', orderOf)
    .option('--retries <n>', 'retries before a message becomes a dead letter (a new group: 16)', zeroOrMore)
    .option('--retry-queues <n>', 'queues of its retry topic', zeroOrMore)
    .option(
      '--handler-minutes <n>',
      'how long a handler may take before it is reported; 0 leaves that to the clients',
      zeroOrMore,
    )
    .option('--attributes <changes>', 'as in +name=value,-name')
    .action(onCluster(set));
  clusterCommand(groups, 'mode <group> <topic>', 'Choose whether push consumers of a group pull or pop a topic.', {
    notes: 'It applies to clients that let the broker assign their queues (clientRebalance=false).',
    examples: ['gantry groups mode billing orders pop'],
  })
    .addArgument(new Argument('<mode>', 'how they read').choices(['pull', 'pop']))
    .option('--share <n>', 'a client also pops the queues of so many others; 0 means of all', zeroOrMore, 0)
    .action(onCluster(setMode));
  addSilence(groups);
  clusterCommand(
    groups,
    'unsubscribe <group> <topic>',
    'End the subscription of a group to a topic that it no longer reads.',
    {
      notes:
        'Its messages then count neither as lag nor as lost. The offsets stay, and the next read subscribes again.',
      failsIf: 'the group has no such subscription, or a connected consumer still subscribes to the topic',
      examples: ['gantry groups unsubscribe billing orders'],
    },
  ).action(onCluster(unsubscribe));
  clusterCommand(groups, 'delete <groups...>', 'Delete groups, with their retries. Their dead letters stay.', {
    notes: 'It first prints which messages the groups lose. If there may be any, it asks on a terminal.',
    failsIf: 'one of the groups does not exist; then none is deleted',
    examples: ['gantry groups delete billing', 'gantry groups delete test-1 test-2 --yes'],
  })
    .option('--offsets <boolean>', 'whether its offsets are deleted, too', trueOrFalse, true)
    .option('--yes', 'do not ask after the preview')
    .action(onCluster(remove));
}

function orderOf(text: string): 'key' | 'queue' | false {
  if (text === 'key' || text === 'queue') return text;
  try {
    return trueOrFalse(text) && 'queue';
  } catch {
    throw new InvalidArgumentError('It must be key, queue, true or false.');
  }
}

function membersAt(cluster: Cluster, address: string, consumerGroup: string): Promise<Members | undefined> {
  return cluster.json(address, 'GET_CONSUMER_CONNECTION_LIST', { consumerGroup, gantrySubscriptions: true });
}

async function list(cluster: Cluster, { all }: { all?: boolean }): Promise<void> {
  const found = await cluster.fromMasters(async (address) => {
    const rows = [];
    for (const [group, settings] of await cluster.groups(address)) {
      if (!all && BUILT_IN_GROUP.test(group)) continue;
      const clients = (await membersAt(cluster, address, group))?.connectionSet.length ?? 0;
      rows.push({
        group,
        clients,
        consumeEnable: settings[FIELDS.consume],
        retryMaxTimes: Number(settings[FIELDS.retries]),
      });
    }
    return rows;
  });
  const rows = grouped(
    found.sort((a, b) => b.clients - a.clients),
    ({ group }) => group,
  ).map(([first]) => first);
  printRows(cluster, rows, 'No groups yet.', [
    { title: 'GROUP', text: (row) => row.group },
    numberColumn('CLIENTS', (row) => row.clients),
    numberColumn('RETRIES', (row) => row.retryMaxTimes),
    { title: 'STATE', text: (row) => (row.consumeEnable ? 'enabled' : 'suspended') },
  ]);
}

async function show(cluster: Cluster, group: string): Promise<void> {
  const masters = await cluster.mastersOf(group);
  const settings = (await cluster.groups(masters[0]!)).get(group) ?? {};
  const lists = await Promise.all(masters.map((address) => membersAt(cluster, address, group)));
  // A client connects only to the brokers of its topics. Each broker may list one id twice, if two clients share it.
  const clients: Member[] = [];
  for (const members of lists) {
    const known = new Set(clients.map(({ clientId }) => clientId));
    clients.push(...(members?.connectionSet ?? []).filter(({ clientId }) => !known.has(clientId)));
  }
  const byTopic = new Map(lists.flatMap((members) => Object.entries(members?.subscriptionTable ?? {})));
  const subscriptions = Array.from(byTopic, ([topic, { subString }]) => ({ topic, expression: subString }));
  const handlerMs = await handlerMsAt(cluster, masters[0]!, group);
  if (cluster.options.json) return printJson({ settings, handlerMs, subscriptions, clients });
  print(
    facts([
      ...Object.entries(settings).map(([name, value]) => [name, JSON.stringify(value)] as const),
      ...(handlerMs === undefined ? [] : [['a handler may take', durationText(handlerMs)] as const]),
      ...subscriptions.map(({ topic, expression }) => ['subscribes to', `${topic}: ${expression}`] as const),
    ]),
  );
  print();
  if (clients.length === 0) return print('No client is connected.');
  print(
    table(clients, [
      { title: 'CLIENT', text: (row) => row.clientId },
      { title: 'ADDRESS', text: (row) => row.clientAddr },
      { title: 'LANGUAGE', text: (row) => row.language },
      { title: 'SUBSCRIBES TO', text: subscriptionsText },
    ]),
  );
}

/** A user may have the right to see a group, and not the broker's report. */
async function handlerMsAt(cluster: Cluster, address: string, group: string): Promise<number | undefined> {
  const { reportOf } = await import('../../monitoring/survey/index.ts');
  const answer = await reportOf(cluster, address, group).catch(() => undefined);
  return answer?.report?.groups[0]?.handlerMs;
}

function subscriptionsText({ gantrySubscriptions }: Member): string {
  if (gantrySubscriptions === undefined) return 'unknown';
  const own = Object.entries(gantrySubscriptions).filter(([topic]) => !isRetryTopic(topic));
  return own.map(([topic, expression]) => `${topic}: ${expression}`).join('; ') || 'nothing';
}

async function set(cluster: Cluster, group: string, options: Record<string, unknown>, called: Command): Promise<void> {
  const { applyGroup, planGroup } = await loadOperations();
  const named = Object.entries(FIELDS).filter(([option]) => option in options);
  const plan = await planGroup(await cluster.scope(), group, {
    fields: Object.fromEntries(named.map(([option, field]) => [field, options[option]])),
    order: options['orderly'] as ReturnType<typeof orderOf> | undefined,
    attributes: String(options['attributes'] ?? '')
      .split(',')
      .filter(Boolean),
    handlerMs: 'handlerMinutes' in options ? Number(options['handlerMinutes']) * 60_000 : undefined,
  });
  await applyPlan(cluster, `group ${group}`, plan, applyGroup);
  if ('retries' in options) warn(RETRIES_SCOPE);
  if (plan.changes.some(({ before }) => before) || called.parent?.args[0] === 'create') return;
  const names = await cluster.fromMasters(async (address) => [...(await cluster.groups(address)).keys()]);
  // Scripts create groups with `set`, so a name that may be misspelt can't be refused.
  const nearest = nearestName(
    group,
    names.filter((name) => name !== group),
  );
  const hint =
    nearest === undefined
      ? ''
      : `; did you mean ${nearest}? "gantry groups delete ${shellWord(group)}" removes the new one`;
  warn(`there was no group ${group}, so it is created${hint}`);
}

async function setMode(
  cluster: Cluster,
  consumerGroup: string,
  topic: string,
  mode: string,
  { share }: { share: number },
): Promise<void> {
  const addresses = [...new Set((await cluster.queues(topic)).map(({ address }) => address))];
  const { saveRequestMode } = await loadOperations();
  const wish = { topic, consumerGroup, mode: mode.toUpperCase(), popShareQueueNum: share };
  await changeEach(cluster, addresses, `group ${consumerGroup} will ${mode} ${topic}`, (address) =>
    saveRequestMode(cluster, address, wish),
  );
}

async function unsubscribe(cluster: Cluster, group: string, topic: string): Promise<void> {
  const { previewRelease, unsubscribeGroup } = await loadOperations();
  const masters = await cluster.mastersOf(group);
  const preview = await previewRelease(cluster, masters, [topic], { groups: [group] });
  const unread = new Map<string, number>();
  const done = (address: string): string =>
    unread.has(address)
      ? `group ${group} leaves ${countOf(unread.get(address)!, 'message')} unread, and is unsubscribed from ${topic}`
      : `group ${group} has not read ${topic}`;
  await changeEach(cluster, masters, done, async (address) => {
    const count = await unsubscribeGroup(cluster, address, group, topic);
    if (count !== undefined) unread.set(address, count);
  });
  if (unread.size === 0) {
    throw new CommandFailure(`group ${group} has no subscription to ${topic}; see "gantry lag ${shellWord(group)}"`);
  }
  await printRelease(cluster, preview);
}

interface RemoveOptions {
  offsets: boolean;
  yes?: boolean;
}

async function remove(cluster: Cluster, names: string[], { offsets, yes }: RemoveOptions): Promise<void> {
  const { deleteGroup, previewRelease, topicsOfGroup } = await loadOperations();
  const groups = [...new Set(names)];
  const places = new Map<string, string[]>();
  for (const group of groups) places.set(group, await cluster.findToRemove(() => cluster.mastersOf(group)));
  const topics = new Set<string>();
  const unlisted: string[] = [];
  for (const [group, masters] of places) {
    const found = await topicsOfGroup(cluster, masters, group);
    if (found === undefined) unlisted.push(group);
    for (const topic of found ?? []) topics.add(topic);
  }
  const masters = [...new Set([...places.values()].flat())];
  const preview = await previewRelease(cluster, masters, [...topics], { groups });
  if (unlisted.length > 0)
    warn(`which messages are lost with ${listText(unlisted)} is unknown; a preview needs Get on the group`);
  if (unlisted.length === 0 || preview.losses.length > 0) await printRelease(cluster, preview);
  const mayLose = unlisted.length + preview.losses.length + preview.unknown.length > 0;
  const asks = process.stdin.isTTY && process.stderr.isTTY && !yes && !cluster.options.json;
  if (asks && mayLose && !(await isConfirmed(`Delete ${listText(groups)}?`))) {
    throw new CommandFailure('nothing is changed');
  }
  const groupsAt = (address: string): string[] => groups.filter((group) => places.get(group)!.includes(address));
  const done = (address: string): string => {
    const here = groupsAt(address);
    return here.length === 1 ? `group ${here[0]} is deleted` : `the groups ${here.join(', ')} are deleted`;
  };
  await changeEach(cluster, masters, done, async (address) => {
    for (const group of groupsAt(address)) await deleteGroup(cluster, address, group, offsets);
  });
}
