// What the clauses of the contract need: a cluster, on simulated or real time, and a consumer of any kind.

import type { AdminClient, ClientOptions } from '../../src/client/index.ts';
import type { Clock } from '../../src/common/index.ts';

export const ORDERS = ['none', 'queue', 'key'] as const;
export type Order = (typeof ORDERS)[number];

/** Every consumer is set up with these, as far as it can be. */
export const LEASE_MS = 10_000;
export const RETRY_DELAY_MS = 5000;
export const MAX_RETRIES = 2;
export const SLOTS = 4;

export interface Stage {
  readonly clock: Clock;
  readonly admin: AdminClient;
  /** A failed job waits for this long. */
  readonly retryDelayMs: number;
  /** Returns the options for a new client of ours, which takes the route under test. */
  clientOptions(): ClientOptions;
  /** Creates a topic, with two queues on each of its brokers unless `queues` is given, and a group. Both have this name. */
  create(name: string, order: Order, mode: 'POP' | undefined, queues?: number): Promise<void>;
  /** Returns what `gantry lag` says. */
  lag(group: string): Promise<number>;
  /** Returns the bodies of a group's dead letters. */
  deadLetters(group: string): Promise<string[]>;
  /** Returns the ids of what `gantry doctor` says about this group, and of what is new about the cluster. */
  findings(group: string): Promise<string[]>;
}

export interface Delivery {
  readonly body: string;
  /** The first is 1. */
  readonly attempt: number;
  readonly lastError: string | undefined;
}

/** The consumer reports a failure if this rejects. */
export type Handler = (delivery: Delivery) => Promise<void>;

export interface ConsumerKind {
  readonly name: string;
  /** The request mode that an operator sets for its group. */
  readonly mode?: 'POP';
  /** It commits offsets, so a finished message counts as lag while an earlier one of its queue is unfinished. */
  readonly commitsOffsets?: true;
  /** Without order, a popped message does not count as lag. */
  readonly hidesPopped?: boolean;
  /** What its interface has no means for. */
  readonly lacks?: 'retries' | 'last error';
  /** It can't report a failure, so its failed jobs count as `held`. */
  readonly holdsFailures?: true;
  /** The orders that it does not keep, each with the finding that says so. */
  readonly reported?: Partial<Record<Order, string>>;
  /** Starts a member of the group `name`, which reads the topic `name` from its beginning. */
  start(stage: Stage, name: string, order: Order, handler: Handler): Promise<{ close(): Promise<unknown> }>;
}
