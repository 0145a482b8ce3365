import type { Command } from 'commander';
import { countOf, countText, timeText } from '../../common/index.ts';
import type { QueueProgress, QueueRange } from '../../survey/index.ts';
import { quietLogger } from '../client-side.ts';
import { CommandFailure, ExitCode } from '../exit.ts';
import { print, printJson, safeText, table } from '../output/index.ts';
import { type Cluster, clusterCommand, figure, onCluster, pointInTime, sumOf, zeroOrMore } from './cluster-command.ts';

interface ResetOptions {
  to?: number;
  queue?: number;
  offset?: number;
  write?: boolean;
}

interface Move extends QueueRange {
  readonly from: number;
  to: number;
}

/** RocketMQ's time for the end of a queue. */
const END = -1;
const PLACES = new Map([
  ['start', 0],
  ['end', END],
  ['now', END],
  ['-1', END],
]);

export function addReset(program: Command): void {
  clusterCommand(program, 'reset <group> <topic>', 'Move a group to another time. Without --write it is a preview.', {
    examples: [
      'gantry reset billing orders --to 2h',
      'gantry reset billing orders --to end --write',
      'gantry reset billing orders -b broker-a --queue 3 --offset 1200 --write',
    ],
  })
    .option(
      '--to <time>',
      'start, end, a time ago like 30m, or 2026-01-31T08:15:00Z',
      (text) => PLACES.get(text) ?? pointInTime(text),
    )
    .option('--queue <id>', 'only this queue', zeroOrMore)
    .option('--offset <offset>', 'move one queue to this offset, in place of a time', zeroOrMore)
    .option('--write', 'make the change')
    .action(onCluster(reset));
}

async function reset(cluster: Cluster, group: string, topic: string, options: ResetOptions): Promise<void> {
  if ((options.to ?? options.offset) === undefined)
    throw new CommandFailure('--to or --offset is needed; see --help', ExitCode.USAGE);
  await expectAllMasters(cluster, topic);
  const moves = await plan(cluster, group, topic, options);
  if (options.write) await apply(cluster, group, moves, options);
  const skipped = sumOf(moves, ({ from, to }) => Math.max(0, to - from));
  const repeated = sumOf(moves, ({ from, to }) => Math.max(0, from - to));
  if (cluster.options.json) return printJson({ written: options.write === true, skipped, repeated, queues: moves });
  print(
    table(moves, [
      { title: 'BROKER', text: (move) => move.brokerName },
      figure('QUEUE', (move) => move.queueId),
      figure('FROM', (move) => move.from),
      figure('TO', (move) => move.to),
      figure('LAG AFTER', (move) => Math.max(0, move.maxOffset - move.to)),
    ]),
  );
  const time = (options.to ?? 0) > 0 ? ` to ${timeText(options.to)}` : '';
  print(`\nThe reset${time} skips ${countOf(skipped, 'message')} and delivers ${countText(repeated)} again.`);
  print(options.write ? 'Done.' : 'Nothing was changed. Add --write to do it.');
}

/** A reset that leaves out a broker would pass for a whole one. */
async function expectAllMasters(cluster: Cluster, topic: string): Promise<void> {
  if (cluster.onlyAddress !== undefined) return;
  const { withoutMaster } = await import('../../survey/index.ts');
  const routes = await cluster.routes();
  for (const name of withoutMaster(routes)) {
    const slave = routes.brokers.find(({ brokerName }) => brokerName === name);
    if (slave === undefined) {
      quietLogger.warn(
        safeText(`${name} is down; if it has ${topic}, repeat the reset there with --broker when it is back`),
      );
    } else if ((await cluster.queuesAt(slave.address, topic)).length > 0) {
      throw new CommandFailure(
        `${name} has ${topic}, but no master now: wait for one, or name another broker with --broker`,
      );
    }
  }
}

/** It only reads. A Java broker knows no dry run, and would carry one out. */
async function plan(cluster: Cluster, group: string, topic: string, options: ResetOptions): Promise<Move[]> {
  const queues = (await cluster.queues(topic)).filter(({ queueId }) => queueId === (options.queue ?? queueId));
  const moves: Move[] = [];
  const knowing = await cluster.mastersOf(group);
  for (const address of new Set(queues.map((queue) => queue.address))) {
    const fields = { consumerGroup: group, topic, topicList: topic };
    const isKnown = knowing.includes(address);
    const rows = isKnown ? await cluster.offsetTable<QueueProgress>(address, 'GET_CONSUME_STATS', fields) : [];
    const offsets = new Map(rows.map(([{ queueId }, { consumerOffset }]) => [queueId, consumerOffset]));
    for (const queue of queues.filter((one) => one.address === address && (!isKnown || offsets.has(one.queueId)))) {
      const from = Math.max(queue.minOffset, offsets.get(queue.queueId) ?? 0);
      moves.push({ ...queue, from, to: await targetOf(cluster, queue, options) });
    }
  }
  if (moves.length === 0) throw new CommandFailure(`${group} reads no such queue of ${topic}`);
  if (options.offset !== undefined && moves.length > 1)
    throw new CommandFailure('--offset moves one queue: name it with --queue and --broker');
  return moves;
}

async function targetOf(cluster: Cluster, queue: QueueRange, { offset, to }: ResetOptions): Promise<number> {
  const { address, topic, queueId, minOffset, maxOffset } = queue;
  if (offset !== undefined) {
    if (offset >= minOffset && offset <= maxOffset) return offset;
    throw new CommandFailure(`queue ${queueId} of ${queue.brokerName} has the offsets ${minOffset} to ${maxOffset}`);
  }
  if (to === END) return maxOffset;
  const { ext } = await cluster.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', { topic, queueId, timestamp: to });
  return Number(ext['offset']);
}

/** Updates the moves with what the brokers did. */
async function apply(cluster: Cluster, group: string, moves: readonly Move[], options: ResetOptions): Promise<void> {
  const { topic, queueId } = moves[0]!;
  const isOneQueue = (options.queue ?? options.offset) !== undefined;
  const wish = {
    group,
    topic,
    timestamp: options.to ?? END,
    isForce: true,
    queueId: isOneQueue ? queueId : -1,
    offset: options.offset,
  };
  const knowing = await cluster.mastersOf(group);
  for (const address of new Set(moves.map((move) => move.address))) {
    if (!knowing.includes(address)) await cluster.copyGroup(group, knowing[0]!, address);
    // Such a broker would ignore the queue and move all of them.
    if (isOneQueue && (await cluster.settings(address)).get('useServerSideResetOffset') !== 'true') {
      throw new CommandFailure(`${address} can move a single queue only with useServerSideResetOffset=true`);
    }
    const rows = await cluster.offsetTable<number>(address, 'INVOKE_BROKER_TO_RESET_OFFSET', wish);
    if (rows.length === 0)
      throw new CommandFailure(`${address} resets only groups that are online (useServerSideResetOffset=false)`);
    const done = new Map(rows.map(([queue, offset]) => [queue.queueId, offset]));
    for (const move of moves) if (move.address === address) move.to = done.get(move.queueId) ?? move.from;
  }
}
