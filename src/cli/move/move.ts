// Does the work of `gantry topics move`. No message is copied: producers change to the target, and consumers finish the
// source. The only state is the topic's permission on each broker, so a second run continues where the first has ended.

import type { Remainder } from '../../broker/index.ts';
import { changeText, type Master } from '../../client/definitions/index.ts';
import { ANSWER_MS, type TopicShape, topicFields } from '../../client/index.ts';
import { durationText, type JsonObject, sumBy, systemClock } from '../../common/index.ts';
import { Perm } from '../../protocol/index.ts';
import { parseTopicRoute } from '../../remoting/index.ts';
import { CommandFailure, print, printJson, safeText } from '../../server/terminal/index.ts';
import type { Cluster } from '../cluster.ts';
import { masterOf } from '../drain.ts';
import { deadlineOf, named, poll, printRemains, remainsText } from '../waiting.ts';
import { prepareTarget } from './copy.ts';
import { type MoveOptions, type MovePlan, permAt, planMove } from './plan.ts';
import { readersAt, remainsOf } from './readers.ts';

const OPEN = Perm.READ | Perm.WRITE;
/** A source has stopped growing after this time without a message, or after --grace if that is shorter. */
const QUIET_MS = 5000;
/** A broker registers every 30 s, even if the announcement of a change was lost. */
const MAX_REGISTER_MS = 70_000;

export async function moveTopic(cluster: Cluster, topic: string, options: MoveOptions): Promise<void> {
  const deadlineMs = deadlineOf(options);
  const plan = await planMove(cluster, topic, options);
  const { caveats, obstacles, orderReasons, sources, target } = plan;
  const [from, to] = [sources.map(({ brokerName }) => brokerName), target.brokerName];
  const say = (text: string): void => (cluster.options.json ? undefined : print(safeText(text)));
  const finish = (stage: string, remains: readonly Remainder[]): void => {
    const changes = plan.changes.map(changeText);
    if (cluster.options.json) printJson({ topic, from, to, stage, changes, orderReasons, remains, caveats, obstacles });
  };
  if (sources.length === 0 && permAt(target, topic) !== Perm.WRITE) {
    finish('done', []);
    return say(`${topic} is only on ${to} already.`);
  }
  if (!cluster.options.json) preview(plan, options);
  if (!options.yes) {
    finish(plan.stage, remainsOf(plan.readers));
    return say(`Nothing was changed. Add --yes to ${plan.stage === 'wait' ? 'continue' : 'begin'}.`);
  }
  if (obstacles.length > 0 && !options.force)
    throw new CommandFailure(`clients would be refused: ${named(obstacles)}; correct that, or add --force`);

  await prepareTarget(cluster, plan);
  say(`Step 1: ${to} has the topic, its groups and their rights.`);
  await setPerm(cluster, topic, target, orderReasons.length > 0 ? Perm.WRITE : OPEN);
  say(
    `Step 2: ${to} takes sends.${orderReasons.length > 0 ? ' Nobody reads them until this command has ended; after Ctrl-C, run it again.' : ''}`,
  );
  await Promise.all(sources.map((source) => setPerm(cluster, topic, source, Perm.READ)));
  say(`Step 3: the topic is read-only on ${named(from)}.`);
  const { remains, waitsFor } = await awaitSources(cluster, plan, options, deadlineMs);
  if (waitsFor !== undefined) {
    finish('wait', remains);
    throw new CommandFailure(`the move is not finished, so run this command again. It waits for: ${waitsFor}`);
  }
  // Groups may have begun meanwhile, and masters may have changed.
  const last = await planMove(cluster, topic, { ...options, from, to });
  if (last.stage !== 'wait')
    throw new CommandFailure(`somebody else has changed the permissions of ${topic}; run this command again`);
  await prepareTarget(cluster, last);
  await setPerm(cluster, topic, last.target, OPEN);
  finish('done', remains);
  say(`Step 4: ${topic} has moved to ${to}.`);
  if (from.length > 0)
    say(`Keep ${named(from)} running: delayed messages, open transactions and retries still surface there.`);
}

