// An operator retries, drops and dead-letters the jobs of two groups, replays and drops their dead letters, and resets
// them, while the brokers lose their master and truncate their logs. After each step, each group must have exactly the
// jobs and dead letters of its model (job-model.ts). The seed decides everything.

import assert from 'node:assert/strict';
import { batchesFrom } from '../../../src/broker/base/queue-batches.ts';
import { type JobActionOptions, Producer } from '../../../src/client/index.ts';
import { changeJobs } from '../../../src/client/operations/jobs.ts';
import { HOUR_MS, SeededRandom } from '../../../src/common/index.ts';
import { seedCount } from '../../../src/common/seeds.test.support.ts';
import type { StoredMessage } from '../../../src/message/index.ts';
import { JOB_ACTIONS } from '../../../src/protocol/index.ts';
import { addressOf } from './cluster.ts';
import type { Job, Letter, Order, Sent } from './job-model.ts';
import { internalsOf, loseMaster, REVIVED_MS, truncateMaster } from './master-faults.ts';
import { createTopic, pick, queueOf } from './model/feature.ts';
import { ModelledGroup } from './modelled-group.ts';
import { attempt } from './operator.ts';
import { type Scenario, scenario } from './scenario.ts';

const STEPS = 80;
const PLAIN = 'mails';
const BATCHED = 'readings';
const TOPICS = [PLAIN, BATCHED];
const ORDERS: ReadonlyArray<readonly Order[]> = [
  ['none', 'none'],
  ['key', 'queue'],
  ['none', 'key'],
  ['queue', 'none'],
];
/** Some keys are words or beginnings of others, and tables shorten the long one. */
const SHARDING_KEYS = ['Acme', 'Acme Europe', 'Bolt', 'long'.repeat(40)];
const KEYS = ['Acme', 'Europe', 'red', 'reddish'];
const CAUSES = ['timeout', 'no such user', 'user is locked'];
/**
 * Without order, a job waits as a check point for the first of these times, and as a delayed retry in the timer for the
 * others.
 */
const WAITS_MS = [0.75 * HOUR_MS, 2 * HOUR_MS, 2 * HOUR_MS, 3 * HOUR_MS];
/** A consumer's progress is saved and copied after this time. An earlier crash may repeat it. */
const SAVED_MS = 6000;

type SentIds = Readonly<Record<'msgIds' | 'offsetMsgIds', readonly string[]>>;

class OperatedJobs {
  changedJobs = 0;
  changedLetters = 0;
  readonly #s: Scenario;
  readonly #random: SeededRandom;
  readonly #producer: Producer;
  readonly #groups: readonly ModelledGroup[];
  readonly #sent: Sent[] = [];
  /** All waits count from here. So many retries are due in the same second, as with an HTTP header `Retry-After`. */
  #baseMs = 0;

  constructor(s: Scenario, seed: number) {
    this.#s = s;
    this.#random = new SeededRandom(seed);
    this.#producer = new Producer({ ...s.clientOptions(), group: 'jobs' });
    this.#groups = ORDERS[seed % ORDERS.length]!.map((order, at) => new ModelledGroup(s, `group${at}-${order}`, order));
  }

