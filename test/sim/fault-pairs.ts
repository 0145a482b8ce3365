// Strikes a running store with two faults in turn. Then it closes the store, cuts the power, and starts again. The
// seed decides the order in which the disk's operations end, and what the power failure keeps.

import assert from 'node:assert/strict';
import { GantryError, InvariantError } from '../../src/common/index.ts';
import type { FaultRule } from '../../src/io/index.ts';
import { isStored, type MessageStoreConfig, PutMessageStatus } from '../../src/store/index.ts';
import { query, ROOT } from './engine.ts';
import { SmallStore } from './small-store.ts';

const LASTING = Number.POSITIVE_INFINITY;
/** The place of logicsPhysicalOffset in the file `checkpoint`. */
const CHECKPOINT_OFFSET_AT = 40;

const FAULTS: Record<string, (run: FaultyRun) => void> = {
  'full disk': (run) => run.fillDisk(),
  'failing writes of the log': (run) =>
    run.fail({ operation: 'write', path: 'commitlog', times: LASTING, keepBytes: 300 }),
  'one failed write of the log': (run) => run.fail({ operation: 'write', path: 'commitlog', keepBytes: 900 }),
  'failed sync of the log': (run) => run.fail({ operation: 'sync', path: 'commitlog' }),
  'no new file for the log': (run) => run.fail({ operation: 'createSized', path: 'commitlog', times: LASTING }),
  'failing writes of the queues': (run) => run.fail({ operation: 'write', path: 'consumequeue', times: LASTING }),
  'failed sync of the queues': (run) => run.fail({ operation: 'sync', path: 'consumequeue' }),
  'failing writes of the index': (run) => run.fail({ operation: 'write', path: '/index', times: LASTING }),
  'failed sync of the index': (run) => run.fail({ operation: 'sync', path: '/index' }),
  'failing writes of the checkpoint': (run) => run.fail({ operation: 'write', path: 'checkpoint', times: LASTING }),
  'hanging syncs of the log': (run) => run.holdSyncs(),
  truncation: (run) => run.truncate(),
  'broken invariant': (run) => run.halt(),
};

type Mode = 'ASYNC_FLUSH' | 'SYNC_FLUSH' | 'pool';

const MODES: Record<Mode, Partial<MessageStoreConfig>> = {
  ASYNC_FLUSH: { flushDiskType: 'ASYNC_FLUSH' },
  SYNC_FLUSH: { flushDiskType: 'SYNC_FLUSH' },
  pool: { flushDiskType: 'ASYNC_FLUSH', transientStorePoolEnable: true },
};

export interface Plan {
  /** Keys of FAULTS. */
  readonly faults: readonly string[];
  readonly mode: Mode;
  /** Whether the disk works again before the store is closed. */
  readonly recovers: boolean;
}

const FAULT_NAMES = Object.keys(FAULTS);
export const MODE_NAMES = Object.keys(MODES) as Mode[];

/** Every combination. */
export const PLANS: readonly Plan[] = FAULT_NAMES.flatMap((first) =>
  FAULT_NAMES.flatMap((second) =>
    MODE_NAMES.flatMap((mode) => [true, false].map((recovers) => ({ faults: [first, second], mode, recovers }))),
  ),
);

interface Sent {
  readonly id: number;
  /** The physical offset, or -1 if the store has refused the message at once. */
  readonly offset: number;
  status: PutMessageStatus | undefined;
  truncation?: 'begun' | 'done';
}

class FaultyRun {
  readonly #small: SmallStore;
  readonly #sent: Sent[] = [];
  readonly #repairs: Array<() => void> = [];
  readonly #holds: Array<{ end(): void }> = [];
  #isTruncating = false;
  #isHalted = false;

  constructor(small: SmallStore) {
    this.#small = small;
  }

  // --- Faults

  fail(rule: FaultRule): void {
    const fault = this.#small.fs.fail(rule);
    this.#repairs.push(() => fault.clear());
  }

  fillDisk(): void {
    this.#small.fs.fillAfter(0);
    this.#repairs.push(() => this.#small.fs.freeSpace());
  }

  holdSyncs(): void {
    this.#holds.push(this.#small.fs.hold('sync', 'commitlog'));
  }

  halt(): void {
    this.#isHalted = true;
    this.#small.failStop.fail(new InvariantError('the test has broken an invariant'));
  }

