// Looks for a connection that is answered, for as long as the current one is silent.

import { BackOff, type GantryError } from '../common/index.ts';
import type { SocketChannel } from './channel.ts';
import { PROBE_FIELDS } from './link-watch.ts';
import { isRefused, type Open } from './open-connection.ts';

/** How long each further connection to a peer that accepts it waits for its answer. A slow server gets only a few. */
const ANSWER_TIMES = { firstMs: 4000, maxMs: 32_000 };
/**
 * While nothing accepts them, attempts overlap, since TCP's own retransmissions would notice the end of a drop-out
 * seconds late. The next one begins when the silence has grown by this factor.
 */
const ATTEMPT_GROWTH = 1.1;

export interface SearchEvents {
  found(channel: SocketChannel): void;
  /** The peer's machine says that nothing listens. */
  refused(): void;
  /** An attempt has got no response at all. The search goes on. */
  unreachable(): void;
}

export class SuccessorSearch {
  readonly #open: Open;
  readonly #probeCode: number;
  readonly #events: SearchEvents;
  readonly #backOff = new BackOff(ANSWER_TIMES);
  /** Each of these ends an attempt that is under way. */
  readonly #attempts = new Set<() => void>();
  #silentMs = 0;
  /** The next attempt begins when the silence has lasted this long. */
  #nextMs = 0;

  constructor(open: Open, probeCode: number, events: SearchEvents) {
    this.#open = open;
    this.#probeCode = probeCode;
    this.#events = events;
  }

  /** Begins another attempt if one is due. */
  advance(silentMs: number): void {
    this.#silentMs = silentMs;
    if (silentMs < this.#nextMs) return;
    this.#nextMs = silentMs * ATTEMPT_GROWTH;
    this.#attempt();
  }

  stop(): void {
    for (const end of this.#attempts) end();
  }

  #attempt(): void {
    let candidate: SocketChannel | undefined;
    let answerMs: number | undefined;
    const end = (): void => {
      this.#attempts.delete(end);
      if (candidate === undefined) fail('it is no longer needed');
      else candidate.destroy();
    };
    const accepted = (): number => {
      answerMs ??= this.#backOff.failed();
      this.#nextMs = this.#silentMs + answerMs;
      return answerMs;
    };
    const fail = this.#open({
      accepted,
      opened: (channel) => {
        candidate = channel;
        channel.request(this.#probeCode, PROBE_FIELDS, null, accepted(), (error) => {
          if (error !== undefined) end();
          else if (this.#attempts.delete(end)) this.#events.found(channel);
        });
      },
      failed: (error: GantryError) => {
        if (!this.#attempts.delete(end) || answerMs !== undefined) return;
        if (isRefused(error)) this.#events.refused();
        else this.#events.unreachable();
      },
    });
    this.#attempts.add(end);
  }
}
