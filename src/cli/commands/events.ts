import { type Command, InvalidArgumentError } from 'commander';
import { countOf, EVENT_KINDS, eventText, isLoss, type RecordedEvent, timeText } from '../../common/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';
import { CommandFailure, failureLine, paint, print, printJson, safeText, usage } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, changeEach, clusterCommand, loadOperations, onCluster, pointInTime } from './cluster-command.ts';
import { command, wholeNumber } from './frame.ts';

interface Choice {
  topic?: string;
  group?: string;
}

interface ListOptions extends Choice {
  since?: number;
  until?: number;
  kind?: string;
  unacknowledged?: boolean;
  count: number;
}

export function addEvents(program: Command): void {
  const events = command(program, 'events', 'Print what has happened: losses, findings, failovers and changes.');
  clusterCommand(events, 'list', 'List the events that the brokers remember, the oldest first.', {
    notes: `The kinds are ${EVENT_KINDS.join(', ')}.`,
    failsIf: 'a broker did not answer',
    examples: ['gantry events --since 12h', 'gantry events --group billing', 'gantry events --unacknowledged'],
  })
    .option('--since <time>', 'a time ago like 12h, or 2026-01-31T08:15:00Z', pointInTime)
    .option('--until <time>', 'leave out what began after this time', pointInTime)
    .option('--topic <topic>', 'only those of this topic')
    .option('--group <group>', 'only those of this group')
    .option('--kind <kinds>', 'only these kinds, separated by commas', knownKinds)
    .option('--unacknowledged', 'only the losses that nobody has acknowledged')
    .option('--count <n>', 'print only the newest so many', wholeNumber, 200)
    .action(onCluster(list));
  clusterCommand(events, 'ack [ids...]', 'Acknowledge losses, so that "gantry doctor" no longer reports them.', {
    failsIf: 'no such loss is waiting for an acknowledgement, or a broker did not answer',
    examples: ['gantry events ack mk3f9a2b-1x7c-4', 'gantry events ack --group billing', 'gantry events ack --all'],
  })
    .option('--topic <topic>', 'those of this topic')
    .option('--group <group>', 'those of this group')
    .option('--all', 'all of them')
    .action(onCluster(acknowledge));
}

export function addSilence(groups: Command): void {
  clusterCommand(groups, 'silence <group>', 'Stop reporting an abandoned group, until one of its consumers connects.', {
    notes: 'Its offsets stay. Its losses are acknowledged, and further ones are only counted in "gantry events".',
    examples: ['gantry groups silence billing', 'gantry groups silence billing --undo'],
  })
    .option('--undo', 'report it again')
    .action(
      onCluster(async (cluster, group: string, { undo }: { undo?: boolean }) => {
        const { silenceGroup } = await loadOperations();
        const unchanged = new Set<string>();
        const change = async (address: string): Promise<void> => {
          if (!(await silenceGroup(cluster, address, group, undo))) unchanged.add(address);
        };
        const done = (address: string): string =>
          `${group} ${unchanged.has(address) ? 'was not silenced' : undo ? 'is reported again' : 'is silenced'}`;
        await changeEach(cluster, await cluster.mastersOf(group), done, change);
      }),
    );
}

function knownKinds(text: string): string {
  const unknown = text.split(',').find((kind) => !EVENT_KINDS.some((known) => known === kind));
  if (unknown !== undefined) throw new InvalidArgumentError(`It must be among ${EVENT_KINDS.join(', ')}.`);
  return text;
}

/**
 * Asks masters and slaves, since a former master may have events that it could not hand on. The members of a broker
 * group stand in for each other, but nobody has the events of a group that is down as a whole.
 */
