// Offers fault switches that a test can change while clients are connected. For disk faults see `TestBroker.disk`.

import type { Broker } from '../broker/index.ts';
import { checkArgument, is, type Rules, systemClock, type Warn } from '../common/index.ts';
import type { GrpcProxy } from '../proxy/index.ts';
import { type Request, type RequestHandler, ResponseCode, requestCodes } from '../remoting/index.ts';

/**
 * These faults can be injected. A message request is a send, pull or pop; other requests, such as heartbeats, still
 * work.
 */
export interface Faults {
  /** Every request, of any kind, waits this many ms before it is handled. The default is 0. */
  slow: number;
  /** Message requests are answered SYSTEM_BUSY, as under too much load. */
  busy: boolean;
  /** Closes all existing connections, and closes each new one as soon as it opens. */
  refuse: boolean;
  /** A message request closes its connection, and is not processed. */
  drop: boolean;
  /**
   * A message request is processed, then its connection closes without a response. A retry then creates a duplicate.
   */
  dropAnswers: boolean;
}

export const FAULT_RULES: Rules<Faults> = {
  slow: is.harmless(is.number()),
  busy: is.boolean,
  refuse: is.boolean,
  drop: is.boolean,
  dropAnswers: is.boolean,
};

const MESSAGE_REQUESTS: ReadonlySet<number> = new Set(
  requestCodes(({ kind }) => ['send', 'pull', 'pop'].includes(kind)),
);
const CLOSED = 'the test wants it so';

/** The switches of one broker, across its restarts. */
export class FaultSwitches implements Faults {
  /** Message requests are answered SYSTEM_BUSY, as under too much load. */
  busy = false;
  /** A message request closes its connection, and is not processed. */
  drop = false;
  /** A message request is processed, then its connection closes without a response. */
  dropAnswers = false;
  #slow = 0;
  #refuse = false;
  readonly #warn: Warn;
  #broker: Broker | undefined;
  #proxy: GrpcProxy | undefined;
  /** Called for each request, whatever becomes of it. */
  readonly #onRequest: () => void;
  /** True while a delayed request is being dispatched. */
  #waited = false;

  /** A test need not call this: each test broker has its switches in `faults`. */
  constructor(faults: Partial<Faults>, onRequest: () => void, warn: Warn) {
    this.#warn = warn;
    this.#onRequest = onRequest;
    Object.assign(this, faults);
  }

  /** Every request waits this many ms before it is handled. */
  get slow(): number {
    return this.#slow;
  }

  set slow(ms: number) {
    this.#slow = checkArgument('faults.slow', ms, FAULT_RULES.slow, this.#warn) ?? 0;
  }

  /** While this is true, all connections are closed, and each new one as soon as it opens. */
  get refuse(): boolean {
    return this.#refuse;
  }

  set refuse(on: boolean) {
    this.#refuse = on;
    if (this.#proxy !== undefined) this.#proxy.refuses = on;
    if (on) for (const channel of this.#broker?.server.channels ?? []) channel.close(CLOSED);
  }

  /** Turns all of them off. */
  clear(): void {
    Object.assign(this, { slow: 0, busy: false, refuse: false, drop: false, dropAnswers: false } satisfies Faults);
  }

  /**
   * @internal Attaches the switches to a newly started broker, and to its gRPC proxy if it has one. `holds` sees each
   * request first, and returns true if it takes over the request.
   */
  attach(broker: Broker, proxy?: GrpcProxy, holds?: (request: Request) => boolean): void {
    this.#broker = broker;
    this.#proxy = proxy;
    if (proxy !== undefined) proxy.refuses = this.#refuse;
    broker.server.setGate((request, handle) => {
      if (holds?.(request) !== true) this.#handle(request, handle);
    });
    broker.server.onConnect((channel) => {
      if (this.#refuse) channel.close(CLOSED);
    });
  }

  #handle(request: Request, handle: RequestHandler): void {
    this.#onRequest();
    if (this.slow > 0 && !this.#waited) this.#delay(request);
    else if (!MESSAGE_REQUESTS.has(request.code)) handle(request);
    else if (this.drop) {
      request.defer();
      request.channel.close(CLOSED);
    } else if (this.busy) {
      request.respond(ResponseCode.SYSTEM_BUSY, '[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while');
    } else {
      handle(request);
      if (this.dropAnswers) request.channel.close(CLOSED);
    }
  }

  #delay(request: Request): void {
    const held = request.hold();
    systemClock.after(this.slow, () => {
      this.#waited = true;
      try {
        held.again();
      } finally {
        this.#waited = false;
      }
    });
  }
}

/** Returns switches that set those of all `members`. Reading one gives the value of the first member. */
export function faultsOfAll(members: readonly FaultSwitches[]): Faults & { clear(): void } {
  const all = {
    clear(): void {
      for (const member of members) member.clear();
    },
  };
  for (const name of Object.keys(FAULT_RULES) as Array<keyof Faults>) {
    Object.defineProperty(all, name, {
      enumerable: true,
      get: () => members[0]![name],
      set: (value) => {
        for (const member of members) Object.assign(member, { [name]: value });
      },
    });
  }
  return all as Faults & typeof all;
}
