// Lets a slave find out whether a connection to a port for slaves leads to its own master. RocketMQ's streams name no
// broker, and an advertised address may lead to the master of another group, as when two containers have the same
// haListenPort and only one of them publishes it.
//
//   slave ─► the master's port for clients    asks for a token
//   slave ─► the connection                   the token, which is shorter than any frame
//   slave ─► the master's port for clients    asks whether the token has arrived, which takes it off the connection
//
// Any other broker waits for the rest of a frame, and so never counts the connection as one of its slaves.
//
// A slave cannot make this check for a Java master, and does not check an address that `haMasterAddress` names.

import { type Clock, errorText, type Waiter } from '../../../common/index.ts';
import type { MasterLink } from './master-link.ts';

export const TOKEN_BYTES = 7;
/** A token has this long for each of its ways. The time doubles with each failure, in case the network is only slow. */
const FIRST_PATIENCE_MS = 1000;
const MAX_PATIENCE_MS = 16_000;
const FIRST_PAUSE_MS = 5;
const MAX_PAUSE_MS = 500;

/** The master, as its port for clients reaches it. Both methods reject with a GantryError if it does not answer. */
export interface Witness {
  /** Returns undefined if the master has no tokens, as with RocketMQ. */
  newToken(): Promise<Uint8Array | undefined>;
  hasReceived(token: Uint8Array): Promise<boolean>;
}

/** Who is at the other end of a connection. `unanswered` says why the master could not be asked. */
export type Peer = 'own' | 'foreign' | { readonly unanswered: string };

/** Call this before anything else is sent over `link`. @throws GantryError if the link ends, or the master fails. */
export type Check = (link: MasterLink) => Promise<Peer>;

export class MasterProof {
  readonly #clock: Clock;
  readonly #pauses: Waiter;
  #patienceMs = FIRST_PATIENCE_MS;

  constructor(clock: Clock, pauses: Waiter) {
    this.#clock = clock;
    this.#pauses = pauses;
  }

  /**
   * Gets a token for the next connection. That comes before the connection is opened, which would not outlast the wait
   * for a silent master. Without a master that has tokens, any peer counts as that master.
   */
  async prepare(master: Witness | undefined): Promise<Check> {
    if (master === undefined) return async () => 'own';
    let check: Check = async () => ({ unanswered: `it has not answered within ${this.#patienceMs} ms` });
    const asking = master.newToken().then(
      (token) => {
        check = async (link) => (token === undefined ? 'own' : await this.#send(link, master, token));
      },
      (error: unknown) => {
        check = async () => ({ unanswered: errorText(error) });
      },
    );
    await this.#pauses.sleep(this.#patienceMs, asking);
    return check;
  }

  /** Call this when a connection is given up for lack of a proof. */
  failed(): void {
    this.#patienceMs = Math.min(2 * this.#patienceMs, MAX_PATIENCE_MS);
  }

  async #send(link: MasterLink, master: Witness, token: Uint8Array): Promise<Peer> {
    const clock = this.#clock;
    link.sendToken(token);
    const endMs = clock.monotonic() + this.#patienceMs;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      const isLast = clock.monotonic() >= endMs;
      if (await link.whileOpen(master.hasReceived(token))) {
        this.#patienceMs = FIRST_PATIENCE_MS;
        return 'own';
      }
      if (isLast) return 'foreign';
      await link.whileOpen(this.#pauses.sleep(pauseMs));
    }
  }
}
