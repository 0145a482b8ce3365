// Defines the events of clients, and calls their listeners. Node's EventEmitter is not used, because our types must do
// without Node's, and an error in a listener must not end the program.

import { checkArgument, is, type Logger, newSet } from '../../common/index.ts';
import { errorWithStack } from '../error-stack.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';

/** A connection to a server was made or lost. Idle connections end too, and are made again when they are needed. */
export interface ConnectionEvent {
  /** The server's `host:port`. */
  readonly address: string;
  /** The kind of server. */
  readonly server: 'nameServer' | 'broker';
}

/** The queues that a consumer reads of one topic have changed, or are known for the first time. */
export interface RebalancedEvent {
  /** The topic whose queues have changed. */
  readonly topic: string;
  /** The queues of the topic that the consumer has now. */
  readonly queues: readonly MessageQueue[];
  /** The queues that the consumer has gained. */
  readonly added: readonly MessageQueue[];
  /** The queues that it has lost. */
  readonly removed: readonly MessageQueue[];
}

/** A handler or listener has failed on a message. */
export interface HandlerFailedEvent {
  /** The message on which it failed. */
  readonly message: ReceivedMessage;
  /** What it threw. It is undefined if it returned a failure. */
  readonly error: unknown;
  /** What the consumer is about to do with the message. Only a broadcasting consumer drops one. */
  readonly outcome: 'retry' | 'deadLetter' | 'dropped';
  /** The delay of the retry, if the handler or the option `retryDelayMs` has chosen one. */
  readonly delayMs: number | undefined;
}

/** A message has held up its consumer for `stalledAfterMs`. */
export interface StalledEvent {
  /** The message that holds the consumer up. */
  readonly message: ReceivedMessage;
  /** Either its handler is still `running`, or it keeps `failing` and blocks the queue of an ordered consumer. */
  readonly reason: 'running' | 'failing';
  /** For how long it has done so, in ms. */
  readonly forMs: number;
}

/** A local transaction has thrown. Its message stays invisible until the producer's `check` decides. */
export interface TransactionFailedEvent {
  /** The topic of its message. */
  readonly topic: string;
  /** The id of its message. */
  readonly msgId: string;
  /** What it threw. */
  readonly error: unknown;
}

/** Maps the name of each event to what its listeners get. */
export interface ClientEvents {
  /** A connection to a server was made. */
  connected: ConnectionEvent;
  /** A connection to a server has ended. */
  disconnected: ConnectionEvent;
  /** A consumer's queues of one topic have changed. */
  rebalanced: RebalancedEvent;
  /** A handler or listener has failed on a message. */
  handlerFailed: HandlerFailedEvent;
  /** A message has held up its consumer for `stalledAfterMs`. */
  stalled: StalledEvent;
  /** A local transaction has thrown. */
  transactionFailed: TransactionFailedEvent;
}

export type EventName = keyof ClientEvents;
export type EventListener<Name extends EventName> = (event: ClientEvents[Name]) => unknown;

export class Events {
  readonly #logger: Logger;
  readonly #names: readonly EventName[];
  readonly #listeners = new Map<EventName, Set<EventListener<never>>>();

  /** Every client has the two events of connections, beside `names`. */
  constructor(logger: Logger, names: readonly EventName[] = []) {
    this.#logger = logger;
    this.#names = ['connected', 'disconnected', ...names];
  }

  /** Returns a function that removes the listener. @throws GantryError CONFIG_VALUE */
  on<Name extends EventName>(name: Name, listener: EventListener<Name>): () => void {
    checkArgument('the event', name, is.oneOf(...this.#names));
    checkArgument('the listener', listener, is.function);
    this.#listeners.getOrInsertComputed(name, newSet).add(listener);
    return () => this.off(name, listener);
  }

  off<Name extends EventName>(name: Name, listener: EventListener<Name>): void {
    this.#listeners.get(name)?.delete(listener);
  }

  has(name: EventName): boolean {
    return (this.#listeners.get(name)?.size ?? 0) > 0;
  }

  /** Calls the listeners without waiting for them. What one throws is logged. */
  emit<Name extends EventName>(name: Name, event: ClientEvents[Name]): void {
    for (const listener of [...(this.#listeners.get(name) ?? [])] as Array<EventListener<Name>>) {
      (async () => listener(event))().catch((error: unknown) =>
        this.#logger.warn(`a listener of the event ${name} failed: ${errorWithStack(error)}`),
      );
    }
  }
}
