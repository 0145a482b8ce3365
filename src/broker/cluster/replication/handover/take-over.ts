// Does the successor's part of a handover. The master asks for each step with GANTRY_TAKE_OVER; hand-over.ts shows
// their order.

import { endsWithin, GantryError, type JsonObject, parseJson } from '../../../../common/index.ts';
import { type Request, ResponseCode } from '../../../../remoting/index.ts';
import { readInteger, readList, readText } from '../../../base/json-fields.ts';
import { answerLater } from '../../../base/requests/handler-registry.ts';
import type { HeldLock, RebalanceLockManager } from '../../../state/client/rebalance-lock-manager.ts';
import type { NameServerRegistration } from '../../register/name-server-registration.ts';
import type { Elector } from '../role/elector.ts';
import type { Member } from '../role/member.ts';
import type { Relay } from './relay.ts';
import { reached } from './wait.ts';

type Dependencies = Pick<Member, 'peerClock' | 'role' | 'store'> & { readonly locks: RebalanceLockManager };

export type TakeOverStep = 'prepare' | 'expect' | 'cancel' | 'confirm';

/**
 * The successor holds requests for at most ELECTION_MS until it is elected, and then for at most REPLICAS_MS until
 * enough slaves follow it.
 */
export const ELECTION_MS = 10_000;
const REPLICAS_MS = 5000;
/** A name server that is down must not hold up the handover. */
const REGISTER_MS = 2000;
export const MAX_STEP_MS = 60_000;

export class TakeOver {
  readonly #deps: Dependencies;
  readonly #relay: Relay;
  readonly #elector: Elector;
  readonly #registration: NameServerRegistration;
  /** Numbers the waits for an election, so that a cancelled wait does not end the next one. */
  #turn = 0;
  /** The number of the wait (`#turn`) for which requests are being held. */
  #holdsFor: number | undefined;

  constructor(deps: Dependencies, relay: Relay, elector: Elector, registration: NameServerRegistration) {
    this.#deps = deps;
    this.#relay = relay;
    this.#elector = elector;
    this.#registration = registration;
  }

  /** Whether this broker holds requests because it is about to be master, or has just become it. */
  get isExpecting(): boolean {
    return this.#holdsFor !== undefined;
  }

  handle(request: Request): void {
    const { header } = request;
    const step = header.required('step');
    const logEnd = header.longOr('logEnd', 0);
    const limitMs = Math.min(header.intOr('limitMs', 0), MAX_STEP_MS);
    const body = request.bodyCopy();
    answerLater(request, async (responder) => {
      if (step === 'prepare') await this.#catchUp(logEnd, limitMs);
      else if (step === 'expect') await this.#expect(logEnd, limitMs, locksIn(body));
      else if (step === 'confirm') await this.#confirm();
      else if (step === 'cancel') this.#turn++;
      else throw new GantryError('HEADER', 'the step must be prepare, expect, confirm or cancel');
      responder.respond(ResponseCode.SUCCESS);
    });
  }

  /** Resolves when this slave has the log up to `logEnd`, and all tables as they were at the call or later. */
  async #catchUp(logEnd: number, limitMs: number): Promise<void> {
    const { peerClock, role, store } = this.#deps;
    if (!role.isSlave) throw new GantryError('RESPONSE', 'it is no slave');
    const sinceMs = peerClock.monotonic();
    if (!(await reached(this.#deps, limitMs, () => store.watermarks.dispatched >= logEnd))) {
      throw new GantryError('RESPONSE', `it still lacks ${logEnd - store.watermarks.dispatched} bytes of the log`);
    }
    const hasTables = async (): Promise<boolean> => {
      await role.synchronized();
      return role.hasCopiedSince(sinceMs);
    };
    if (!(await reached(this.#deps, sinceMs + limitMs - peerClock.monotonic(), hasTables))) {
      throw new GantryError('RESPONSE', 'it has not copied the topics, groups and offsets in time');
    }
  }

  async #expect(logEnd: number, limitMs: number, locks: readonly HeldLock[]): Promise<void> {
    const turn = ++this.#turn;
    await this.#catchUp(logEnd, limitMs);
    if (turn !== this.#turn) throw new GantryError('RESPONSE', 'the handover was cancelled');
    if (this.#deps.role.isLeaving()) throw new GantryError('RESPONSE', 'it is about to stop');
    this.#deps.locks.replace(locks);
    this.#relay.hold();
    this.#holdsFor = turn;
    this.#deps.role.isPlanned = true;
    void this.#holdUntilWritable(turn);
  }

  /**
   * Keeps holding requests until enough slaves follow. A new master begins without slaves, and would refuse sends until
   * then.
   */
  async #holdUntilWritable(turn: number): Promise<void> {
    const { role, store } = this.#deps;
    const isCancelled = (): boolean => turn !== this.#turn;
    await reached(this.#deps, ELECTION_MS, () => isCancelled() || !role.isSlave);
    await reached(this.#deps, REPLICAS_MS, () => role.isSlave || store.replication.shortage === undefined);
    if (this.#holdsFor !== turn) return;
    this.#holdsFor = undefined;
    role.isPlanned = false;
    this.#relay.release();
  }

  /** Resolves when this broker is master, takes sends, and has told the name servers. */
  async #confirm(): Promise<void> {
    const { peerClock, role, store } = this.#deps;
    if (role.isSlave) this.#elector.refresh?.();
    if (!(await reached(this.#deps, ELECTION_MS, () => !role.isSlave))) {
      throw new GantryError('RESPONSE', 'it has not become master');
    }
    await endsWithin(peerClock, REGISTER_MS, this.#registration.registerAll());
    await reached(this.#deps, REPLICAS_MS, () => !this.isExpecting);
    const reason = store.unwritableReason ?? store.replication.shortage;
    if (reason !== undefined) throw new GantryError('RESPONSE', `it is master, but refuses sends: ${reason}`);
  }
}

/** @throws GantryError JSON or CONFIG_FILE */
function locksIn(body: Uint8Array): HeldLock[] {
  const list = (readList((parseJson(body) ?? {}) as JsonObject, 'locks') ?? []) as JsonObject[];
  return list.map((lock) => ({
    group: readText(lock, 'group') ?? '',
    queue: readText(lock, 'queue') ?? '',
    clientId: readText(lock, 'clientId') ?? '',
    ageMs: readInteger(lock, 'ageMs') ?? 0,
  }));
}
