// A consumer group beside its model. Each method does one thing as the group's consumer or as its operator, with single
// requests or with `AdminClient`, and checks the outcome against the model.

import assert from 'node:assert/strict';
import { batchesFrom } from '../../../src/broker/base/queue-batches.ts';
import { groupSnapshots } from '../../../src/broker/index.ts';
import { type JobActionOptions, type ReceivedMessage, replayDeadLetters } from '../../../src/client/index.ts';
import { HOUR_MS, sumBy } from '../../../src/common/index.ts';
import { PropertyName } from '../../../src/message/index.ts';
import {
  type DeadJobInfo,
  dlqTopic,
  type JobAction,
  type JobChange,
  type JobInfo,
  MAX_JOB_PAGE,
  REPLAY_GROUP_PREFIX,
} from '../../../src/protocol/index.ts';
import { type Job, JobModel, type Order } from './job-model.ts';
import { internalsOf } from './master-faults.ts';
import { createGroup } from './model/feature.ts';
import { ACTION_METHODS, attempt } from './operator.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import type { Scenario } from './scenario.ts';

/** No lease ends by itself, as long as no hours are skipped. */
const LEASE_MS = HOUR_MS / 2;
/** By then a reset has moved the offsets, and still waits for its running jobs. */
const RESET_UNDERWAY_MS = 700;

export class ModelledGroup {
  readonly name: string;
  readonly model: JobModel;
  readonly #s: Scenario;
  #failures = 0;

  constructor(s: Scenario, name: string, order: Order) {
    this.#s = s;
    this.name = name;
    this.model = new JobModel(order);
  }

