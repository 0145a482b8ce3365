// Starts the background services of an assembled broker, and stops the whole broker.
//
// The order of a stop matters. The broker first leaves the name servers, so that clients go to other brokers. It then
// answers the requests in progress, stops its services and closes the store. Consumer offsets are saved last, after the
// messages that they refer to.

import type { Timer } from '../common/index.ts';
import { requireSaved } from '../common/index.ts';
import { waitForClientsToLeave, watchCertificates } from '../remoting/index.ts';
import type { BrokerParts } from './assemble-broker.ts';
import { type ConfigManager, saveInTurn } from './base/config-manager.ts';

/** A stop waits this long for requests in progress. */
const STOP_GRACE_MS = 1500;
/** As in RocketMQ, filters that no group uses any more are removed this often. */
const FILTER_PERIOD_MS = 10_000;

interface Service {
  start(): void;
  /** When this is done, the service stores no more messages. */
  stop(): void | Promise<void>;
  /** Saves the service's progress. Called after the store has closed, whether or not its last sync succeeded. */
  close?(): void | Promise<void>;
}

export class BrokerLifecycle {
  readonly #parts: BrokerParts;
  /** The services start in this order, and stop in reverse. */
  readonly #services: readonly Service[];
  readonly #timers: Timer[] = [];
  #stopping: Promise<void> | undefined;
  #halting: Promise<void> | undefined;
  /** Counts the steps of the stop that are done. */
  #stopSteps = 0;

  constructor(parts: BrokerParts) {
    const { context, hold } = parts;
    this.#parts = parts;
    this.#services = [
      context.consumers,
      context.producers,
      context.stats,
      context.watch,
      context.traffic,
      context.role,
      context.coldData,
      context.keeping,
      ...(context.backup === undefined ? [] : [context.backup.cold]),
      context.broadcasts,
      context.doubleWriteCheck,
      context.slowConsumers,
      context.lite,
      context.mappingCleaner,
      ...(parts.superUsers === undefined ? [] : [parts.superUsers]),
      hold,
      context.orders,
    ];
  }

  get stopSteps(): number {
    return this.#stopSteps;
  }

  /** Stops the whole broker. A second call returns the same promise. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop().finally(this.#parts.releaseStore);
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const { client, context, hold, registration, server } = this.#parts;
    if (context.settings.value('enableShutdownGracefully') === true && context.failStop.failure === undefined) {
      // Replication keeps running during this wait, so that a master learns if an election has replaced it.
      await registration.stop();
      await waitForClientsToLeave(context.settings, { ...context, clock: context.peerClock }, () => this.#stopSteps++);
    }
    this.#parts.replication?.stop();
    this.#parts.ledger?.stop();
    this.#parts.nameServerList.stop();
    await registration.stop();
    this.#stopSteps++;
    // Requests that wait for messages are dropped first, so that closing the server need not wait for them.
    hold.stop();
    context.orders.stop();
    context.pop.stopWaiting();
    context.lite.hold.stop();
    context.quotas.deliveries.stop();
    context.coldData.stop();
    context.members.stop();
    await server.close(STOP_GRACE_MS);
    this.#stopSteps++;
    await context.backup?.uploadLast();
    await (this.#halting ?? this.stopServices());
    this.#stopSteps++;
    await this.#parts.replication?.close();
    await this.#parts.ledger?.close();
    await context.state.idle();
    await context.store.close();
    this.#stopSteps++;
    if (context.failStop.failure === undefined) await this.#saveLast();
    else {
      context.timer.release();
      await context.pop.close();
    }
    context.backup?.close();
    await this.#parts.tables.close();
    await client.close();
    requireSaved(context.findings);
  }

  /** Ends all background work after a broken invariant. The port stays open, so that clients learn the reason. */
  halt(): Promise<void> | undefined {
    (this.#parts.replication ?? this.#parts.ledger)?.stop();
    if (this.#stopping === undefined) this.#halting = this.stopServices();
    return this.#halting;
  }

  /** Progress and offsets are saved last: they must not be ahead of the messages that are on disk (I5). */
  async #saveLast(): Promise<void> {
    const { context } = this.#parts;
    for (const service of this.#services) await service.close?.();
    context.orders.clean();
    await Promise.all(context.state.tables.map((table) => table.persistLast()));
  }

  startServices(): void {
    const { clock, config, filters, findings, limits, orders, peerClock, schedule, state } = this.#parts.context;
    const savedElsewhere: ConfigManager[] = [filters, orders, orders.byKey, schedule.offsets];
    const tables = state.tables.filter((table) => !savedElsewhere.includes(table));
    // A master's duties save these. They stop when it becomes a slave, which a full disk can cause.
    const { timer, transactions } = this.#parts.context;
    const ofDuties: ConfigManager[] = [schedule.offsets, timer.metrics, transactions.metrics];
    for (const service of this.#services) service.start();
    this.#timers.push(
      ...watchCertificates(this.#parts.server.tls, peerClock, findings),
      clock.every(config.flushConsumerOffsetInterval, () => {
        limits.tidy();
        // Only the consumer offsets depend on this timer. The other tables are saved when they change, and are listed
        // here so that a failed save is repeated.
        // Open keys come first, because they are dropped if they are ahead of their group's offset.
        void saveInTurn([orders.byKey, ...tables, ...ofDuties.filter(({ hasFailed }) => hasFailed)]);
      }),
      clock.every(FILTER_PERIOD_MS, () => {
        for (const table of [filters, orders]) table.clean();
        void saveInTurn([filters, orders]);
      }),
    );
  }

  /** Stops the timers and the services. A failed start calls this in place of `stop`. */
  async stopServices(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#parts.tier?.close();
    this.#parts.spread.stop();
    this.#parts.context.definitions.stop();
    this.#parts.routes.stop();
    for (const service of this.#services.toReversed()) {
      await service.stop();
      this.#stopSteps++;
    }
  }
}
