// Does the master's part of a handover: it passes its role to a slave, and no request of a client fails.
//
//               master                                               successor (take-over.ts)
//   preparing   serves as usual                        ── prepare ─► catches up
//   holding     holds new requests, ends those under
//               way, and stops its duties              ── expect ──► takes the rest of the log, the offsets and the
//                                                                    locks, and then holds requests too
//   electing    asks for the election, becomes slave                 becomes master, and waits for its slaves
//               forwards what it held (relay.ts)       ── confirm ─► serves, and registers with the name servers
//   done        registers as slave
//
// The master registers last because a name server would otherwise know no master for a moment, and a client that asked
// just then could not send. Until the election is asked for, any failure leaves the master as it was.
//
// The old master holds and forwards sends, ends of transactions, recalls, pulls, pops, acknowledgements, offset
// requests and locks, including those that come through a proxy. A forwarded message keeps the address of its producer.
// If a step before the election fails, the master serves the held requests itself, and tries the handover again.
// Administrative changes are held too, but are not forwarded. After the election, the old master answers them with the
// error that it is not the master, as any slave of such a group does.

import { endsWithin, errorText, GantryError } from '../../../../common/index.ts';
import { type RemotingServer, RequestCode, ResponseCode, toJsonBytes } from '../../../../remoting/index.ts';
import type { PullRequestHold } from '../../../base/longpolling/pull-request-hold.ts';
import type { LiteService } from '../../../consume/lite/lite-service.ts';
import type { PopState } from '../../../consume/pop/pop-state.ts';
import type { RebalanceLockManager } from '../../../state/client/rebalance-lock-manager.ts';
import type { ConsumerOffsetManager } from '../../../state/offset/consumer-offset-manager.ts';
import type { NameServerRegistration } from '../../register/name-server-registration.ts';
import type { Elector } from '../role/elector.ts';
import type { Member } from '../role/member.ts';
import type { Forwarded } from './forwarded.ts';
import type { Relay } from './relay.ts';
import { ELECTION_MS, MAX_STEP_MS, type TakeOverStep } from './take-over.ts';
import type { HandoverAttempt } from './types.ts';
import { reached } from './wait.ts';

export interface HandOverDependencies extends Pick<Member, 'logger' | 'peerClock' | 'reach' | 'role' | 'store'> {
  readonly lite: LiteService;
  readonly quotas: { readonly deliveries: { answerAll(): void } };
  readonly locks: RebalanceLockManager;
  readonly offsets: ConsumerOffsetManager;
  readonly pop: PopState;
}

export interface HandOverParts {
  readonly server: RemotingServer;
  readonly relay: Relay;
  readonly forwarded: Forwarded;
  readonly hold: PullRequestHold;
  readonly elector: Elector;
  readonly registration: NameServerRegistration;
}

/** Clients give a send 3 s by default. This leaves half of that for the election. */
export const DEFAULT_HOLD_MS = 1500;
/** The last messages wait for the sync that is under way and for their own. The third is a margin. */
const HELD_SYNCS = 3;
/** The change feed brings the successor all locks. Up to this many are passed as well, with their last renewals. */
const MAX_PASSED_LOCKS = 5000;
const PREPARE_MS = 10_000;
/** The answer to a step may arrive this long after the step's time limit. */
const ANSWER_MS = 250;

export class HandOver {
  attempt: HandoverAttempt | undefined;
  readonly #deps: HandOverDependencies;
  readonly #parts: HandOverParts;

  constructor(deps: HandOverDependencies, parts: HandOverParts) {
    this.#deps = deps;
    this.#parts = parts;
  }

  get isUnderWay(): boolean {
    return this.attempt !== undefined && this.attempt.phase !== 'done' && this.attempt.phase !== 'failed';
  }

