// What the producers and consumers of one broker share. It outlasts their connections, which end with each turn.

import { setTimeout as delay } from 'node:timers/promises';
import { Caller } from '../load/caller.ts';
import type { Target } from '../throughput/workloads.ts';
import { Ledger } from './ledger.ts';
import { Traffic } from './traffic.ts';

const MAX_WAIT_MS = 90_000;

export class Scene {
  /** This many acknowledgements and failures are not answered yet. */
  settling = 0;
  readonly ledger: Ledger = new Ledger();
  readonly traffic: Traffic = new Traffic();
  readonly brokerName: string;
  readonly pid: number;
  readonly #addr: string;
  readonly #places = new Map<string, { offset: number }>();
  readonly #callers: Caller[] = [];
  #failure: Error | undefined;

  constructor({ addr, brokerName, pid }: Target) {
    this.#addr = addr;
    this.brokerName = brokerName;
    this.pid = pid;
  }

  connect(): Caller {
    const caller = new Caller(this.#addr, (error) => {
      this.#failure ??= error;
    });
    this.#callers.push(caller);
    return caller;
  }

  disconnect(): void {
    for (const caller of this.#callers.splice(0)) caller.close();
  }

  /** Returns where a group pulls next. */
  placeOf(group: string, topic: string, queueId: number): { offset: number } {
    const key = `${group} ${topic} ${queueId}`;
    return this.#places.getOrInsertComputed(key, () => ({ offset: 0 }));
  }

  /** @throws if a connection has failed, or messages stay away. */
  async until(holds: () => boolean): Promise<void> {
    for (const end = performance.now() + MAX_WAIT_MS; ; await delay(10)) {
      if (this.#failure !== undefined) throw this.#failure;
      if (holds()) return;
      if (performance.now() > end) throw new Error(this.ledger.describeUnfinished());
    }
  }
}