  async run(): Promise<void> {
    await createTopic(this.#s, PLAIN, 2);
    await createTopic(this.#s, BATCHED, 2, '+queue.type=BatchCQ');
    for (const group of this.#groups) await group.create();
    await this.#producer.start();
    this.#restartWaits();
    const steps: Array<[weight: number, step: () => Promise<unknown>]> = [
      [4, () => this.#send()],
      [6, () => this.#consume()],
      [6, () => this.#outage()],
      [8, () => this.#act(this.#pick(this.#groups))],
      [5, () => this.#actSideBySide()],
      [5, () => this.#actOnLetters()],
      [4, () => this.#reset()],
      [1, () => this.#passHours()],
      [1, () => this.#loseMaster()],
      [2, () => this.#actAndLoseMaster()],
      [1, () => this.#actAndTruncate()],
    ];
    const lottery = steps.flatMap(([weight, step]) => Array<typeof step>(weight).fill(step));
    for (let i = 0; i < STEPS; i++) {
      const step = this.#pick(lottery);
      await step();
      await this.#compare(`step ${i}, ${step}`);
    }
    await this.#drain();
  }

  #pick<T>(items: readonly T[]): T {
    return pick(this.#random, items);
  }

  #oneIn(count: number): boolean {
    return this.#random.int(count) === 0;
  }

  async #compare(step: string): Promise<void> {
    for (const group of this.#groups) await group.compare(step);
  }

  // --- The application

  async #send(topic = this.#pick(TOPICS)): Promise<void> {
    const queueId = this.#random.int(2);
    const messages = Array.from({ length: 1 + this.#random.int(4) }, (_, at) => {
      const sharding = this.#oneIn(5) ? {} : { shardingKey: this.#pick(SHARDING_KEYS) };
      return { topic, body: `m${this.#sent.length + at}`, ...sharding, keys: KEYS.filter(() => this.#oneIn(3)) };
    });
    const options = { queue: queueOf(topic, queueId) };
    const { msgIds, offsetMsgIds } = await this.#s.until(async () => {
      const end = internalsOf(await this.#s.master()).store.maxOffsetInQueue(topic, queueId);
      return (await attempt(this.#producer.sendBatch(messages, options))) ?? (await this.#idsFrom(topic, queueId, end));
    });
    for (const [at, message] of messages.entries()) {
      // The members of a batch record have no offset message ids of their own.
      const offsetIds = new Set(topic === PLAIN ? [offsetMsgIds[at]!] : []);
      const sent = { ...message, queueId, msgId: msgIds[at]!, offsetIds };
      this.#s.trace(`sent ${JSON.stringify(sent)}`);
      this.#sent.push(sent);
      for (const { model } of this.#groups) model.send(sent);
    }
  }

  /**
   * A send can fail although it is stored, such as when its producer closes the connection to a former master. This returns
   * the ids of the messages that a queue has from `offset` on, or undefined if it has none.
   */
  async #idsFrom(topic: string, queueId: number, offset: number): Promise<SentIds | undefined> {
    await this.#s.time.sleep(1000);
    const { store } = internalsOf(await this.#s.master());
    const stored: StoredMessage[] = [];
    for await (const batch of batchesFrom(store, topic, queueId, offset)) stored.push(...batch);
    if (stored.length === 0) return undefined;
    return { msgIds: stored.map((one) => one.messageId), offsetMsgIds: stored.map((one) => one.offsetMessageId) };
  }

  /** Pops a few jobs. Each running job then succeeds, fails or goes on. */
  async #consume(): Promise<void> {
    const group = this.#pick(this.#groups);
    await group.popOnce(this.#pick(TOPICS), 1 + this.#random.int(5));
    for (const job of group.model.in('running')) {
      if (this.#oneIn(3)) await group.acknowledge(job);
      else if (group.model.order === 'none' && this.#oneIn(5)) await group.acknowledgeLate(job, this.#dueMs());
      else if (this.#oneIn(2)) await group.fail(job, this.#pick(CAUSES), this.#dueMs());
    }
  }

  /** New messages arrive, and the groups fail all that they can get until the same second. */
  async #outage(topic = this.#pick(TOPICS), groups = this.#groups): Promise<void> {
    await this.#send(topic);
    const dueMs = this.#dueMs();
    for (const group of groups) {
      for (const job of await group.popAll(topic)) await group.fail(job, this.#pick(CAUSES), dueMs);
    }
  }

  #dueMs(): number {
    return this.#baseMs + this.#pick(WAITS_MS);
  }

  #restartWaits(): void {
    this.#baseMs = Math.floor(this.#s.time.now / 1000) * 1000 + 500;
  }

  /** Ends the running jobs, and lets all waiting ones become due. */
  async #passHours(): Promise<void> {
    for (const group of this.#groups) for (const job of group.model.in('running')) await group.acknowledge(job);
    this.#s.time.skip(4 * HOUR_MS);
    await this.#s.time.sleep(REVIVED_MS);
    this.#restartWaits();
    for (const { model } of this.#groups) for (const job of model.in('waiting')) model.makeDue(job);
  }

  // --- The operator

  /** Most names and errors are taken from the group's jobs, so that most selections find something. */
  #selection({ model }: ModelledGroup, jobs: readonly Letter[] = model.select({})): JobActionOptions {
    const someId = (): string => {
      const message = jobs.length > 0 && !this.#oneIn(5) ? this.#pick(jobs).message : this.#pick(this.#sent);
      return message === undefined ? 'F'.repeat(32) : this.#pick([message.msgId, ...message.offsetIds]);
    };
    const someKey = (): string => this.#pick([...SHARDING_KEYS, ...KEYS, 'nobody']);
    const someKind = (): string => {
      const cause = this.#pick(CAUSES);
      return this.#pick([`${cause} in request #`, cause, ...jobs.slice(-2).flatMap(({ error }) => error ?? [])]);
    };
    return {
      ...(this.#oneIn(3) && { topic: this.#pick(TOPICS) }),
      ...(this.#oneIn(5) && { state: this.#pick(['waiting', 'waiting', 'running'] as const) }),
      ...(this.#oneIn(4) && { error: this.#pick([...CAUSES, 'USER']) }),
      ...(this.#oneIn(6) && { kind: someKind() }),
      ...(this.#oneIn(4) && { limit: 1 + this.#random.int(3) }),
      ...(this.#oneIn(6) && { msgId: someId() }),
      ...(this.#oneIn(6) && { msgIds: [someId(), someId()] }),
      ...(this.#oneIn(4) && { key: someKey() }),
      ...(this.#oneIn(6) && { keys: [someKey(), someKey()] }),
      ...(this.#oneIn(8) && { shardingKey: someKey() }),
      ...(this.#oneIn(8) && { shardingKeys: [someKey(), this.#pick(SHARDING_KEYS)] }),
    };
  }

  async #act(group: ModelledGroup, options = this.#selection(group)): Promise<number> {
    const changed = await group.act(this.#pick(JOB_ACTIONS), options);
    this.changedJobs += changed;
    return changed;
  }

  async #actSideBySide(): Promise<void> {
    const options = this.#selection(this.#pick(this.#groups));
    await Promise.all(this.#groups.map((group) => this.#act(group, options)));
  }

  /** Replays or drops dead letters: alone, beside a replay of all of them, before a failover, or at a master that is cut off. */
  async #actOnLetters(): Promise<void> {
    const group = this.#pick(this.#groups);
    const { model } = group;
    const action = this.#pick(['retry', 'retry', 'drop'] as const);
    const way = this.#pick(['alone', 'alone', 'alone', 'beside a replay', 'failover', 'cut off'] as const);
    // Both groups read the topic now, so a replay reaches the group through a retry topic.
    for (const topic of TOPICS) await this.#outage(topic);
    await group.act('dead-letter', { limit: 5 });
    if (way === 'failover' || way === 'cut off') await this.#s.time.sleep(SAVED_MS);
    if (way === 'beside a replay') await group.actBesideReplay(action, this.#pick(CAUSES));
    else if (way === 'cut off') {
      await truncateMaster(this.#s, this.#random, async (master) => {
        const scope = { requests: this.#s.operator.requests, masters: [addressOf(master)], group: group.name };
        const result = await attempt(changeJobs(scope, action, { state: 'dead' }));
        if (result !== undefined) for (const letter of model.letters) model.settle(action, letter);
      });
    } else this.changedLetters += await group.actOnLetters(action, this.#selection(group, model.letters));
    if (way === 'failover') await loseMaster(this.#s, this.#random);
    await group.finishReplays();
  }

  #reset(): Promise<void> {
    const group = this.#pick(this.#groups);
    const topic = this.#pick(TOPICS);
    const to = this.#pick(['start', 'end', 'end'] as const);
    const dropsRetries = !this.#oneIn(3);
    if (this.#oneIn(3)) return group.reset(topic, to, dropsRetries);
    return group.resetUnderLoad(topic, to, dropsRetries, this.#dueMs());
  }

  // --- Faults

  async #loseMaster(): Promise<void> {
    await this.#s.time.sleep(SAVED_MS);
    await loseMaster(this.#s, this.#random);
  }

  /** The master is lost right after an action, and before it would have saved the pops of those jobs by itself. */
  async #actAndLoseMaster(): Promise<void> {
    const group = this.#pick(this.#groups);
    const topic = this.#pick(TOPICS);
    await this.#s.time.sleep(SAVED_MS);
    await this.#outage(topic, [group]);
    if ((await this.#act(group, { topic })) === 0) await this.#s.time.sleep(SAVED_MS);
    await loseMaster(this.#s, this.#random);
  }

  /** An action reaches a master that its replicas no longer hear. It must fail, since the next master lacks it. */
  async #actAndTruncate(): Promise<void> {
    const { name: group, model } = this.#pick(this.#groups);
    const action = this.#pick(JOB_ACTIONS);
    const waiting: Job[] = model.in('waiting');
    await this.#s.time.sleep(SAVED_MS);
    await truncateMaster(this.#s, this.#random, async (master) => {
      const scope = { requests: this.#s.operator.requests, masters: [addressOf(master)], group };
      const result = await attempt(changeJobs(scope, action));
      this.#s.trace(`${action} of ${group} at a master that is cut off: ${JSON.stringify(result)}`);
      if (result !== undefined) for (const job of waiting) model.act(action, job);
    });
  }

  // --- The end

  /** Every job that is left runs once, and no other comes, not even at the time for which it had once waited. */
  async #drain(): Promise<void> {
    for (let round = 0; round < 2; round++) {
      await this.#passHours();
      await this.#compare('the last waits');
      for (const group of this.#groups) {
        for (const topic of TOPICS) {
          for (let jobs = await group.popAll(topic); jobs.length > 0; jobs = await group.popAll(topic)) {
            for (const job of jobs) await group.acknowledge(job);
          }
        }
        assert.deepEqual(group.model.jobs, []);
      }
    }
  }
}

for (let seed = 0; seed < seedCount(20); seed++) {
  const options = { mode: 'controller', settings: { fileReservedTime: '1000' } } as const;
  scenario(`an action changes exactly the jobs that were named, seed ${seed}`, options, async (s) => {
    const world = new OperatedJobs(s, seed);
    await world.run();
    assert.ok(world.changedJobs > 0 && world.changedLetters > 0, 'the actions have changed jobs and dead letters');
  });
}
