// The services that write messages by themselves: delay levels, timer, transaction checks and the return of popped
// messages. Only one broker of a group may run them. RocketMQ: changeSpecialServiceStatus.

import type { BrokerContext } from '../broker-context.ts';
import { Escape } from './escape.ts';
import { escapeHalves } from './escape-halves.ts';
import { type EscapeParts, EscapeSender } from './escape-sender.ts';
import type { Rounds } from './rounds.ts';

/** `acting`: a master's duties, with their messages sent to other brokers. `slave`: only the timer, which follows. */
export type DutySet = 'master' | 'acting' | 'slave';

export type DutyParts = EscapeParts &
  Pick<BrokerContext, 'logger' | 'store' | 'offsets' | 'schedule' | 'transactions' | 'timer' | 'pop' | 'revive'>;

export class Duties {
  readonly #parts: DutyParts;
  #set: DutySet | undefined;
  #escapes: Escape[] = [];
  #halves: Rounds | undefined;

  constructor(parts: DutyParts) {
    this.#parts = parts;
  }

  start(set: DutySet): void {
    const { pop, revive, schedule, timer, transactions } = this.#parts;
    this.#set = set;
    if (set === 'slave') return timer.follow();
    if (set === 'acting') this.#escape();
    schedule.start();
    if (set === 'master') transactions.start();
    timer.start();
    pop.start();
    revive.start();
  }

  /** Runs another set of duties. `between` is called when the old ones have stopped, right before the new ones start. */
  async change(set: DutySet, between?: () => void): Promise<void> {
    if (set === this.#set) return between?.();
    await this.stop();
    this.#forget();
    between?.();
    this.start(set);
  }

  async stop(): Promise<void> {
    const { pop, revive, schedule, timer, transactions } = this.#parts;
    this.#halves?.stop();
    await Promise.all(this.#escapes.map((one) => one.stop()));
    await revive.stop();
    pop.stop();
    await timer.stop();
    await transactions.stop();
    schedule.stop();
    // Pops whose check points have reached no other broker are undone.
    if (this.#set === 'acting') pop.queues.cut(pop.revive.log.watermarks.flushed);
  }

  async close(): Promise<void> {
    const { pop, revive, schedule, timer, transactions } = this.#parts;
    for (const service of [schedule, transactions, timer, revive, pop]) await service.close();
  }

  /** A master that comes back takes a slave's progress only if its version is newer than the master's own. */
  markProgressNewer(): void {
    const { offsets, schedule, timer } = this.#parts;
    for (const version of [offsets.dataVersion, schedule.offsets.dataVersion, timer.dataVersion]) {
      if (version !== undefined) version.stateVersion++;
    }
  }

  /** Each service gets a queue of its own, so that a message that no broker takes holds up only that service. */
  #escape(): void {
    const { logger, peerClock, pop, schedule, timer } = this.#parts;
    const sender = new EscapeSender(this.#parts);
    for (const log of [schedule.log, timer.log, pop.revive.log]) {
      // Clients wait for the records of pops, and need a quick answer.
      const sink = new Escape(peerClock, logger, (message) => sender.send(message), log === pop.revive.log);
      log.sink = sink;
      this.#escapes.push(sink);
    }
    this.#halves = escapeHalves(this.#parts, sender);
  }

  /** Drops what the services hold in memory. Another broker continues their work, so it would be out of date. */
  #forget(): void {
    const { pop, revive, schedule, store, timer, transactions } = this.#parts;
    for (const service of [schedule, transactions, pop.queues, revive]) service.forget();
    for (const log of [schedule.log, timer.log, pop.revive.log]) log.sink = store;
    this.#escapes = [];
  }
}
