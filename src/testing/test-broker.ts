/// <reference lib="esnext.disposable" preserve="true" />

// Represents a running test broker. It has its addresses, and helpers for messages, progress, time, faults and crashes.

import type { Broker } from '../broker/index.ts';
import { type Message, type MessageContent, Producer, type ReceivedMessage, type SendResult } from '../client/index.ts';
import {
  type Clock,
  checkArgument,
  checkFields,
  GantryError,
  is,
  isRecord,
  type Random,
  type Rules,
  SeededRandom,
  silentLogger,
  systemClock,
  type Warn,
} from '../common/index.ts';
import type { MemoryFileSystem } from '../io/index.ts';
import type { NameServer } from '../namesrv/index.ts';
import { type GrpcProxy, localBrokers } from '../proxy/index.ts';
import { toMs } from './duration.ts';
import { FaultSwitches, type Faults } from './faults.ts';
import { dispatched, messagesOfTopic, type Rest, restOf, topicsOf, waitingRetries } from './progress.ts';
import { makeTopicsReady } from './ready-topics.ts';
import type { MovableClock } from './test-clock.ts';
import { travel } from './time-travel.ts';

/**
 * After a `kill`, the disk keeps everything written. After a `power cut`, the seed decides which unsynced data
 * survives.
 */
export type CrashKind = 'kill' | 'power cut';

/** `publish` takes a body, or a message without its topic. */
export type MessageToPublish = Message['body'] | MessageContent;

/** The options of `waitUntilConsumed`. */
export interface WaitOptions {
  /** Only this topic is waited for. By default, all topics that the group subscribes to or has read count. */
  topic?: string;
  /**
   * The wait fails after this many ms of real time. The default is 4000, so that it fails with a reason before most
   * test runners time out.
   */
  timeoutMs?: number;
}

/** @internal */
export interface TestBrokerDependencies {
  readonly broker: Broker;
  readonly proxy: GrpcProxy;
  readonly nameServer: NameServer | undefined;
  readonly namesrvAddress: string;
  readonly disk: MemoryFileSystem | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly faults: Partial<Faults>;
  /** Warns the test of a harmless mistake in an argument. */
  readonly warn: Warn;
  /** Starts another broker on a port and a disk. */
  readonly start: (port: number, disk: MemoryFileSystem | undefined) => Promise<Broker>;
}

const WAIT_RULES: Rules<WaitOptions> = { topic: is.text, timeoutMs: is.number() };
const CRASH_KIND = is.oneOf('kill', 'power cut');
const WAIT_MS = 4000;
/** The consumers' progress is polled at this interval, in ms. */
const ASK_MS = 20;

/** A running broker, and the name server that was started with it. */
export class TestBroker {
  /** The `host:port` of the name server. Give it to a client as `namesrvAddr`. */
  readonly namesrvAddress: string;
  /** The `host:port` of the broker. */
  readonly address: string;
  /** The `host:port` for clients that speak gRPC (RocketMQ 5). Give it to them as their endpoints. */
  readonly grpcAddress: string;
  /** The name server that was started with the broker. It is undefined if the broker joined an existing one. */
  readonly nameServer: NameServer | undefined;
  /** The injected faults. They can be changed at any time. */
  readonly faults: FaultSwitches;
  readonly #deps: TestBrokerDependencies;
  #broker: Broker;
  readonly #proxy: GrpcProxy;
  #disk: MemoryFileSystem | undefined;
  #producer: Promise<Producer> | undefined;
  #isChecking = false;
  #stopped: Promise<void> | undefined;
  /** Resolves when the last restart, crash or stop that was asked for is over. */
  #lastTurn: Promise<unknown> = Promise.resolve();
  /** These functions are called for each request. */
  readonly #waiting = new Set<() => void>();

