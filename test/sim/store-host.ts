// Simulates the surroundings of a store: one disk that survives, and for each run of the process a fresh clock and a
// fresh queue of completions. One seed decides everything, and no real time, disk or timer takes part.

import { setImmediate as turn } from 'node:timers/promises';
import { type Clock, FakeClock, GantryError, type Random, SeededRandom } from '../../src/common/index.ts';
import { simulatedCopyLane } from '../../src/io/copy-lane.test.support.ts';
import { type FileSystem, MemoryFileSystem, type Operation } from '../../src/io/index.ts';
import { simulatedSyncMany } from '../../src/io/sync-many.test.support.ts';

/** Thrown to unwind whatever was going on when the power went. */
export class PowerLost extends Error {}

/** After so many steps, something that should have happened is taken never to happen. */
/** Turns of the loop in which nothing ends on the disk, one after the other. */
const MAX_TURNS = 500;
const MAX_STEPS = 20_000;

export class StoreHost {
  readonly random: Random;
  readonly fs: MemoryFileSystem;
  /** The simulation moves this clock. */
  #time: FakeClock = new FakeClock(1_700_000_000_000, { manual: true });
  /** The store sees this clock. It adds the time that synchronous calls have taken. */
  readonly clock: Clock;
  #stalled = 0;
  #runNumber = 0;
  #tasks: Array<() => void> = [];
  #stall: ((operation: Operation, path: string) => void) | undefined;
  /** Sees every operation on the disk, also those of later runs. */
  watch: ((operation: Operation, path: string) => void) | undefined;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    const disk = this.random.int(0x7fffffff);
    this.clock = {
      now: () => this.#time.now() + this.#stalled,
      monotonic: () => this.#time.monotonic() + this.#stalled,
      after: (ms, fn) => this.#time.after(ms, fn),
      every: (ms, fn) => this.#time.every(ms, fn),
      soon: (fn) => this.#time.soon(fn),
    };
    this.fs = new MemoryFileSystem({
      clock: this.clock,
      random: new SeededRandom(disk),
      schedule: (task) => this.#tasks.push(task),
      directories: ['/store'],
    });
    const cores = new SeededRandom(disk);
    (this.fs as FileSystem).openCopyLane = () =>
      simulatedCopyLane(
        () => cores.int(2) === 0,
        (length) => (cores.int(8) === 0 ? 1 + cores.int(length) : length),
      );
    (this.fs as FileSystem).syncMany = simulatedSyncMany(this.fs, () => cores.int(4) > 0);
    this.fs.onOperation = (operation, path) => {
      this.#stall?.(operation, path);
      this.watch?.(operation, path);
    };
  }

  /** Begins a new process. What the old one waited for never comes, and some time has passed. */
  newProcess(): void {
    this.#time = new FakeClock(this.clock.now() + 1 + this.random.int(5000), { manual: true });
    this.#stalled = 0;
    this.#runNumber++;
    this.#tasks = [];
    this.#stall = undefined;
  }

  /**
   * Returns the disk for the present process. Promises of an earlier process that run on must not touch it any more.
   */
  diskOfThisProcess(): FileSystem {
    const run = this.#runNumber;
    return new Proxy(this.fs, {
      get: (fs, name) => {
        const value: unknown = Reflect.get(fs, name, fs);
        if (typeof value !== 'function') return value;
        return (...args: unknown[]): unknown => {
          if (run !== this.#runNumber) throw new GantryError('IO', `${String(name)}: the process is gone`);
          return Reflect.apply(value, fs, args);
        };
      },
    });
  }

  /** Sets the wall clock forward or back. No timer notices that. */
  jump(ms: number): void {
    this.#time.jump(ms);
  }

  /** Makes the next synchronous operation on a path take so many milliseconds, in which nothing else happens. */
  stall(operation: Operation, path: string, ms: number): void {
    this.#stall = (attempted, where) => {
      if (attempted !== operation || !where.includes(path)) return;
      this.#stalled += ms;
      this.#stall = undefined;
    };
  }

  /** A copy of the disk as programs see it, in the same world. */
  copyDisk(): MemoryFileSystem {
    return this.fs.clone({ schedule: (task) => this.#tasks.push(task) });
  }

  /** Completions that wait. */
  get waiting(): number {
    return this.#tasks.length;
  }

  /** Lets any one waiting completion happen. Returns false if there is none. */
  async complete(): Promise<boolean> {
    if (this.#tasks.length === 0) return false;
    const index = this.random.int(this.#tasks.length);
    const task = this.#tasks[index]!;
    this.#tasks[index] = this.#tasks[this.#tasks.length - 1]!;
    this.#tasks.pop();
    await this.#run(task);
    return true;
  }

  /** Ends the current turn of the loop. Returns false if there was nothing to do. */
  async soon(): Promise<boolean> {
    let ran = false;
    await this.#run(() => {
      ran = this.#time.runSoon();
    });
    return ran;
  }

  async advance(ms: number): Promise<void> {
    await this.#run(() => this.#time.advance(ms));
  }

  /** Does `fn`, lets promises settle, and notices a power cut, whatever came of it. */
  async #run(fn: () => void): Promise<void> {
    try {
      fn();
    } catch (error) {
      if (!this.fs.isDown) throw error;
    }
    await turn();
    this.checkPower();
  }

  /** @throws PowerLost */
  checkPower(): void {
    if (this.fs.isDown) throw new PowerLost('the power is off');
  }

  /** Runs the simulation until `condition` holds. Time advances when there is no work left, or the work only spins. */
  async until(condition: () => boolean, what: string): Promise<void> {
    let turns = 0;
    await turn();
    for (let step = 0; step < MAX_STEPS; step++) {
      this.checkPower();
      if (condition()) return;
      if (await this.complete()) {
        turns = 0;
        continue;
      }
      if (++turns < MAX_TURNS && (await this.soon())) continue;
      turns = 0;
      await this.advance(1 + this.random.int(100));
    }
    throw new Error(`this never happens: ${what}`);
  }

  /** Does the same as `until` for a promise. A rejection caused by a power cut becomes PowerLost. */
  async settle<T>(promise: Promise<T>, what: string): Promise<T> {
    let outcome: { value: T } | { error: unknown } | undefined;
    promise.then(
      (value) => {
        outcome = { value };
      },
      (error: unknown) => {
        outcome = { error };
      },
    );
    await this.until(() => outcome !== undefined, what);
    if ('error' in outcome!) throw outcome.error;
    return outcome!.value;
  }
}