/** Returns when all name servers that answer have the new permission, so that producers always find a writable queue. */
async function setPerm(cluster: Cluster, topic: string, { address, brokerName }: Master, perm: number): Promise<void> {
  const config = await cluster.topicConfig<TopicShape>(address, topic);
  if (config === undefined) throw new CommandFailure(`${topic} was deleted on ${brokerName}`);
  if (config.perm !== perm)
    await cluster.ask(address, 'UPDATE_AND_CREATE_TOPIC', topicFields(topic, { ...config, perm }));
  const isRoutedAt = async (nameServer: string): Promise<boolean> => {
    const json = await cluster.within(ANSWER_MS).json<JsonObject>(nameServer, 'GET_ROUTEINFO_BY_TOPIC', { topic });
    return (
      json !== undefined &&
      parseTopicRoute(json).queueDatas.some((one) => one.brokerName === brokerName && one.perm === perm)
    );
  };
  const isRouted = async (): Promise<boolean> => {
    const answers = await Promise.all(
      (await cluster.nameServers()).map((one) => isRoutedAt(one).catch(() => undefined)),
    );
    return answers.includes(true) && !answers.includes(false);
  };
  const what = `the permission ${perm} of ${brokerName} on all name servers`;
  if (
    !(await poll(await isRouted(), isRouted, (is) => (is ? undefined : what), deadlineOf({ timeout: MAX_REGISTER_MS })))
  )
    throw new CommandFailure(
      `the route lacks ${what}; check its namesrvAddr and that it is not drained, and run this command again`,
    );
}

/** Brokers take sends for a read-only topic from whoever still has the old route, so the ends are watched too. */
async function awaitSources(
  cluster: Cluster,
  { readers, sources, topic }: MovePlan,
  options: MoveOptions,
  deadlineMs: number,
) {
  const routesEndMs = systemClock.monotonic() + options.grace;
  let firstEnd: number | undefined;
  let lastEnd: number | undefined;
  let grownMs = Number.NEGATIVE_INFINITY;
  const look = async (): Promise<{ remains: Remainder[]; waitsFor: string | undefined }> => {
    const nowMs = systemClock.monotonic();
    const found = await Promise.all(
      sources.map(async (source) =>
        readersAt(cluster, { ...source, address: await masterOf(cluster, source.brokerName) }, topic),
      ),
    );
    const end = sumBy(found, (one) => one.end);
    if (end !== (lastEnd ?? end)) grownMs = nowMs;
    firstEnd ??= end;
    lastEnd = end;
    const remains = remainsOf(found.flatMap((one) => one.readers));
    if (nowMs - grownMs <= Math.min(QUIET_MS, options.grace))
      remains.push({
        kind: 'topic',
        name: topic,
        count: end - firstEnd,
        text: 'new on the source, which still grows',
        isStuck: false,
      });
    return { remains, waitsFor: remainsText(remains, Math.ceil(routesEndMs - nowMs), options) };
  };
  const first = await look().catch(() => ({ remains: remainsOf(readers), waitsFor: 'an answer of the source' }));
  return poll(first, look, ({ waitsFor }) => waitsFor, deadlineMs);
}

function preview(plan: MovePlan, options: MoveOptions): void {
  const { caveats, changes, obstacles, orderReasons, readers, sources, stage, target, topic } = plan;
  const [from, to] = [named(sources.map(({ brokerName }) => brokerName)), target.brokerName];
  const done = stage === 'wait' ? ' (done)' : '';
  const how = orderReasons.length > 0 ? `write-only, because ${named(orderReasons)}` : 'for sends and reads';
  const lines = [
    `${topic} moves from ${from} to ${to} (${target.product}).`,
    `1. Copy the topic, its groups, their retry topics and rights, and set where each group starts.${done}`,
    ...changes.map((change) => `     ${changeText(change)}`),
    `2. Open ${to} ${how}. Make ${from} read-only.${done}`,
    `3. Wait ${durationText(options.grace)} for the routes of clients, and until the source has stopped growing and is consumed.`,
    `4. Open ${to} for reading. Nothing is deleted.`,
    ...caveats.map((caveat) => `Note: ${caveat}`),
    ...obstacles.map((obstacle) => `Clients would be refused: ${obstacle}.`),
  ];
  for (const line of lines) print(safeText(line));
  const remains = remainsOf(readers);
  if (remains.length > 0) printRemains(remains, options);
}