  /**
   * Begins a handover. It fails if the successor has not caught up by the time requests have been held for `holdMs`.
   * A slow disk adds the time of the last syncs to that.
   */
  begin(id: number, successor: string, holdMs: number): void {
    const { logger, store } = this.#deps;
    const { disk } = store.replication;
    const syncMs = disk.slowMs === undefined ? 0 : Math.min(disk.peakMs, store.config.gantryDiskStallMillis);
    const attempt: HandoverAttempt = { phase: 'preparing', successor };
    this.attempt = attempt;
    logger.info(`this master hands over to ${successor}`);
    this.#run(attempt, id, holdMs + HELD_SYNCS * syncMs).then(
      () => {
        attempt.phase = 'done';
        logger.info(`${successor} has taken over; ${attempt.heldRequests} requests waited up to ${attempt.pauseMs} ms`);
      },
      (error: unknown) => {
        attempt.phase = 'failed';
        attempt.error = errorText(error);
        logger.warn(`the handover to ${successor} has failed: ${attempt.error}`);
      },
    );
  }

  async #run(attempt: HandoverAttempt, id: number, holdMs: number): Promise<void> {
    const { successor } = attempt;
    await this.#ask(successor, 'prepare', PREPARE_MS);
    const resumeRegistration = this.#parts.registration.pause();
    try {
      await this.#whileHolding(attempt, id, holdMs);
      await this.#ask(successor, 'confirm', MAX_STEP_MS);
    } finally {
      resumeRegistration();
    }
  }

  async #whileHolding(attempt: HandoverAttempt, id: number, holdMs: number): Promise<void> {
    const { locks, peerClock, role } = this.#deps;
    const { relay } = this.#parts;
    const { successor } = attempt;
    const sinceMs = peerClock.monotonic();
    const leftMs = (): number => sinceMs + holdMs - peerClock.monotonic();
    if (role.isSlave) throw new GantryError('RESPONSE', 'this broker is no longer the master');
    attempt.phase = 'holding';
    relay.hold();
    try {
      const logEnd = await this.#comeToRest(leftMs);
      const held = locks.count <= MAX_PASSED_LOCKS ? locks.held() : [];
      await this.#ask(successor, 'expect', leftMs(), { logEnd, body: toJsonBytes({ locks: held }) });
      attempt.phase = 'electing';
      await this.#elect(id);
    } catch (error) {
      // If this does not arrive, the successor stops holding by itself.
      this.#ask(successor, 'cancel', PREPARE_MS).catch(() => {});
      await endsWithin(peerClock, holdMs, role.resume());
      throw error;
    } finally {
      attempt.heldRequests = relay.release(role.isSlave ? successor : undefined);
      attempt.pauseMs = Math.round(peerClock.monotonic() - sinceMs);
    }
  }

  /**
   * Resolves when no more messages are being stored, and the progress of groups and services covers all that has been
   * stored. Returns the offset up to which the successor needs the log.
   */
  async #comeToRest(leftMs: () => number): Promise<number> {
    const { lite, offsets, peerClock, pop, quotas, role, store } = this.#deps;
    const { forwarded, hold, relay, server } = this.#parts;
    const isAnswered = (): boolean => {
      // A request that waits for messages gets an empty answer. Its client asks again, and that request is held.
      for (const waiting of [hold, pop.waiting, pop.notifications, lite.hold, quotas.deliveries]) waiting.answerAll();
      return server.inFlight - forwarded.open <= relay.awaited;
    };
    // A request that takes longer than this, such as a search, does not need the master. If it does store something,
    // the wait below covers that too.
    await reached(this.#deps, leftMs() / 3, isAnswered);
    // The duties save their progress as they stop, for which a failing disk is not awaited. What they have not passed on
    // by then is repeated, as after a failover.
    const { hungMs, slowMs } = store.replication.disk;
    const isFailing = (hungMs ?? slowMs) !== undefined;
    const rested = role.rest();
    await (isFailing ? endsWithin(peerClock, leftMs() / 4, rested) : rested);
    // On such a disk, administrative requests queue up, and each appends a record after the sync of the one before. They
    // have not been answered, so they may fail as in a failover. All sends are in the log by now.
    const maxEnd = isFailing ? store.watermarks.wrote : Number.POSITIVE_INFINITY;
    const logEnd = (): number => Math.min(store.watermarks.wrote, maxEnd);
    if (hungMs === undefined) await endsWithin(peerClock, Math.max(0, leftMs()), store.flushLog());
    const isSafe = (): boolean => {
      const { dispatched, flushed } = store.watermarks;
      return dispatched >= logEnd() && (flushed >= logEnd() || hungMs !== undefined);
    };
    if (!(await reached(this.#deps, leftMs(), isSafe))) {
      throw new GantryError('RESPONSE', 'the last messages were not synced and confirmed in time');
    }
    offsets.settle();
    return logEnd();
  }

  async #elect(id: number): Promise<void> {
    const { role } = this.#deps;
    let doubt = 'nothing has come of the election';
    const refusal = await this.#parts.elector.elect(id).catch((error: unknown) => {
      doubt = `the election has no known outcome: ${errorText(error)}`;
      return undefined;
    });
    if (refusal !== undefined) throw new GantryError('RESPONSE', `the election is refused: ${refusal}`);
    if (!(await reached(this.#deps, ELECTION_MS / 2, () => role.isSlave))) throw new GantryError('RESPONSE', doubt);
  }

  async #ask(
    successor: string,
    step: TakeOverStep,
    ms: number,
    last?: { logEnd: number; body: Uint8Array },
  ): Promise<void> {
    const { reach, store } = this.#deps;
    const limitMs = Math.max(0, Math.round(ms));
    const fields = { step, limitMs, logEnd: last?.logEnd ?? store.watermarks.wrote };
    const body = last?.body ?? null;
    const answer = await reach.invoke(successor, RequestCode.GANTRY_TAKE_OVER, fields, body, limitMs + ANSWER_MS);
    if (answer.code !== ResponseCode.SUCCESS) throw new GantryError('RESPONSE', `${successor}: ${answer.remark}`);
  }
}