  create(): Promise<void> {
    const { order } = this.model;
    const attributes = order === 'key' ? { '+gantry.order': 'key' } : {};
    return createGroup(this.#s, this.name, {
      retryMaxTimes: 1000,
      consumeMessageOrderly: order !== 'none',
      attributes,
    });
  }

  // --- The consumer

  #pops(topic: string): RawPops {
    return new RawPops(this.#s.operator, this.name, topic);
  }

  /** Pops once, and returns the jobs that now run. Each must be one that the model allows. */
  async popOnce(topic: string, maxMsgNums = 32): Promise<Job[]> {
    const { order } = this.model;
    const ordered = order !== 'none' && { order: true, gantryOrder: order };
    const wants = { ...ordered, maxMsgNums, invisibleTime: LEASE_MS, gantryLease: true };
    const answer = await this.#s.until(() => this.#pops(topic).pop(wants));
    const jobs: Job[] = [];
    for (const popped of answer) {
      const isInSameQueue = (one: Popped) =>
        one.topic === popped.topic && one.message.queueId === popped.message.queueId;
      const isFirstOfQueue = answer.find(isInSameQueue) === popped;
      // As a Worker does after a failure, the consumer gives back the messages behind the first of an ordered queue.
      if (order === 'queue' && !isFirstOfQueue) await this.#change(topic, popped, 0, { suspend: true });
      else jobs.push(this.#take(topic, popped));
    }
    // A list shows two deliveries of one record as one job, so the model could not tell them apart.
    const repeats = jobs.filter((job) => this.model.jobs.some((one) => one !== job && isSameRecord(one, job)));
    for (const job of repeats) await this.acknowledge(job);
    return jobs.filter((job) => !repeats.includes(job));
  }

  /** Pops until nothing is deliverable, and returns the jobs that now run. */
  async popAll(topic: string): Promise<Job[]> {
    const jobs: Job[] = [];
    let left = this.model.deliverable(topic);
    for (let idle = 0; left.length > 0;) {
      assert.ok(idle < 20, `${this.name} does not get ${left.map(({ message }) => message.body)}`);
      jobs.push(...(await this.popOnce(topic)));
      const before = left;
      left = this.model.deliverable(topic);
      if (before.every((job) => left.includes(job))) await this.#s.time.sleep(100 * ++idle);
    }
    return [...jobs, ...(await this.popOnce(topic))];
  }

  #take(topic: string, popped: Popped): Job {
    const { body, message } = popped;
    const isRetry = popped.topic !== topic;
    const what = `${this.name} gets ${body} from ${popped.topic} after ${message.reconsumeTimes} failures`;
    this.#s.trace(what);
    const candidates = this.model
      .deliverable(topic)
      .filter((job) => job.message.body === body && (job.state === 'ready') === isRetry);
    // The answer of an ordered pop counts attempts in its header, which single requests don't read.
    const job = candidates.find(({ failures }) => this.model.order !== 'none' || failures === message.reconsumeTimes);
    assert.ok(job !== undefined, `${what}, although it is finished, dropped, skipped, waiting or not next in order`);
    assert.deepEqual({ what, msgId: message.messageId }, { what, msgId: job.message.msgId });
    if (isRetry) job.message.offsetIds.add(message.offsetMessageId);
    this.model.deliver(job, popped);
    return job;
  }

  async acknowledge(job: Job): Promise<void> {
    this.#s.trace(`${this.name} acknowledges ${job.message.body}`);
    await this.#s.until(() => this.#pops(job.message.topic).ack(job.popped!));
    this.model.end(job);
  }

  /** Asks for hours as a push consumer does, which looks like a failure, and then acknowledges the job all the same. */
  async acknowledgeLate(job: Job, dueMs: number): Promise<void> {
    const pops = this.#pops(job.message.topic);
    const waitMs = Math.round(dueMs - this.#s.time.now);
    const extended = await this.#s.until(() => pops.change(job.popped!, waitMs, { gantryFailed: true }));
    assert.ok(extended !== 'lost');
    job.popped = extended;
    await this.acknowledge(job);
  }

  /** The error names its request, as those of real services do. */
  async fail(job: Job, cause: string, dueMs: number): Promise<void> {
    const error = `${cause} in request ${1000 + this.#failures++}`;
    const waitMs = Math.round(dueMs - this.#s.time.now);
    this.#s.trace(`${this.name} fails ${job.message.body} for ${waitMs} ms: ${error}`);
    await this.#change(job.message.topic, job.popped!, waitMs, { gantryFailed: true, gantryLastError: error });
    this.model.fail(job, error);
    if (waitMs >= HOUR_MS) job.popped = undefined;
  }

  async #change(
    topic: string,
    popped: Popped,
    waitMs: number,
    fields: Record<string, string | boolean>,
  ): Promise<void> {
    const changed = await this.#s.until(() => this.#pops(topic).change(popped, waitMs, fields));
    assert.notEqual(changed, 'lost', `${this.name} has lost its lease of ${popped.body}`);
  }

  // --- The operator

  /** Previews an action and then runs it. Returns how many jobs have changed. */
  async act(action: JobAction, options: JobActionOptions): Promise<number> {
    const { model } = this;
    const what = `${action} of ${this.name} with ${JSON.stringify(options)}`;
    this.#s.trace(what);
    if (model.isAmbiguous(options)) {
      await assert.rejects(this.#s.operator.admin[ACTION_METHODS[action]](this.name, options), /--sharding-key/, what);
      return 0;
    }
    const selected = model.select(options);
    const waiting = selected.filter(({ state }) => state === 'waiting');
    const changed = Math.min(waiting.length, options.limit ?? Infinity);
    const left = model.readyById(options).length;
    const causes = countsByCause(waiting.map(({ error }) => ({ error, count: 1 })));
    const expected = {
      changed,
      running: selected.length - waiting.length,
      waiting: waiting.length + left,
      ready: model.in('ready', options.topic).length,
      causes,
      // The number of the request is masked if it has more than five values.
      groupsOfErrors: sumBy(Object.values(causes), (count) => (count > 5 ? 1 : count)),
      left,
      unmatched: model.unmatched(options),
    };
    for (const dryRun of [true, false]) {
      const result = await this.#s.operator.admin[ACTION_METHODS[action]](this.name, { ...options, dryRun });
      assert.deepEqual({ what, dryRun, ...summaryOf(result) }, { what, dryRun, ...expected });
    }
    const chosen = changed === waiting.length ? waiting : await this.#chosenByLimit(action, waiting, changed);
    for (const job of chosen) model.act(action, job);
    return changed;
  }

  /** Previews a replay or a drop of dead letters, and then runs it. Returns how many letters have changed. */
  async actOnLetters(action: 'retry' | 'drop', selection: JobActionOptions): Promise<number> {
    const { model } = this;
    const { state: _, ...options } = selection;
    const what = `${action} of the dead letters of ${this.name} with ${JSON.stringify(options)}`;
    const run = (dryRun: boolean) => this.#s.operator.admin[`${action}DeadJobs`](this.name, { ...options, dryRun });
    this.#s.trace(what);
    const selected = model.selectLetters(selection);
    if (model.isAmbiguous(selection, selected)) {
      await assert.rejects(run(false), /--sharding-key/, what);
      return 0;
    }
    const expected = {
      changed: Math.min(selected.length, options.limit ?? Infinity),
      dead: selected.length,
      causes: countsByCause(selected.map(({ error }) => ({ error, count: 1 }))),
      left: 0,
      unmatched: model.unmatched(selection, selected),
    };
    for (const dryRun of [true, false]) {
      const result = await run(dryRun);
      const { causes, changed, left, unmatched } = summaryOf(result);
      assert.deepEqual(
        { what, dryRun, changed, dead: result.dead, causes, left, unmatched },
        { what, dryRun, ...expected },
      );
    }
    const listed = new Set((await this.#listLetters()).map(({ lastError }) => lastError));
    const chosen = selected.filter(({ error }) => !listed.has(error));
    assert.equal(chosen.length, expected.changed, what);
    for (const letter of chosen) model.settle(action, letter);
    return chosen.length;
  }

  /** Whichever of the two comes first, each letter is taken by only one of them. */
  async actBesideReplay(action: 'retry' | 'drop', cause: string): Promise<void> {
    const { model } = this;
    const sent = new Set<string | undefined>();
    const onSent = (letter: ReceivedMessage): void => void sent.add(letter.properties.get(PropertyName.LAST_ERROR));
    const act = async (): Promise<JobChange> => {
      await this.#s.time.sleep(this.#s.random.int(30));
      return await this.#s.operator.admin[`${action}DeadJobs`](this.name, { error: cause });
    };
    // These brokers create no group by themselves. Until now, the actions have had to do without this group.
    await createGroup(this.#s, REPLAY_GROUP_PREFIX + this.name);
    const replay = replayDeadLetters({ ...this.#s.clientOptions(), group: this.name, count: 2, onSent });
    const [count, { changed }] = await Promise.all([replay, act()]);
    const replayed = model.letters.filter(({ error }) => sent.has(error));
    for (const letter of replayed) model.settle('retry', letter);
    const rest = model.selectLetters({ error: cause });
    assert.deepEqual([count, changed], [replayed.length, rest.length], `${action} of ${this.name} beside a replay`);
    for (const letter of rest) model.settle(action, letter);
  }

  /** The model does not know the order among the replayed letters of an ordered group, so they run and end at once. */
  async finishReplays(): Promise<void> {
    const open = (): Job[] => this.model.jobs.filter(({ isReplay }) => isReplay && this.model.order !== 'none');
    for (let idle = 0; open().length > 0;) {
      assert.ok(idle < 20, `${this.name} does not get the replay of ${open().map(({ message }) => message.body)}`);
      const replays = (await this.popOnce(open()[0]!.message.topic)).filter(({ isReplay }) => isReplay);
      for (const job of replays) await this.acknowledge(job);
      if (replays.length > 0) continue;
      const blocking = this.model.runningWithKeyOf(open()[0]!);
      await (blocking === undefined ? this.#s.time.sleep(100 * ++idle) : this.acknowledge(blocking));
    }
  }

  /** The broker chooses the jobs of a limited action, so this looks up which of the selected ones have changed. */
  async #chosenByLimit(action: JobAction, selected: readonly Job[], limit: number): Promise<Job[]> {
    const listed = new Set((await this.#list()).jobs.map((job) => this.#textOfListed(job)));
    const chosen = selected.filter((job) => !listed.has(textOf(job)));
    // An ordered job that is due already looks the same after a retry.
    const unseen = action === 'retry' ? selected.filter(({ isDue }) => isDue).length : 0;
    const isRight = chosen.length <= limit && chosen.length + unseen >= limit;
    assert.ok(isRight, `${action} of ${this.name} has changed ${chosen.length} jobs, where ${limit} were asked for`);
    return chosen;
  }

  /**
   * Resets the group while its consumer keeps popping, and fails what it gets. The consumer has taken all that it could
   * before, so it may get only what the reset repeats. The reset must not drop those new failures. Without order, some of
   * the jobs that were running before fail meanwhile, and the reset must drop these if it drops retries.
   */
  async resetUnderLoad(topic: string, to: 'start' | 'end', dropsRetries: boolean, dueMs: number): Promise<void> {
    await this.popAll(topic);
    const old = this.model.order === 'none' ? this.model.in('running', topic).filter((_, at) => at % 2 === 0) : [];
    const failOld = async (): Promise<void> => {
      await this.#s.time.sleep(RESET_UNDERWAY_MS);
      for (const job of old.slice(0, 3)) {
        await this.fail(job, 'timeout', dueMs);
        if (dropsRetries) this.model.end(job);
      }
    };
    let isOver = false;
    const consume = async (): Promise<void> => {
      while (!isOver) for (const job of await this.popOnce(topic, 2)) await this.fail(job, 'timeout', dueMs);
    };
    const reset = this.reset(topic, to, dropsRetries).finally(() => {
      isOver = true;
    });
    await Promise.all([reset, consume(), failOld()]);
  }

  async reset(topic: string, to: 'start' | 'end', dropsRetries: boolean): Promise<void> {
    this.#s.trace(`reset of ${this.name} in ${topic} to the ${to}, dropsRetries: ${dropsRetries}`);
    this.model.reset(topic, to, dropsRetries);
    await this.#s.operator.admin.resetOffset(this.name, topic, to === 'start' ? 0 : -1, true, false, dropsRetries);
  }

  // --- Checks

  /** Compares the listed jobs, the number of ready retries and the dead letters with the model. */
  async compare(step: string): Promise<void> {
    const { model } = this;
    const when = `${this.name} after ${step}`;
    const { jobs, ready } = await this.#list();
    assert.deepEqual(
      { when, jobs: jobs.map((job) => this.#textOfListed(job)).sort(), ready, deadLetters: await this.#deadLetters() },
      {
        when,
        jobs: model.select({}).map(textOf).sort(),
        ready: model.in('ready').length,
        deadLetters: model.deadLetters.map(({ body, msgId, topic }) => `${body} ${msgId} ${topic}`).sort(),
      },
    );
    const letters = (await this.#listLetters()).map(({ lastError, msgId, topic }) => `${topic} ${msgId} ${lastError}`);
    const [report] = await groupSnapshots(internalsOf(await this.#s.master()), this.name);
    assert.deepEqual(
      { when, letters: letters.sort(), inReport: report!.deadLettersWaiting },
      {
        when,
        letters: model.letters.map(({ error, message }) => `${message.topic} ${message.msgId} ${error}`).sort(),
        inReport: model.letters.length,
      },
    );
  }

  async #listLetters(): Promise<DeadJobInfo[]> {
    const list = () => attempt(this.#s.operator.admin.listDeadJobs(this.name, { count: MAX_JOB_PAGE }));
    return (await this.#s.until(list)).jobs;
  }

  #list() {
    return this.#s.until(() => attempt(this.#s.operator.admin.listJobs(this.name, { count: MAX_JOB_PAGE })));
  }

  #textOfListed({ attempt, dueMs, lastError, msgId, state, topic }: JobInfo): string {
    const isDue = dueMs < this.#s.time.now + 1000;
    return `${topic} ${msgId} attempt ${attempt} ${state === 'running' ? state : waitText(isDue, lastError)}`;
  }

  async #deadLetters(): Promise<string[]> {
    const letters: string[] = [];
    const { store } = internalsOf(await this.#s.master());
    for await (const batch of batchesFrom(store, dlqTopic(this.name), 0, 0)) {
      for (const { body, messageId, properties } of batch) {
        letters.push(`${Buffer.from(body)} ${messageId} ${properties.get(PropertyName.RETRY_TOPIC)}`);
      }
    }
    return letters.sort();
  }
}

function textOf({ error, failures, isDue, message, state }: Job): string {
  const stateText = state === 'running' ? state : waitText(isDue, error);
  return `${message.topic} ${message.msgId} attempt ${failures + 1} ${stateText}`;
}

function waitText(isDue: boolean, error: string | undefined): string {
  return `${isDue ? 'due' : 'waiting'} after ${error}`;
}

function isSameRecord(a: Job, b: Job): boolean {
  const isOpen = ({ popped, state }: Job): boolean => popped !== undefined && state !== 'ready';
  if (!isOpen(a) || !isOpen(b) || a.message !== b.message) return false;
  return a.popped!.message.physicalOffset === b.popped!.message.physicalOffset;
}

function summaryOf({ changed, errors, left, ready, running, unmatched, waiting }: JobChange) {
  const causes = countsByCause(errors);
  const none = { msgIds: [], keys: [], shardingKeys: [] };
  return {
    changed,
    running,
    waiting,
    ready,
    causes,
    groupsOfErrors: errors.length,
    left: sumBy(left, ({ count }) => count),
    unmatched: { ...none, ...unmatched },
  };
}

function causeOf(error = ''): string {
  return error.split(' in request')[0]!;
}

function countsByCause(errors: JobChange['errors']): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { count, error } of errors) counts[causeOf(error)] = count + (counts[causeOf(error)] ?? 0);
  return counts;
}
