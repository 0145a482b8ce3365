// Hands batches to the engine one at a time. Batches that arrive during a write are joined into one.

import { type Engine, joinBatches } from '../database/index.ts';

const GROUP_BYTES = 4 << 20;

class Group {
  readonly batches: Buffer[] = [];
  readonly usesWal: boolean;
  bytes = 0;
  resolve!: () => void;
  reject!: (error: unknown) => void;
  readonly applied = new Promise<void>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });

  constructor(usesWal: boolean) {
    this.usesWal = usesWal;
  }
}

export class WriteQueue {
  readonly #engine: Engine;
  readonly #waiting: Group[] = [];
  #running: Group | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  add(batch: Buffer, usesWal: boolean): Promise<void> {
    let group = this.#waiting.at(-1);
    if (group?.usesWal !== usesWal || group.bytes >= GROUP_BYTES) {
      group = new Group(usesWal);
      this.#waiting.push(group);
    }
    group.batches.push(Buffer.from(batch));
    group.bytes += batch.length;
    if (this.#running === undefined) void this.#run();
    return group.applied;
  }

  /** Waits for all batches added so far. */
  drain(): Promise<void> {
    return (this.#waiting.at(-1) ?? this.#running)?.applied ?? Promise.resolve();
  }

  drainSync(): void {
    if (this.#running === undefined) return;
    this.#engine.finishWrite();
    try {
      for (let group = this.#waiting[0]; group !== undefined; group = this.#waiting[0]) {
        this.#engine.writeSync(joinBatches(group.batches), group.usesWal);
        this.#waiting.shift();
        // Resolve only after the running write, so that callers learn of their writes in order.
        this.#running.applied.then(group.resolve, group.reject);
      }
    } catch (error) {
      this.#failWaiting(error);
      throw error;
    }
  }

  async #run(): Promise<void> {
    for (this.#running = this.#waiting.shift(); this.#running !== undefined; this.#running = this.#waiting.shift()) {
      try {
        await this.#engine.write(joinBatches(this.#running.batches), this.#running.usesWal);
        this.#running.resolve();
      } catch (error) {
        this.#running.reject(error);
        this.#failWaiting(error);
      }
    }
  }

  /** Fails the waiting writes too, because they may build on the batch that failed. */
  #failWaiting(error: unknown): void {
    for (const group of this.#waiting.splice(0)) group.reject(error);
  }
}