  /** Truncates the log at the third acknowledged message from the end. */
  truncate(): void {
    if (this.#isTruncating) return;
    const { offset } = this.#sent.filter((sent) => sent.status === PutMessageStatus.PUT_OK && !sent.truncation).at(-3)!;
    const dropped = this.#sent.filter((sent) => sent.offset >= offset);
    for (const sent of dropped) sent.truncation ??= 'begun';
    this.#isTruncating = true;
    void this.#small.store
      .truncateTo(offset)
      .then(
        (isDone) => {
          if (isDone) for (const sent of dropped) sent.truncation = 'done';
        },
        (error: unknown) => assert.ok(error instanceof GantryError, String(error)),
      )
      .finally(() => (this.#isTruncating = false));
  }

  // --- Steps

  /** Sends four messages every half second, except during a truncation. */
  async work(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 500) {
      for (let n = 0; n < 4 && !this.#isTruncating; n++) this.#send();
      await this.#pass(500);
    }
  }

  #send(): void {
    const id = this.#sent.length;
    const { status, wroteOffset, wroteBytes } = this.#small.put({ body: String(id).padEnd(700), keys: `k${id}` });
    if (status !== PutMessageStatus.PUT_OK) return void this.#sent.push({ id, offset: -1, status });
    const sent: Sent = { id, offset: wroteOffset, status: undefined };
    this.#sent.push(sent);
    this.#small.store.whenDurable(wroteOffset + wroteBytes, true, (answer) => (sent.status = answer));
  }

  async #pass(ms: number): Promise<void> {
    const { world } = this.#small;
    for (let passed = 0; passed < ms; passed += 250) {
      // A truncation that waits for a hanging sync asks in every turn, so the number of turns is limited.
      for (let turns = 0; turns < 30 && ((await world.soon()) || world.waiting > 0); turns++) {
        while (await world.complete());
      }
      await world.advance(250);
    }
  }

  /** Asserts that each report names the part that has failed. */
  checkReports(plan: Plan): void {
    const { store, failStop } = this.#small;
    assert.doesNotMatch(store.statistics.troubles.queues ?? '', /commitlog/, 'the queues are blamed for the log');
    if (!plan.faults.includes('failed sync of the log')) {
      assert.doesNotMatch(store.unwritableReason ?? '', /a sync of the CommitLog failed/);
    }
    assert.equal(failStop.failure !== undefined, this.#isHalted, failStop.failure?.message);
    if (this.#isHalted) assert.equal(store.failure?.code, 'INVARIANT');
  }

  endHolds(): void {
    for (const hold of this.#holds) hold.end();
  }

  /** Repairs the disk, and asserts that sends succeed again unless an error was fatal. */
  async recover(): Promise<void> {
    for (const repair of this.#repairs) repair();
    await this.#pass(11_000);
    await this.work(1000);
    await this.#pass(1000);
    assert.equal(this.#isTruncating, false, 'the truncation ends');
    const { store, log } = this.#small;
    if (store.failure === undefined) assert.equal(this.#sent.at(-1)!.status, PutMessageStatus.PUT_OK);
    assert.doesNotMatch(log.lines.map(({ text }) => text).join('\n'), /sends are accepted/);
    this.#checkAnswers();
  }

  #checkAnswers(): void {
    assert.deepEqual(
      this.#sent.filter(({ status }) => status === undefined),
      [],
      'every send has an answer',
    );
  }

  /** Closes the store, and returns how far its log is durable. */
  async close(): Promise<number> {
    const { store, failStop } = this.#small;
    await this.#small.stop();
    this.#checkAnswers();
    assert.equal(failStop.failure !== undefined, this.#isHalted, failStop.failure?.message);
    const { flushed } = store.watermarks;
    for (const repair of this.#repairs) repair();
    const checkpointed = this.#small.bytesOf(`${ROOT}/checkpoint`).readBigInt64BE(CHECKPOINT_OFFSET_AT);
    assert.ok(
      checkpointed <= flushed,
      `the checkpoint is at ${checkpointed}, but the log is durable only to ${flushed}`,
    );
    return flushed;
  }

  /** Asserts that the restarted store has every durable message once, and none that was refused or truncated. */
  async checkMessages(plan: Plan, flushed: number): Promise<void> {
    const { store, world } = this.#small;
    const records = await this.#small.expectQueue(0, store.maxOffsetInQueue('T', 0));
    const ids = records.map(({ body }) => Number(body.toString()));
    const found = new Set(ids);
    assert.equal(found.size, ids.length, 'no message is stored twice');
    for (const { id, offset, status, truncation } of this.#sent) {
      const isDurable = status === PutMessageStatus.PUT_OK && (plan.mode === 'SYNC_FLUSH' || offset < flushed);
      if (isDurable && truncation === undefined) assert.ok(found.has(id), `message ${id} is lost`);
      // The fate of a message whose sync has failed is unknown.
      const isRefused = !isStored(status!) && status !== PutMessageStatus.UNKNOWN_ERROR;
      if (truncation === 'done' || isRefused) assert.ok(!found.has(id), `message ${id} has come back`);
    }
    for (const id of [ids[0], ids.at(-1)]) {
      assert.equal((await query(world, store, 'T', `k${id}`)).length, 1, `the key of message ${id} is found`);
    }
  }
}

export async function runFaults(plan: Plan, seed: number): Promise<void> {
  const small = await SmallStore.create({ flushConsumeQueueThoroughInterval: 2000, ...MODES[plan.mode] }, seed);
  const run = new FaultyRun(small);
  await run.work(2500);
  for (const fault of plan.faults) {
    FAULTS[fault]!(run);
    await run.work(3000);
    run.checkReports(plan);
  }
  run.endHolds();
  if (plan.recovers) await run.recover();
  const flushed = await run.close();
  // Without a seed, the power failure keeps nothing that was not synced.
  small.powerCut(seed < PLANS.length ? undefined : seed);
  await small.start();
  await run.checkMessages(plan, flushed);

  // A rebuild of the queues reads the whole log, and so finds a hole that the start has skipped.
  await small.sendMany(30, () => ({ body: Buffer.alloc(700) }));
  const end = small.store.maxOffsetInQueue('T', 0, false);
  await small.stop();
  small.fs.removeTree(`${ROOT}/consumequeue`);
  await small.start();
  assert.equal(small.store.maxOffsetInQueue('T', 0), end, 'the rebuilt queue is whole');
}
