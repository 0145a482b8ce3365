import type { Command } from 'commander';
import { countOf, countText, listText, sumBy, timeText } from '../../common/index.ts';
import type { Move, ResetSpec } from '../../monitoring/survey/index.ts';
import { CommandFailure, failureLine, print, printJson, table, usage } from '../../server/terminal/index.ts';
import { quietLogger, warn } from '../client-side.ts';
import { type Cluster, clusterCommand, figure, onCluster, pointInTime, zeroOrMore } from './cluster-command.ts';
import { yesOption } from './frame.ts';

interface ResetOptions {
  to?: number;
  queue?: number;
  offset?: number;
  yes?: boolean;
}

/** RocketMQ uses this time to mean the end of a queue. */
const QUEUE_END = -1;
const PLACES = new Map([
  ['start', 0],
  ['end', QUEUE_END],
  ['now', QUEUE_END],
  ['-1', QUEUE_END],
]);

export function addReset(program: Command): void {
  clusterCommand(program, 'reset <group> <topic>', 'Move a group to another time. Without --yes it is a preview.', {
    examples: [
      'gantry reset billing orders --to 2h',
      'gantry reset billing orders --to end --yes',
      'gantry reset billing orders -b broker-a --queue 3 --offset 1200 --yes',
    ],
  })
    .option(
      '--to <time>',
      'start, end, a time ago like 30m, or 2026-01-31T08:15:00Z',
      (text) => PLACES.get(text) ?? pointInTime(text),
    )
    .option('--queue <id>', 'only this queue', zeroOrMore)
    .option('--offset <offset>', 'move one queue to this offset, in place of a time', zeroOrMore)
    .addOption(yesOption())
    .action(onCluster(reset));
}

async function reset(cluster: Cluster, group: string, topic: string, options: ResetOptions): Promise<void> {
  if ((options.to ?? options.offset) === undefined) usage('--to or --offset is needed; see --help');
  if ((options.to ?? 0) > Date.now())
    quietLogger.warn(`${timeText(options.to)} is in the future, so the reset skips every message that waits now`);
  const spec = { group, topic, to: options.to, queue: options.queue, offset: options.offset };
  const { isLightQueue } = await import('../../protocol/index.ts');
  const [home = ''] = isLightQueue(group) ? [] : await cluster.mastersOf(group);
  const planned = await plan(cluster, spec);
  const checked = await Promise.all(planned.map((moves) => review(cluster, moves, group, options.yes)));
  const plans = checked.map(([moves]) => moves);
  const warnings = checked.flatMap(([, ...texts]) => texts);
  for (const text of new Set(warnings)) warn(text);
  const moves = options.yes ? await apply(cluster, plans, spec, home) : plans.flat();
  const skipped = sumBy(moves, ({ from, to }) => Math.max(0, to - from));
  const repeated = sumBy(moves, ({ from, to }) => Math.max(0, from - to));
  if (cluster.options.json) return printJson({ written: options.yes === true, skipped, repeated, queues: moves });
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
  const done = warnings.length > 0 ? 'Done. The warning names the exceptions.' : 'Done.';
  print(options.yes ? done : 'Nothing was changed. Add --yes to do it.');
}

/** Returns one broker's moves as a broadcasting group sees them, followed by warnings of members that are not moved. */
async function review(cluster: Cluster, moves: Move[], group: string, yes = false): Promise<[Move[], ...string[]]> {
  const { reviewBroadcast, slowestIn } = await import('../../monitoring/survey/index.ts');
  const { address, brokerName, topic } = moves[0]!;
  const place = { address, brokerName, queueIds: moves.map(({ queueId }) => queueId) };
  // Most groups without offsets are new, so a preview does not warn of them.
  const broadcast = await reviewBroadcast(cluster, place, { group, topic }, yes);
  if (broadcast === undefined) return [moves];
  const { moved, offsets, unmoved } = broadcast;
  const counts = `FROM and the counts ${offsets.size > 0 ? 'are those of the slowest in each queue, as last known' : "don't apply, as no member's offsets are known"}`;
  const again = `To move them all, reset when "gantry groups show ${group} -b ${brokerName}" lists all members, which can take 30 s after a change of master`;
  const seek = 'Java pull consumers are not moved at all: call seek() in each, with the offsets under TO';
  const who =
    moved === 'first'
      ? `no member of ${group} is connected to ${brokerName}. If the group broadcasts, only the first member to pull is moved`
      : `${group} broadcasts: only its connected members are moved`;
  const names = unmoved.length > 0 ? ` The reset does not reach ${listText(unmoved)}.` : '';
  return [
    moves.map((move) => ({ ...move, from: slowestIn(broadcast, move.queueId, move.minOffset) ?? move.from })),
    `${who}, and ${counts}.${names} ${moved === 'none' ? seek : again}`,
  ];
}

/** Plans the moves on each master that has the topic. */
async function plan(cluster: Cluster, spec: ResetSpec): Promise<Move[][]> {
  const { expectMasters, movedTopics, planReset } = await import('../../monitoring/survey/index.ts');
  const { group, topic } = spec;
  if (cluster.onlyAddress === undefined) await expectMasters(cluster, await cluster.routes(), topic);
  const addresses = new Set((await cluster.queues(topic)).map(({ address }) => address));
  const plans = await Promise.all([...addresses].map((address) => planReset(cluster, address, spec)));
  if (plans.flat().length === 0) throw new CommandFailure(`${group} reads no such queue of ${topic}`);
  if (spec.offset !== undefined && plans.flat().length > 1)
    throw new CommandFailure('--offset moves one queue: name it with --queue and --broker');
  const moved = await Promise.all([...addresses].map((address) => movedTopics(cluster, address, topic)));
  if (moved.some((topics) => topics.has(topic))) {
    const text = `a queue of the static topic ${topic} has moved: queue ids, offsets and counts here are each broker's own, not those that clients see. A group with an offset on the new broker, which a reset there gives it, gets nothing more from the former one; read those messages with a new group`;
    warn(text);
  }
  return plans.filter(({ length }) => length > 0);
}

/** If one broker fails, the error says where the reset is done already. */
async function apply(cluster: Cluster, plans: readonly Move[][], spec: ResetSpec, home: string): Promise<Move[]> {
  const { applyReset } = await import('../../monitoring/survey/index.ts');
  const done: Move[] = [];
  for (const one of plans) {
    try {
      done.push(...(await applyReset(cluster, one, spec, home)));
    } catch (error) {
      if (done.length === 0) throw error;
      const names = [...new Set(done.map(({ brokerName }) => brokerName))].join(', ');
      throw new CommandFailure(`the reset is done only on ${names}: ${failureLine(error)}`);
    }
  }
  return done;
}
