// The clause about an operator's actions on waiting jobs. All consumers take each step together, since they share the
// broker that a fault strikes.

import assert from 'node:assert/strict';
import { errorText, HOUR_MS } from '../../src/common/index.ts';
import type { ConsumerKind, Order, Stage } from './stage.ts';
import { type Job, Trial } from './trial.ts';

export const ACTION_CLAUSE: string =
  'A retried job runs once, in its order and with its attempt. A dropped job never runs again, and a dead-lettered one ' +
  'becomes one dead letter. None of them comes at its old time, and a job that was not selected does.';

/**
 * Without order, a reported failure waits as a check point for the first of these, and as a delayed retry for the
 * second.
 */
export const ACTION_DELAYS_MS: Readonly<Record<string, number>> = { '30 minutes': HOUR_MS / 2, '2 hours': 2 * HOUR_MS };

/** Offsets and keys are saved and copied within this time. A fault before that may repeat what has succeeded. */
const SETTLE_MS = 12_000;
/** Each of these jobs has a key and a queue of its own, so that all of them wait at once in every order. */
const ROLES = ['retried', 'dropped', 'buried', 'untouched'] as const;
type Role = (typeof ROLES)[number];

export interface Course {
  /** Restarts the broker or fails it over, and resolves when there is a master again. */
  strike(): Promise<unknown>;
  /** Puts the broker's clock ahead. */
  skip(ms: number): Promise<unknown>;
}

class ActionTrial {
  readonly trial: Trial;
  readonly #failed = {} as Record<Role, Job>;
  #follower: Job | undefined;

  constructor(trial: Trial) {
    this.trial = trial;
  }

  async fail(): Promise<void> {
    await this.trial.start(0, ROLES.length);
    for (const role of ROLES) this.#failed[role] = await this.#add(role, 1);
    this.#follower = await this.#add('retried', 0);
    await this.trial.eventually(() => assert.ok(ROLES.every((role) => this.#failed[role].runs.length > 0)));
    await this.trial.sleep(SETTLE_MS);
    await this.expectListed(ROLES);
  }

  /** Waits until exactly these jobs are listed, in the state that the consumer's kind gives them. */
  expectListed(roles: readonly Role[]): Promise<void> {
    const { kind, name, stage } = this.trial;
    return this.trial.eventually(async () => {
      const { held, jobs, waiting } = await stage.admin.listJobs(name);
      assert.deepEqual(
        { held, waiting, ids: jobs.map(({ msgId }) => msgId).sort() },
        {
          held: kind.holdsFailures ? roles.length : 0,
          waiting: kind.holdsFailures ? 0 : roles.length,
          ids: roles.map((role) => this.#failed[role].msgId).sort(),
        },
      );
    });
  }

  async retry(): Promise<void> {
    const { dropped, buried, retried, untouched } = this.#failed;
    await this.expectListed(ROLES);
    await this.#act('retryJobs', retried);
    await this.trial.untilDone(dropped, buried, untouched);
    if (this.trial.order !== 'none') {
      assert.ok(retried.runs.at(-1)!.endedMs <= this.#follower!.runs[0]!.beganMs, 'its successor has overtaken it');
    }
    await this.trial.sleep(SETTLE_MS);
  }

  async giveUp(): Promise<void> {
    await this.#act('dropJobs', this.#failed.dropped);
    await this.#act('deadLetterJobs', this.#failed.buried);
  }

  /** The keys and queues of the jobs that were given up go on. */
  async goOn(): Promise<void> {
    const { buried, dropped, untouched } = this.#failed;
    await this.expectListed(['untouched']);
    for (const role of ['dropped', 'buried'] as const) await this.#add(role, 0);
    await this.trial.untilDone(dropped, buried, untouched);
    await this.trial.sleep(SETTLE_MS);
  }

  async judge(): Promise<void> {
    const { buried, dropped } = this.#failed;
    const { name, stage } = this.trial;
    await this.trial.untilDone(dropped, buried);
    await this.trial.sleep(SETTLE_MS);
    await this.expectListed([]);
    assert.deepEqual(
      {
        ...Object.fromEntries(ROLES.map((role) => [role, this.#failed[role].runs.map(({ attempt }) => attempt)])),
        deadLetters: await stage.deadLetters(name),
      },
      { retried: [1, 2], dropped: [1], buried: [1], untouched: [1, 2], deadLetters: [buried.body] },
    );
  }

  async #add(role: Role, failures: number): Promise<Job> {
    const { name: topic, stage } = this.trial;
    const { brokerName } = (await stage.admin.topicRoute(topic))!.queueDatas[0]!;
    return await this.trial.add({ key: role, failures }, { topic, brokerName, queueId: ROLES.indexOf(role) });
  }

  async #act(action: 'deadLetterJobs' | 'dropJobs' | 'retryJobs', { msgId }: Job): Promise<void> {
    const { kind, name, stage } = this.trial;
    const withHeld = kind.holdsFailures === true;
    if (withHeld) assert.equal((await stage.admin[action](name, { msgId })).changed, 0, `${action} without withHeld`);
    const { changed, left } = await stage.admin[action](name, { msgId, withHeld });
    assert.deepEqual({ action, changed, left }, { action, changed: 1, left: [] });
  }
}

/** Runs these consumers side by side on one broker, and fails with the first step that each of them breaks. */
export async function checkActions(
  stage: Stage,
  cells: ReadonlyArray<{ readonly kind: ConsumerKind; readonly order: Order }>,
  course: Course,
): Promise<void> {
  const all = cells.map(({ kind, order }) => new ActionTrial(new Trial(stage, kind, order)));
  const breaches = new Map<ActionTrial, string>();
  const take = (step: 'fail' | 'giveUp' | 'goOn' | 'judge' | 'retry') =>
    Promise.all(
      all
        .filter((one) => !breaches.has(one))
        .map((one) =>
          one[step]().catch((error: unknown) => {
            const text = errorText(error).replaceAll(/\s+/g, ' ').slice(0, 500);
            breaches.set(one, `${one.trial.kind.name}, order ${one.trial.order}, step ${step}: ${text}`);
          }),
        ),
    );
  try {
    await take('fail');
    await course.strike();
    await take('retry');
    await take('giveUp');
    await course.strike();
    await take('goOn');
    await course.skip(stage.retryDelayMs);
    await take('judge');
  } finally {
    await Promise.all(all.map(({ trial }) => trial.close()));
  }
  if (breaches.size > 0) assert.fail([...breaches.values()].join('\n'));
}
