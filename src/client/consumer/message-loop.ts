// Holds the messages of one `for await` loop over a SimpleConsumer. The loop's body is the handler: its message is
// leased until the body settles it or ends.

import { endsWithin, type Timer } from '../../common/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { type Lease, Leases, START_WITHIN_MS } from '../fetch/leases.ts';
import type { ReceivedMessage } from '../message/message-types.ts';

export class MessageLoop {
  readonly #client: ClientInstance;
  readonly #leases: Leases;
  #inHand: Lease[] = [];
  #current: Lease | undefined;
  /** True during the turn of the event loop in which the body got its message. */
  #hasJustBegun = false;
  #bodyEnded: (() => void) | undefined;
  #surplusTimer: Timer | undefined;
  #takenAt = 0;
  #handled = 0;
  /** Whether the body has postponed an ordered message, and not acknowledged it since. */
  #isPostponed = false;

  constructor(client: ClientInstance, group: string, leaseMs: number) {
    this.#client = client;
    // In an ordered queue, the successors of a lost message must not run before it has come again.
    this.#leases = new Leases(client, group, leaseMs, () => this.#giveBackRest());
  }

  /** Returns how many messages the body can start soon, judging by the last ones. */
  room(): number {
    const spentMs = Math.max(1, this.#client.clock.monotonic() - this.#takenAt);
    return Math.max(1, Math.floor((this.#handled * START_WITHIN_MS) / 4 / spentMs));
  }

  /** With `keepsAll`, the messages stay here however slow the body is. */
  take(messages: readonly ReceivedMessage[], keepsAll: boolean): void {
    const { clock } = this.#client;
    this.#inHand = this.#leases.hold(messages);
    this.#takenAt = clock.monotonic();
    this.#handled = 0;
    this.#surplusTimer?.cancel();
    if (!keepsAll) this.#surplusTimer = clock.after(START_WITHIN_MS, () => this.#giveBackRest());
  }

  /**
   * Returns the message for the next run of the body. If the body has not settled its previous message, that message is
   * delivered again later.
   */
  next(): ReceivedMessage | undefined {
    const { clock } = this.#client;
    if (this.#isPostponed) this.#giveBackRest();
    this.#endBody();
    // After a blocked event loop, the leases of the remaining messages may have expired, and another member may have
    // them.
    if (this.#inHand[0] !== undefined && this.#inHand[0].expiresAt <= clock.monotonic()) {
      for (const lease of this.#inHand.splice(0)) void this.#leases.release(lease);
    }
    this.#current = this.#inHand.shift();
    if (this.#current === undefined) return undefined;
    this.#handled++;
    this.#hasJustBegun = true;
    clock.soon(() => {
      this.#hasJustBegun = false;
    });
    return this.#current.message;
  }

  /** Returns whether the body works on this message, of which the program may have made a copy. */
  isAt({ msgId, physicalOffset }: ReceivedMessage): boolean {
    const own = this.#current?.message;
    return own !== undefined && own.msgId === msgId && own.physicalOffset === (physicalOffset ?? own.physicalOffset);
  }

  /** Ends the lease of the body's message with a request of the program's, which gets the newest receipt handle. */
  async settle(request: (message: ReceivedMessage) => Promise<void>): Promise<void> {
    const lease = this.#current!;
    await this.#leases.release(lease);
    await this.#leases.repeat(lease, () => request(lease.message));
  }

  /** Keeps the successors of the body's message from overtaking it. */
  postponed(): void {
    this.#isPostponed = true;
  }

  /** Notes that the body has acknowledged its message. */
  acknowledged(message: ReceivedMessage): void {
    if (this.isAt(message)) this.#endBody();
  }

  /** Gives back what was not handed out, and waits at most `timeoutMs` for the body. */
  async close(timeoutMs: number): Promise<void> {
    this.#giveBackRest();
    // If `close` is called in the same turn in which the body began, the body itself has called it, and must not wait
    // for its own end.
    if (this.#current !== undefined && !this.#hasJustBegun) {
      const ended = new Promise<void>((resolve) => {
        this.#bodyEnded = resolve;
      });
      await endsWithin(this.#client.clock, timeoutMs, ended);
    }
    await this.#stop();
  }

  /** Is called when the program leaves the loop. */
  async end(): Promise<void> {
    this.#endBody();
    this.#giveBackRest();
    await this.#stop();
  }

  async #stop(): Promise<void> {
    const { clock, settings } = this.#client;
    this.#leases.stop();
    await endsWithin(clock, settings.requestTimeoutMs, this.#leases.settled());
  }

  #endBody(): void {
    if (this.#current !== undefined) void this.#leases.release(this.#current);
    this.#current = undefined;
    this.#isPostponed = false;
    this.#bodyEnded?.();
  }

  #giveBackRest(): void {
    this.#surplusTimer?.cancel();
    for (const lease of this.#inHand.splice(0)) this.#leases.giveBack(lease);
  }
}