  /** @internal */
  constructor(deps: TestBrokerDependencies) {
    this.#deps = deps;
    this.#broker = deps.broker;
    this.#proxy = deps.proxy;
    this.#disk = deps.disk;
    this.address = deps.broker.address;
    this.grpcAddress = `127.0.0.1:${deps.proxy.port}`;
    this.nameServer = deps.nameServer;
    this.namesrvAddress = deps.namesrvAddress;
    this.faults = new FaultSwitches(
      deps.faults,
      () => {
        for (const tell of this.#waiting) tell();
      },
      deps.warn,
    );
    this.faults.attach(deps.broker, deps.proxy);
    if (deps.nameServer !== undefined) makeTopicsReady(deps.nameServer, () => this.#broker);
  }

  /** The current broker. `restart` replaces it. */
  get broker(): Broker {
    return this.#broker;
  }

  /** The in-memory disk, or undefined if a folder is used. `restart` replaces it. */
  get disk(): MemoryFileSystem | undefined {
    return this.#disk;
  }

  // --- Messages

  /**
   * Sends a message as any producer would.
   * @example await broker.publish('orders', 'paid');
   * @example await broker.publish('orders', { body: 'paid', tags: 'paid', delaySeconds: 60 });
   * @throws as `Producer.send`
   */
  async publish(topic: string, message: MessageToPublish): Promise<SendResult> {
    this.#producer ??= this.#openProducer();
    const producer = await this.#producer;
    // A send checks its message before its first wait, so these warnings are the only ones that the test gets to see.
    this.#isChecking = true;
    const sent = producer.send({ ...(isRecord(message) ? message : { body: message as Message['body'] }), topic });
    this.#isChecking = false;
    return sent;
  }

  async #openProducer(): Promise<Producer> {
    const producer = new Producer({
      namesrvAddr: this.namesrvAddress,
      group: 'PID_gantry_test',
      logger: { ...silentLogger, warn: (text) => this.#isChecking && this.#deps.warn(text) },
    });
    await producer.start();
    return producer;
  }

  /** Returns all of a topic's messages on this broker, consumed or not, in the order in which they were stored. */
  async messages(topic: string): Promise<ReceivedMessage[]> {
    checkArgument('topic', topic, is.text);
    await dispatched(this.#broker);
    return messagesOfTopic(this.#broker, topic);
  }

  // --- Consumers

  /**
   * Returns the offset that a group has committed in a queue, which is the next one to consume, or -1 if there is none.
   */
  committedOffset(group: string, topic: string, queueId = 0): number {
    checkArgument('group', group, is.text);
    checkArgument('topic', topic, is.text);
    return this.#broker.context.offsets.query(
      group,
      topic,
      checkArgument('queueId', queueId, is.whole(0), this.#deps.warn),
    );
  }

  /** Returns the number of messages that a group has yet to consume, including unacknowledged ones and retries. */
  lag(group: string, topic: string): number {
    checkArgument('group', group, is.text);
    if (topic !== undefined) checkArgument('topic', topic, is.text);
    return topicsOf(this.#broker, group, topic).reduce((sum, name) => sum + restOf(this.#broker, group, name).lag, 0);
  }

  /**
   * Resolves when a group has consumed everything, including retries.
   * @throws Error after `timeoutMs`; it says what is missing.
   */
  async waitUntilConsumed(group: string, given: WaitOptions = {}): Promise<void> {
    checkArgument('group', group, is.text);
    const what = 'the options of waitUntilConsumed';
    const { warn } = this.#deps;
    const options = checkFields(checkArgument(what, given, is.harmless(is.object), warn) ?? {}, WAIT_RULES, {
      what,
      warn,
    });
    const end = systemClock.monotonic() + (options.timeoutMs ?? WAIT_MS);
    for (;;) {
      await dispatched(this.#broker);
      const rests = topicsOf(this.#broker, group, options.topic).map((topic) => restOf(this.#broker, group, topic));
      const open = rests.filter(({ lag }) => lag > 0);
      const retries = open.length > 0 || rests.length === 0 ? 0 : await waitingRetries(this.#broker, group);
      if (rests.length > 0 && open.length === 0 && retries === 0) return;
      const left = end - systemClock.monotonic();
      if (left <= 0) throw new Error(this.#missing(group, options, open, retries));
      // A consumer reports its offset when it pulls, and otherwise every few seconds.
      for (const { topic } of open) this.#broker.answerPulls(topic);
      await this.#request(Math.min(left, ASK_MS));
    }
  }

  /** Resolves a moment after the next request, which may have changed something, or after `ms`. */
  #request(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        this.#waiting.delete(tell);
        resolve();
      };
      const tell = (): void => systemClock.soon(done);
      const timer = systemClock.after(ms, done);
      this.#waiting.add(tell);
    });
  }

  #missing(group: string, { topic, timeoutMs = WAIT_MS }: WaitOptions, open: readonly Rest[], retries: number): string {
    const members = this.#broker.context.consumers.find(group)?.clientIds().length ?? 0;
    const facts = open.map((rest) => {
      const behind = rest.queues.filter(({ consumed, end }) => consumed < end);
      const queues = behind.map(({ queueId, consumed, end }) => `queue ${queueId} is at ${consumed} of ${end}`);
      if (rest.inFlight > 0) queues.push(`${rest.inFlight} are received and not acknowledged`);
      return `${rest.lag} messages of ${rest.topic} are left (${queues.join(', ')})`;
    });
    if (retries > 0) facts.push(`${retries} messages wait for their next try (advance() moves the time)`);
    if (facts.length === 0) facts.push(`it has never read ${topic ?? 'anything'}`);
    facts.push(members === 0 ? 'no member is connected' : `${members} members are connected`);
    return `group ${group} has not consumed everything after ${timeoutMs} ms: ${facts.join('; ')}`;
  }

  // --- Time

  /** Returns the broker's time, in ms since the Unix epoch. */
  now(): number {
    return this.#deps.clock.now();
  }

  /**
   * Moves the broker's clock ahead, by ms or by a text such as '2h' or '1m30s'. Delays, retries, invisible times and
   * transaction checks fall due in order. When it resolves, consumers can read the results. Clients stay connected, and
   * their clocks don't change.
   * @throws TypeError for an invalid duration, or if the injected clock can't be advanced.
   */
  async advance(duration: number | string): Promise<void> {
    const { clock } = this.#deps;
    if (!('advance' in clock && 'nextMs' in clock))
      throw new TypeError('the clock that this broker was given has no advance()');
    await travel(clock as MovableClock, toMs(duration), this.#broker);
  }

  // --- Restarts, crashes and the stop

  /** Restarts the broker on the same addresses. Without `kind` it stops cleanly. A crash needs a disk in memory. */
  async restart(kind?: CrashKind): Promise<void> {
    if (this.#stopped !== undefined) throw new GantryError('CLIENT_STATE', 'the test broker is stopped');
    await this.#inTurn(() => this.#restart(kind));
  }

  /** Restarts, crashes and the stop follow one another, also if a test does not await them. */
  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#lastTurn.then(step);
    this.#lastTurn = result.catch(() => {});
    return result;
  }

  async #restart(kind: CrashKind | undefined): Promise<void> {
    const before = this.#broker;
    if (kind !== undefined) this.#disk = await this.#end(kind, this.#deps.random);
    await this.#proxy.suspend();
    if (kind === undefined) await before.stop();
    this.#broker = await this.#deps.start(before.port, this.#disk);
    this.faults.attach(this.#broker, this.#proxy);
    this.#proxy.resume(() => localBrokers(this.#broker, true));
  }

  /**
   * Simulates a kill or power cut of broker and name server; needs an in-memory disk. Returns a disk with the surviving
   * data, for `startBroker({ disk })`.
   */
  async crash(kind: CrashKind, seed?: number): Promise<MemoryFileSystem> {
    if (seed !== undefined) checkArgument('seed', seed, is.number());
    const survivor = await this.#inTurn(() =>
      this.#end(kind, seed === undefined ? this.#deps.random : new SeededRandom(seed)),
    );
    await this.stop().catch(() => {});
    return survivor;
  }

  async #end(kind: CrashKind, random: Random): Promise<MemoryFileSystem> {
    checkArgument('kind', kind, CRASH_KIND);
    const disk = this.#disk;
    if (disk === undefined) throw new TypeError('a crash needs a disk in memory: start without dir');
    if (kind === 'kill') disk.kill(random);
    else disk.powerCut(random);
    // All handles are invalid from here on, so the old broker can't change the disk.
    const survivor = disk.clone();
    // Its stop would wait for ever for a write or sync that was under way.
    disk.failInterrupted();
    for (const channel of this.#broker.server.channels) channel.close(kind);
    this.#proxy.disconnect();
    await this.#proxy.suspend();
    await this.#broker.stop().catch(() => {});
    return survivor;
  }

  /**
   * Stops broker and name server as an operator would, so open requests are answered and everything is saved. It may be
   * called twice.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#inTurn(() => this.#stop());
    return this.#stopped;
  }

  /** Stops the broker at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    try {
      await this.#producer?.then((producer) => producer.close()).catch(() => {});
      await this.#proxy.close();
      await this.#broker.stop();
    } finally {
      await this.nameServer?.stop();
    }
  }
}
