// What a broker's registrations say about how long it has owned its name and address. Gantry's name servers decide by these
// fields between two brokers that use the same name or address (namesrv/ownership.ts), and RocketMQ's ignore them.
//
// A Gantry broker adds these header fields to `REGISTER_BROKER`. A refusal has the code `SYSTEM_ERROR`, the reason as
// its remark, and `gantryRefused=true`.
//
// - `gantryRunId`: a random number, drawn at each start.
// - `gantryFixedRole`: whether its settings give it its role.
// - `gantryElectors`: the addresses of its controllers or DLedger members, separated by semicolons.
// - `gantryHeldMs`: for how long it has been registered with any name server.
// - `gantryRefused`: this name server has refused its last registration.
//
// A name server that has restarted does not know which of two conflicting brokers came first. It prefers the broker
// that has been registered for longer with any name server. After the accepted broker has stopped, the refused broker
// may have to wait for up to two minutes, unless you restart it.

import type { Clock, Random } from '../../../common/index.ts';
import { type ExtFields, type RemotingResponse, ResponseCode } from '../../../remoting/index.ts';

/** A broker that no name server has taken for this long has given up its seniority. It registers at least each minute. */
const LAPSE_MS = 120_000;

export class Seniority {
  readonly #clock: Clock;
  readonly #runId: number;
  readonly #electors: (() => readonly string[]) | undefined;
  readonly #refusedAt = new Set<string>();
  #since = 0;
  #renewedAt = Number.NEGATIVE_INFINITY;

  /** `electors` returns the addresses of those who elect the master. A broker with a fixed role has none. */
  constructor(clock: Clock, random: Random, electors: (() => readonly string[]) | undefined) {
    this.#clock = clock;
    this.#runId = random.int(2 ** 31);
    this.#electors = electors;
  }

  fields(nameServer: string): ExtFields {
    const now = this.#clock.monotonic();
    const gantryElectors = this.#electors?.().join(';');
    return {
      gantryRunId: this.#runId,
      gantryFixedRole: this.#electors === undefined,
      ...(gantryElectors && { gantryElectors }),
      ...(now - this.#renewedAt < LAPSE_MS && { gantryHeldMs: Math.floor(now - this.#since) }),
      ...(this.#refusedAt.has(nameServer) && { gantryRefused: true }),
    };
  }

  answered(nameServer: string, { code, ext }: RemotingResponse): void {
    if (ext['gantryRefused'] === 'true') this.#refusedAt.add(nameServer);
    if (code !== ResponseCode.SUCCESS) return;
    const now = this.#clock.monotonic();
    this.#refusedAt.delete(nameServer);
    if (now - this.#renewedAt >= LAPSE_MS) this.#since = now;
    this.#renewedAt = now;
  }
}
