// Prints the plan and the steps of `gantry topics move`.

import { changeText } from '../client/definitions/index.ts';
import { type MoveStage, moveCommand, named, remainsText } from '../client/index.ts';
import {
  applyMove,
  confirmMove,
  isInPlace,
  isUnderWay,
  type MoveBroker,
  type MoveOptions,
  type MovePlan,
  type MoveStep,
  planMove,
  previewMove,
  takesSends,
} from '../client/operations/move/index.ts';
import { durationText } from '../common/index.ts';
import type { Remainder } from '../protocol/index.ts';
import { CommandFailure, print, printJson, safeText } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';
import { printRemains } from './remains.ts';

export async function moveTopic(cluster: Cluster, topic: string, options: MoveOptions): Promise<void> {
  const plan = await planMove(cluster, topic, options);
  const { record, sources, targets } = plan;
  const say = (...lines: string[]): void => {
    if (!cluster.options.json) for (const line of lines) print(safeText(line));
  };
  const report = (stage: MoveStage, remains: readonly Remainder[]): void => {
    if (cluster.options.json) printJson(jsonOf(plan, stage, remains));
  };
  if (isInPlace(plan)) {
    await confirmMove(cluster, plan, options);
    report('done', []);
    return say(
      `${topic} is ${options.to && !options.from ? 'only ' : ''}on ${namesOf(targets)} already.`,
      ...plan.beforeStop,
    );
  }
  say(...planLines(plan, options));
  if (!options.yes) {
    const remains = await previewMove(cluster, plan);
    if (remains.length > 0 && !cluster.options.json) printRemains(remains, isUnderWay(record) ? record : options);
    report(record.stage, remains);
    return say(`Nothing was changed. Add --yes to ${record.stage === 'copy' ? 'begin' : 'continue'}.`);
  }
  const outcome = await applyMove(cluster, plan, options, (step) => say(...stepLines(plan, step)));
  report(outcome.record.stage, outcome.remains);
  if (outcome.failure !== undefined) throw new CommandFailure(outcome.failure);
  say(`Step 4: ${topic} has moved to ${namesOf(targets)}.`);
  if (outcome.remains.length > 0) {
    const text = `the move cannot end yet, because of: ${remainsText(outcome.remains, 0, {})}`;
    if (options.finish) throw new CommandFailure(`${text}; wait, or give a row up with --ignore NAME`);
    say(`Step 5: ${text}.`);
    if (sources.length > 0) {
      say(
        'While a source stays in the route, the consumers that get its empty queues are idle, and gRPC consumers pause.',
      );
    }
    say(`Run "${moveCommand(topic, outcome.record)}" later. With it, --ignore NAME gives a row up.`);
  } else if (sources.length > 0) {
    say(`Step 5: ${namesOf(sources)} is out of the route. Old messages, retry topics and dead letters stay there.`);
  }
  say(...plan.beforeStop);
}

function stepLines({ record, sources, targets }: MovePlan, step: MoveStep): string[] {
  const to = namesOf(targets);
  if (step === 'prepared') return [`Step 1: ${to} has the topic, its groups and their rights.`];
  if (step === 'closed') return sources.length > 0 ? [`Step 3: the topic is read-only on ${namesOf(sources)}.`] : [];
  return [
    `Step 2: ${to} takes sends.${record.isOrdered ? ' They wait for this command; after Ctrl-C, run it again.' : ''}`,
  ];
}

function namesOf(brokers: readonly MoveBroker[]): string {
  return named(brokers.map(({ brokerName }) => brokerName));
}

/** For scripts, the stage is "done" once the topic has moved. `isFinished` says whether the sources are out of the route. */
function jsonOf(plan: MovePlan, stage: MoveStage, remains: readonly Remainder[]): object {
  const { away, caveats, copies, obstacles, orderReasons, sources, targets, topic } = plan;
  const from = sources.map(({ brokerName }) => brokerName);
  const to = targets.map(({ brokerName }) => brokerName).join();
  const changes = copies.flatMap((one) => one.changes.map(changeText));
  const names = { copy: targets.some(takesSends) ? 'close' : 'copy', wait: 'wait', moved: 'done', done: 'done' };
  const state = { stage: names[stage], isFinished: stage === 'done' };
  return {
    topic,
    from,
    to,
    away,
    ...state,
    changes,
    orderReasons,
    remains,
    caveats,
    obstacles,
    beforeStop: plan.beforeStop,
  };
}

function planLines(plan: MovePlan, { grace }: MoveOptions): string[] {
  const { caveats, copies, obstacles, orderReasons, record, sources, targets, topic } = plan;
  const from = namesOf(sources);
  const to = namesOf(targets);
  const copied = record.stage === 'copy' ? '' : ' (done)';
  const moved = isUnderWay(record) ? '' : ' (done)';
  const how = orderReasons.length > 0 ? `write-only, because ${named(orderReasons)}` : 'for sends and reads';
  const what = record.isBack
    ? 'what has changed since the move'
    : 'the topic, its groups, their retry topics and rights';
  const steps = [
    `${topic} moves ${record.isBack ? 'back ' : ''}from ${from} to ${to} (${targets[0]!.product}).`,
    `1. Copy ${what}, and set where each group starts.${copied}`,
    ...copies.flatMap(({ changes }) => changes.map((change) => `     ${changeText(change)}`)),
    `2. Open ${to} ${how}.${copied}`,
    `3. Make ${from} read-only.${copied}`,
    `4. Wait ${durationText(grace)} for the routes of clients, and until the source is consumed. Open ${to} for reading.${moved}`,
    `5. Take ${from} out of the route, if nothing can surface there any more. Nothing is deleted.`,
  ];
  return [
    ...(sources.length > 0 ? steps : [`${topic} opens on ${to} at once, since no source is to be waited for.`]),
    ...caveats.map((caveat) => `Note: ${caveat}`),
    ...obstacles.map((obstacle) => `Clients would be refused: ${obstacle}.`),
  ];
}
