// What the applications do: a light, steady stream of all kinds of messages, and consumers that take them.
//
// `gantry/client` and RocketMQ's gRPC client for Node each send about 30 messages a second: normal, FIFO, timed and
// transactional ones, the first also by delay level. Six groups read them: push, orderly, pop and FIFO pop, and through
// the proxy simple and FIFO. One end of a transaction in five is left to the broker's check, and one popped message in
// fifty is not acknowledged the first time. A witness sends to every member ten times a second, and so measures when
// there is a master.

import { setTimeout as delay } from 'node:timers/promises';
import { errorText, type Logger, type Random, silentLogger } from '../../src/common/index.ts';
import { type Group, History, type Protocol, type Sent, type Spec } from './history.ts';

/** Resolves when the message is acknowledged as safe. */
export type Sender = (entry: Sent) => Promise<void>;
type End = 'commit' | 'rollback' | 'open';

const PAUSE_MS = { plain: 200, single: 100, timed: 300, tx: 300, fifo: 250 };
const MAX_DELAY_MS = 8000;
/** The second delay level. */
const LEVEL = { level: 2, ms: 5000 };
const POP_SIZE = 32;
/** The share of popped messages that are not acknowledged the first time. They must come again. */
const LEFT_ALONE = 0.02;

export class Load {
  readonly history: History = new History();
  /** How often each error has occurred. Errors are expected during a fault, so they only help to explain a failure. */
  readonly errors: Map<string, number> = new Map();
  /** For the clients: it counts their warnings among the errors. */
  readonly logger: Logger = {
    ...silentLogger,
    warn: (text) => this.failed('warning', text),
    error: (text) => this.failed('error', text),
  };
  readonly #random: Random;
  readonly #leftAlone = new Set<string>();
  readonly #underway = new Set<Promise<void>>();
  #isSending = true;

  constructor(random: Random) {
    this.#random = random;
  }

  startSending(by: Protocol, send: Sender): void {
    const timed = (): Spec => {
      const isLevel = by === 'remoting' && this.#random.int(3) === 0;
      const dueMs = Date.now() + (isLevel ? LEVEL.ms : 1000 + this.#random.int(MAX_DELAY_MS - 1000));
      return { topic: 'timed', by, dueMs, ...(isLevel && { level: LEVEL.level }) };
    };
    for (const topic of ['plain', 'single', 'tx'] as const) void this.#steadily(send, () => ({ topic, by }));
    void this.#steadily(send, timed);
    for (const key of [`${by}-0`, `${by}-1`]) void this.#inOrder(send, by, key);
  }

  async stopSending(): Promise<void> {
    this.#isSending = false;
    await Promise.all(this.#underway);
  }

  received(group: Group, body: Uint8Array): void {
    this.history.received(group, body, Date.now());
  }

  /** Receives and acknowledges for as long as the process lives. */
  async pop<Message extends { body: Uint8Array }>(
    group: Group,
    receive: (most: number) => Promise<Message[]>,
    ack: (message: Message) => Promise<unknown>,
  ): Promise<never> {
    for (;;) {
      try {
        const messages = await receive(POP_SIZE);
        const taken = messages.filter(({ body }) => !this.#leavesAlone(group, body));
        for (const { body } of taken) this.received(group, body);
        await Promise.all(taken.map(ack));
        if (messages.length < POP_SIZE / 2) await delay(200);
      } catch (error) {
        this.failed(group, error);
        await delay(300);
      }
    }
  }

  /** The local transaction. One end in five is left to the broker's check. */
  decide(entry: Sent): End {
    entry.verdict ??= this.#random.int(10) < 7 ? 'commit' : 'rollback';
    return this.#random.int(5) === 0 ? 'open' : entry.verdict;
  }

  /** The answer to a broker's check. A transaction whose send has failed was never carried out. */
  checked(body: Uint8Array): End {
    const entry = this.history.find(body);
    if (entry?.hasFailed) entry.verdict ??= 'rollback';
    return entry?.verdict ?? 'open';
  }

  failed(who: string, error: unknown): void {
    const text = `${who}: ${errorText(error)
      .slice(0, 200)
      .replace(/\b[0-9A-F]{16,}|\d+/gi, 'N')}`;
    this.errors.set(text, (this.errors.get(text) ?? 0) + 1);
  }

  #leavesAlone(group: Group, body: Uint8Array): boolean {
    const entry = this.history.find(body);
    if (entry === undefined || entry.key !== undefined || !this.#isSending) return false;
    const name = `${group} ${entry.id}`;
    if (this.#leftAlone.has(name) || this.#random.fraction() >= LEFT_ALONE) return false;
    this.#leftAlone.add(name);
    return true;
  }

  /** Does not wait for answers, so a send that hangs holds up no other. */
  async #steadily(send: Sender, wish: () => Spec): Promise<void> {
    while (this.#isSending) {
      const entry = this.history.add(wish(), Date.now());
      void this.#attempt(send, entry);
      await delay(PAUSE_MS[entry.topic]);
    }
  }

  /** The next message of a key is sent only after the last one was acknowledged. */
  async #inOrder(send: Sender, by: Protocol, key: string): Promise<void> {
    for (let number = 0; this.#isSending; number++) {
      const entry = this.history.add({ topic: 'fifo', by, key, number }, Date.now());
      while (this.#isSending && entry.ackedMs === undefined) {
        await this.#attempt(send, entry);
        await delay(PAUSE_MS.fifo);
      }
    }
  }

  async #attempt(send: Sender, entry: Sent): Promise<void> {
    const attempt = send(entry).then(
      () => {
        entry.ackedMs = Date.now();
      },
      (error) => {
        entry.hasFailed = true;
        this.failed(`send by ${entry.by}`, error);
      },
    );
    this.#underway.add(attempt);
    await attempt;
    this.#underway.delete(attempt);
  }
}
