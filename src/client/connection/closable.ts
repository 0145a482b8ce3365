/// <reference lib="esnext.disposable" preserve="true" />

// Holds what every producer, consumer and admin client has: checked options, events, its readiness, and the
// ways to close it.

import { checkFields, errorText, is, isRecord, type Logger, type Rules, waitFor } from '../../common/index.ts';
import { type AbortSignalLike, onAbort, SIGNAL, throwIfAborted } from './abort.ts';
import { ClientInstance, type InstanceDefaults } from './client-instance.ts';
import { CLIENT_RULES, type ClientOptions, clientOptionsIn, loggerIn } from './client-options.ts';
import { type EventListener, type EventName, Events } from './events.ts';
import {
  READINESS_RULES,
  READINESS_TIMEOUT_MS,
  type Readiness,
  ReadinessCheck,
  type ReadinessNeeds,
  type ReadinessOptions,
} from './readiness.ts';
import type { SharedClient } from './shared-client.ts';

/** While `readiness` waits, it checks at this interval. */
const READINESS_RETRY_MS = 200;

/** The settings of every producer, consumer and admin client. */
export interface ClosableOptions extends ClientOptions {
  /**
   * Several clients can share the connections of this instance. If it is given, all other ClientOptions are ignored.
   */
  client?: SharedClient;
  /** When this signal is aborted, the client is closed. */
  signal?: AbortSignalLike | undefined;
  /**
   * If false, the client records no spans and metrics with the program's OpenTelemetry providers. Messages still carry
   * the trace context. The default is true.
   */
  telemetry?: boolean;
}

export const CLOSABLE_RULES: Rules<ClosableOptions> = {
  ...CLIENT_RULES,
  // The instance may come from another copy of this package, as when a program loads it both as ESM and as CommonJS.
  client: { ...is.having('', 'acquire', 'release'), allowed: 'a ClientInstance' },
  signal: is.harmless(SIGNAL),
  telemetry: is.boolean,
};

/** If a shared instance is given, these options are not read, so any value is accepted for them. */
const UNREAD_RULES = Object.fromEntries(Object.keys(CLIENT_RULES).map((name) => [name, is.anything]));

/** Returns the checked options of a constructor. @throws GantryError CONFIG_VALUE */
export function checkOptions<T extends ClosableOptions>(owner: string, options: T, rules: Rules<T>): T {
  const isShared = 'client' in rules && isRecord(options) && CLOSABLE_RULES.client.passes(options.client);
  const logger: Logger = loggerIn(isShared ? options.client : options);
  return checkFields(options, isShared ? { ...rules, ...UNREAD_RULES } : rules, {
    what: `the options of ${owner}`,
    warn: (text) => logger.warn(text),
  });
}

/** `Own` names the events that a kind of client has beside those of its connections. */
export abstract class Closable<Own extends EventName = never> {
  /** @internal */
  protected readonly clientEvents: Events;
  /** @internal This is `client`, with all its members. */
  readonly instance: ClientInstance;
  readonly #signal: AbortSignalLike | undefined;
  /** While the client runs, these functions remove its listeners from the signal and the instance. */
  #removers: Array<() => void> | undefined;

  /** The caller must have checked the options. @internal */
  protected constructor(options: ClosableOptions, defaults: InstanceDefaults = {}, events: readonly Own[] = []) {
    this.instance =
      (options.client as ClientInstance | undefined) ?? new ClientInstance(clientOptionsIn(options), defaults);
    this.#signal = options.signal;
    this.clientEvents = new Events(this.instance.logger, events);
  }

  /** The instance behind this client. Its `clientId` is what brokers list. */
  get client(): SharedClient {
    return this.instance;
  }

  abstract close(): Promise<void>;

  /**
   * Calls `listener` at each such event, and returns a function that removes it. The client does not wait for a
   * listener, and logs what it throws.
   * @throws GantryError CONFIG_VALUE for an event that this client does not have
   * @example client.on('disconnected', (event) => log.warn(event));
   */
  on<Name extends Own | 'connected' | 'disconnected'>(event: Name, listener: EventListener<Name>): () => void {
    return this.clientEvents.on(event, listener);
  }

  /** Removes a listener. */
  off<Name extends Own | 'connected' | 'disconnected'>(event: Name, listener: EventListener<Name>): void {
    this.clientEvents.off(event, listener);
  }

  /**
   * Asks the servers whether this client can do its work now, for a readiness probe. A failure is part of the result.
   * @throws GantryError CONFIG_VALUE
   * @example response.statusCode = (await consumer.readiness()).ready ? 200 : 503;
   */
  async readiness(options: ReadinessOptions = {}): Promise<Readiness> {
    const check = { what: 'the options of readiness', warn: this.instance.warn };
    const { timeoutMs = READINESS_TIMEOUT_MS, waitMs = 0 } = checkFields(options, READINESS_RULES, check);
    let result: Readiness | undefined;
    const isDecided = async (): Promise<boolean> => {
      const failure = this.instance.failStop.failure;
      if (this.#removers === undefined || failure !== undefined) {
        const text = failure?.message ?? 'the client is not started, or is closed';
        result = { ready: false, problems: [{ code: 'not-running', text }] };
        return true;
      }
      result = await new ReadinessCheck(this.instance, timeoutMs).run(this.readinessNeeds());
      return result.ready && this.#removers !== undefined;
    };
    await waitFor(this.instance.clock, isDecided, { limitMs: waitMs, everyMs: READINESS_RETRY_MS });
    return result!;
  }

  /** @internal */
  protected readinessNeeds(): ReadinessNeeds {
    return {};
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Called by `start`. @throws the signal's reason if it is aborted already @internal */
  protected noteStart(): void {
    throwIfAborted(this.#signal);
    this.#removers ??= [
      onAbort(this.#signal, () => {
        this.close().catch((error) => this.instance.logger.error(`a client could not be closed: ${errorText(error)}`));
      }),
      ...(['connected', 'disconnected'] as const).map((name) =>
        this.instance.events.on(name, (event) => this.clientEvents.emit(name, event)),
      ),
    ];
  }

  /** Called by `close`, so that a long-lived signal or instance doesn't keep a closed client in memory. @internal */
  protected noteClose(): void {
    for (const remove of this.#removers ?? []) remove();
    this.#removers = undefined;
  }
}
