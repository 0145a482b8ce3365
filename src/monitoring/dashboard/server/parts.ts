// Works out one broker's part of a page, or makes a change on it. The dashboard calls this directly for the broker in
// its own process, and by a request (serve-parts.ts) for all others. Each part checks the user's permissions itself.

import type { Broker } from '../../../broker/index.ts';
import type { Clock } from '../../../common/index.ts';
import { log, pulse, topic, topics } from './broker-views.ts';
import { CHANGING } from './brokers.ts';
import type { Call } from './call.ts';
import { send } from './changes.ts';
import { deadLetters, resend } from './dead-letters.ts';
import { brokerEvents } from './events.ts';
import { setOrderPart } from './group-order.ts';
import { type Input, Refusal } from './input.ts';
import { body, message, trace } from './message-detail.ts';
import { messages } from './message-search.ts';
import { messageSourceOf } from './message-source.ts';
import { cancel, move } from './one-message.ts';
import { quotasPart } from './quotas.ts';
import type { RateHistory } from './rate-history.ts';
import { Snapshots } from './snapshots.ts';
import type { User } from './user.ts';
import { waiting } from './waiting.ts';

interface Table {
  log: typeof log;
  pulse: typeof pulse;
  topics: typeof topics;
  topic: typeof topic;
  messages: typeof messages;
  message: typeof message;
  trace: typeof trace;
  body: typeof body;
  waiting: typeof waiting;
  events: typeof brokerEvents;
  send: typeof send;
  resend: typeof resend;
  deadLetters: typeof deadLetters;
  move: typeof move;
  cancel: typeof cancel;
  quotas: typeof quotasPart;
  setOrder: typeof setOrderPart;
}

export type PartName = keyof Table;
export type Part<Name extends PartName> = Awaited<ReturnType<Table[Name]>>;

const TABLE: Table = {
  log,
  pulse,
  topics,
  topic,
  messages,
  message,
  trace,
  body,
  waiting,
  send,
  resend,
  deadLetters,
  move,
  cancel,
  events: brokerEvents,
  quotas: quotasPart,
  setOrder: setOrderPart,
};
const MAX_RUNNING = 64;

export class Parts {
  readonly snapshots: Snapshots;
  readonly #shared: Omit<Call, 'input' | 'user'>;
  #running = 0;

  constructor(broker: Broker, clock: Clock, history: RateHistory) {
    this.snapshots = new Snapshots(broker, clock);
    const { internals: context } = broker;
    this.#shared = { broker, context, messageSource: messageSourceOf(context), snapshots: this.snapshots, history };
  }

  /** @throws Refusal */
  async run(name: string, input: Input, user: User): Promise<unknown> {
    if (!Object.hasOwn(TABLE, name)) throw new Refusal(400, 'This broker does not know what the dashboard asks for.');
    if (this.#running >= MAX_RUNNING) throw new Refusal(503, 'The broker is busy with other visitors. Try again.');
    this.#running++;
    try {
      return await TABLE[name as PartName]({ ...this.#shared, input, user });
    } finally {
      this.#running--;
      if (CHANGING.has(name)) this.snapshots.forget();
    }
  }
}