async function askAll(cluster: Cluster, ask: (address: string) => Promise<RemotingResponse>) {
  const { gatherEvents } = await import('../../monitoring/survey/index.ts');
  const gathered = await gatherEvents(await cluster.addresses('broker'), ask);
  const failures = gathered.failures.map(({ address, error }) => `${address}: ${failureLine(error)}`);
  const routes = cluster.onlyAddress === undefined ? await cluster.routes() : undefined;
  for (const { address, brokerName } of [...(routes?.lost ?? []), ...(routes?.stopped ?? [])]) {
    if (routes?.brokers.some((running) => running.brokerName === brokerName)) continue;
    failures.push(`${address}: ${brokerName} is not running, so its events are left out`);
  }
  const expectAll = (): void => {
    if (failures.length > 0) throw new CommandFailure(`not every broker has answered: ${failures.join('; ')}`);
  };
  return { ...gathered, expectAll };
}

async function list(cluster: Cluster, options: ListOptions): Promise<void> {
  const { count, group, kind: kinds, since: sinceMs, topic, unacknowledged: open, until: untilMs } = options;
  if (sinceMs !== undefined && untilMs !== undefined && sinceMs > untilMs) usage('--since is later than --until');
  const fields = { sinceMs, untilMs, topic, group, kinds, open };
  const { completeSinceMs, events, expectAll } = await askAll(cluster, (address) =>
    cluster.ask(address, 'GANTRY_GET_EVENTS', fields),
  );
  const shown = events.slice(-count);
  if (cluster.options.json) printJson(shown);
  else if (shown.length > 0) print(shown.map(eventLines).join('\n'));
  if (events.length > count) {
    warn(`these are the newest ${count} of ${events.length} events; --count shows more`);
  } else if (!open && completeSinceMs > (sinceMs ?? 0)) {
    warn(`the history is full, so events before ${timeText(completeSinceMs)} may be missing`);
  }
  expectAll();
  if (shown.length > 0) return;
  if (!cluster.options.json) print('No events.');
  // Events outlast their topic or group, so a name is looked up only to tell a misspelt one from a quiet one.
  const warnIfUnknown = (error: unknown): void => (error instanceof CommandFailure ? warn(error.message) : undefined);
  if (group !== undefined) await cluster.mastersOf(group).catch(warnIfUnknown);
  if (topic !== undefined) await cluster.queues(topic).catch(warnIfUnknown);
}

async function acknowledge(cluster: Cluster, ids: string[], options: Choice & { all?: boolean }): Promise<void> {
  const { all, group, topic } = options;
  if (ids.length === 0 && (all ?? group ?? topic) === undefined) usage('name ids, --group, --topic or --all');
  const fields = { ids: ids.length === 0 ? undefined : ids.join(','), group, topic };
  const { acknowledgeLosses } = await loadOperations();
  const { events, expectAll } = await askAll(cluster, (address) => acknowledgeLosses(cluster, address, fields));
  if (cluster.options.json) printJson(events);
  else print([...events.map(eventLines), `${countOf(events.length, 'event')} acknowledged.`].join('\n'));
  expectAll();
  const unknown = ids.filter((id) => !events.some((event) => event.id === id));
  if (unknown.length > 0) {
    throw new CommandFailure(`no such loss waits: ${unknown.join(', ')}; see "gantry events --unacknowledged"`);
  }
  if (events.length === 0 && (group ?? topic) !== undefined) {
    throw new CommandFailure('no such loss waits; see "gantry events --unacknowledged"');
  }
}

function eventLines(event: RecordedEvent): string {
  const { address, atMs, by, closed, finding, group, id, kind, lastMs } = event;
  const isWaiting = isLoss(event) && closed === undefined;
  const details = [
    finding ?? [],
    kind === 'silenced' || kind === 'subscribed' ? `group ${group}` : [],
    kind === 'subscribed' ? `topic ${event.topic}` : [],
    `on ${address}`,
    by === undefined ? [] : `by ${by}`,
    lastMs === undefined ? [] : `until ${timeText(lastMs)}`,
    closed === undefined
      ? []
      : `${isLoss(event) ? 'acknowledged' : 'ended'} at ${timeText(closed.atMs)} by ${closed.by}`,
    isWaiting ? `not acknowledged, id ${id}` : [],
  ];
  const head = `${timeText(atMs)}  ${paint(isWaiting ? 'red' : 'bold', safeText(kind))}`;
  return `${head}  ${paint('dim', safeText(details.flat().join(', ')))}\n  ${safeText(eventText(event))}`;
}
