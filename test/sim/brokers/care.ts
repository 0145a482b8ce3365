// Waits until `gantry doctor` calls the group healthy. The group should get there by itself. Where it does not, the
// operator steps in, but only with a step that a finding asks for. Such steps are counted.

import assert from 'node:assert/strict';
import type { Machine } from './machine.ts';
import type { FeatureContext } from './model/feature.ts';
import { attempt, type Operator, type Problem } from './operator.ts';

const LOOK_MS = 300;
/** `doctor` costs much more than a look at the routes. While these lack a member, and once a recovery is slow, it is run only this often. */
const MIN_INTERVAL_MS = 3000;
/** The operator acts on a finding that has stood for this long. */
const STEP_IN_MS = 6000;
/** A master takes its route back in about a second, long before its next registration. */
const MAX_WRONG_ROUTE_MS = 8000;
const GIVE_UP_MS = 75_000;

interface Step {
  readonly name: string;
  /** What a finding must say. */
  readonly advice: RegExp;
  /** Such a step is taken only in a set-up that may lose messages. In any other, the finding fails the seed. */
  readonly losesMessages?: boolean;
  /** Set for a finding about the whole group, which names no broker. */
  takeForGroup?(operator: Operator): Promise<unknown>;
  take?(broker: Machine, operator: Operator, said: RegExpExecArray, time: Care['time']): Promise<unknown>;
}

const STEPS: readonly Step[] = [
  {
    name: 'empty the store of a slave',
    advice: /the master has removed that part; stop this slave, empty its store/,
    take: async (broker) => {
      await broker.stop();
      broker.replaceDisk();
      broker.start();
    },
  },
  {
    name: 'start a broker again',
    advice: /[sS]tart (this|the) broker again|[rR]estart (this|the) broker/,
    take: async (broker) => {
      await broker.stop();
      broker.start();
    },
  },
  {
    name: 'end an unlimited wait for an election',
    advice: /Elect the in-sync member with "gantry replicas elect"/,
    takeForGroup: (operator) => operator.electAnyInSync(),
  },
  {
    // A controller knows that a new disk has replaced a replica only while both have the same address.
    name: 'delete the replica of a lost disk',
    advice: /If it is gone for good, remove it with "gantry replicas delete"/,
    takeForGroup: (operator) => operator.deleteLostReplicas(),
  },
  {
    name: 'give up messages that only a replica has',
    advice: /To discard these messages instead, set gantryUncleanElections=true on this broker/,
    losesMessages: true,
    take: async (broker, operator, _, time) => {
      await operator.set(broker, 'gantryUncleanElections', 'true');
      await time.sleep(STEP_IN_MS);
      await operator.set(broker, 'gantryUncleanElections', 'false');
    },
  },
  {
    name: 'take the backup over',
    advice: /gantryBucketTakeOver[= ]+(?:to )?(\d+)/,
    take: (broker, operator, [, epoch]) => operator.set(broker, 'gantryBucketTakeOver', epoch!),
  },
];

export type Care = Pick<FeatureContext, 'count' | 'operator' | 'time' | 'trace'>;

export async function untilHealthy(model: Care, steppedIn?: () => void): Promise<void> {
  const { operator, time, trace } = model;
  const startedAt = time.elapsed;
  let since = new Map<string, number>();
  for (let lastAt = startedAt; ; await time.sleep(LOOK_MS)) {
    const hasFailed = since.size > 0 && time.elapsed - startedAt > STEP_IN_MS;
    if (time.elapsed - lastAt < MIN_INTERVAL_MS && (hasFailed || !(await attempt(operator.areAllRouted())))) continue;
    lastAt = time.elapsed;
    const problems = await operator.doctor();
    const keyOf = ({ id, broker }: Problem): string => `${id}${broker === undefined ? '' : ` at ${broker.name}`}`;
    trace?.(`doctor: ${problems.map(keyOf).join(', ') || 'healthy'}`);
    if (problems.length === 0) return;
    const texts = problems.map((problem) => `${keyOf(problem)}: ${problem.text}`).join(' ');
    assert.ok(time.elapsed - startedAt < GIVE_UP_MS, `the group does not become healthy: ${texts}`);
    since = new Map(problems.map(keyOf).map((key) => [key, since.get(key) ?? time.elapsed]));
    // A name server lists a master that has lost its power until the entry times out, or a successor registers.
    if (problems.some(({ id }) => id === 'group-without-master')) since.set('wrong-route', time.elapsed);
    for (const problem of problems) {
      const { broker, id, severity } = problem;
      const advice = `${problem.text} ${problem.advice}`;
      const isMisrouted = id === 'wrong-route' && severity === 'error';
      assert.ok(!isMisrouted || time.elapsed - since.get(keyOf(problem))! < MAX_WRONG_ROUTE_MS, problem.text);
      const step = STEPS.find((one) => one.advice.test(advice) && (operator.mayLose || !one.losesMessages));
      if (step === undefined || time.elapsed - since.get(keyOf(problem))! < STEP_IN_MS) continue;
      if (broker === undefined && step.takeForGroup === undefined) continue;
      trace?.(`--- the operator steps in: ${step.name}, for ${keyOf(problem)}: ${problem.text}`);
      model.count(`operator steps: ${step.name}`);
      await attempt(step.takeForGroup?.(operator) ?? step.take!(broker!, operator, step.advice.exec(advice)!, time));
      steppedIn?.();
      since.clear();
      break;
    }
  }
}
