// Holds back the answer to an administrative request until what it has changed is saved and, in a group, is in the
// journal on the replicas. The handlers need not know of that.
//
// The rare cases:
//
// - If a request fails after it has changed something, as on a full disk, its entries go into the next record. So a
//   request that is repeated succeeds only with them.
// - A restart or a truncation makes the master forget those entries. So the first record of a repeated deletion names
//   the topic or group that is gone already. A master that replays it removes the lite topics, request modes, ordered
//   pops, broadcast offsets and history by itself.
// - If a full disk refuses the first record, a deletion is made all the same, because it may let retention free that
//   disk. Its answer is still an error.
// - A new master whose queues may have lost their ends appends that loss too, before its first message.
// - A record that can't be replayed is set aside and named by `doctor`.

import { errorText, type Logger, type RecordEvent } from '../../../../common/index.ts';
import {
  type Journaling,
  NOT_REPLICATED,
  type Request,
  type RequestHandler,
  type Responder,
  ResponseCode,
} from '../../../../remoting/index.ts';
import { NO_REMARK_SET, refuse } from '../../../base/requests/handler-registry.ts';
import { changeEvent } from './change-event.ts';
import type { Changes } from './changes.ts';
import type { Absent, Journal } from './journal.ts';
import type { StateRegistry } from './registry.ts';

export interface AdminChangeDependencies {
  readonly logger: Logger;
  readonly recordEvent: RecordEvent;
  readonly registry: StateRegistry;
  readonly journal: Journal;
  /** Whether this broker is a master that has, or should have, replicas. */
  hasReplicas(): boolean;
  /** `elected` if this broker is a slave in a group that elects its master, or a master that is held back. */
  readonly slaveRole: 'elected' | 'fixed' | undefined;
}

/** A request that has changed more entries than this writes them in a turn of its own. */
const MAX_SHORT_CHANGE = 100;

const NOT_MASTER = 'this broker is not the master of its group now; try again';
const ON_SLAVE = `this broker is a slave, so its master lacks the change, and ${NOT_REPLICATED}`;

/** `deps` is called only once requests arrive. */
export function withJournal(
  handler: RequestHandler,
  journaling: Journaling,
  deps: () => AdminChangeDependencies,
): RequestHandler {
  return (request) => handle(deps(), journaling, handler, request);
}

/** Handles an operator's request whose code clients use too. Theirs are too frequent for `withJournal`. */
export function asAdminChange(deps: AdminChangeDependencies, handler: RequestHandler, request: Request): void {
  handle(deps, { effect: 'definitions', hasOwnEvent: true }, handler, request);
}

/**
 * Call this before a change after which a repeated command would find nothing to act on, such as a deletion. It refuses
 * the request unless the replicas confirm a record of the journal first.
 */
export async function journalFirst(deps: AdminChangeDependencies, absent?: Absent): Promise<void> {
  if (!deps.hasReplicas()) return;
  const unconfirmed = await deps.journal.writeAhead(absent);
  if (deps.slaveRole !== undefined) refuse(ResponseCode.SYSTEM_ERROR, NOT_MASTER);
  if (unconfirmed === undefined) return;
  const remark = `this request has changed nothing, because no replica has confirmed it: ${unconfirmed.reason}`;
  refuse(ResponseCode.SYSTEM_ERROR, remark);
}

/**
 * Is for a request that adds too much for one turn. The returned function makes one part of the change, all before `work`
 * first waits, and resolves when that part is saved and replicated.
 */
export function partsOfChange(
  deps: AdminChangeDependencies,
  request: Request,
): (work: () => Promise<void>) => Promise<void> {
  const { journal, recordEvent, registry } = deps;
  const eventOf = changeEvent(request);
  const kinds = registry.copied.filter(({ needsLog }) => !needsLog);
  return async (work) => {
    if (deps.slaveRole === 'elected') throw new Error(NOT_MASTER);
    const changes = registry.watch(kinds, 'changes');
    let saving: Promise<void>;
    try {
      saving = work();
    } finally {
      registry.unwatch(changes);
    }
    const event = eventOf(changes);
    if (event !== undefined) recordEvent(event);
    const isReplicated = deps.hasReplicas();
    await saving.catch((error: unknown) => {
      if (isReplicated) journal.postpone(changes);
      throw error;
    });
    await commit(deps, 'adds', changes, isReplicated);
  };
}

function handle(
  deps: AdminChangeDependencies,
  { changesAtOnce, effect, hasOwnEvent, isForEveryMember }: Journaling,
  handler: RequestHandler,
  request: Request,
): void {
  const { registry, slaveRole } = deps;
  // The sender's route is from before an election. The master's next copy would undo a change that is made here.
  if (!isForEveryMember && slaveRole === 'elected') return request.respond(ResponseCode.SYSTEM_ERROR, NOT_MASTER);
  const hadReplicas = deps.hasReplicas();
  const kinds = registry.copied.filter(({ name, needsLog }) =>
    effect === 'drain' || effect === 'events' ? name === effect : !needsLog || effect === 'progress',
  );
  const changes = registry.watch(kinds, 'changes');
  const eventOf = hasOwnEvent ? undefined : changeEvent(request);
  let deferred: Responder | undefined;
  const defer = (): Responder => {
    deferred ??= request.defer();
    return deferred;
  };
  const respond: Responder['respond'] = (code, remark, ext, body) => {
    const event = eventOf?.(changes);
    if (event !== undefined) deps.recordEvent(event);
    // A request that has failed may have changed something all the same. One that repeats it may then change nothing,
    // but must still write that change, and wait for it.
    const isReplicated = hadReplicas || deps.hasReplicas();
    if (code !== ResponseCode.SUCCESS && isReplicated) deps.journal.postpone(changes);
    const note = !isForEveryMember && slaveRole === 'fixed' ? ON_SLAVE : undefined;
    if (code !== ResponseCode.SUCCESS || !(isReplicated || note !== undefined || hasUnsaved(changes))) {
      registry.unwatch(changes);
      return (deferred ?? request).respond(code, remark, ext, body);
    }
    const responder = defer();
    // The changes are collected until they are written, so that the entries in the journal fit each other.
    commit(deps, effect, changes, isReplicated)
      .finally(() => registry.unwatch(changes))
      .then(
        (warning = note) => {
          const remarks = [remark === NO_REMARK_SET ? undefined : remark, warning].filter(Boolean);
          responder.respond(code, warning === undefined ? remark : remarks.join('; '), ext, body);
        },
        (error: unknown) => responder.respond(ResponseCode.SYSTEM_ERROR, errorText(error)),
      );
  };
  const { channel, opaque } = request;
  const answers = { respond, defer: () => ({ ...defer(), channel, opaque, respond }) };
  try {
    handler(
      new Proxy(request, {
        get(target, name) {
          const value = name in answers ? Reflect.get(answers, name) : Reflect.get(target, name);
          return typeof value === 'function' ? value.bind(target) : value;
        },
      }),
    );
  } catch (error) {
    registry.unwatch(changes);
    throw error;
  }
  if (changesAtOnce) registry.unwatch(changes);
}

function hasUnsaved(changes: Changes): boolean {
  return changes.kinds.some((kind) => changes.has(kind) && kind.tables?.some(({ changed }) => changed));
}

/** Returns a warning for the answer, if there is one. @throws if the request must not count as done. */
async function commit(
  deps: AdminChangeDependencies,
  effect: Journaling['effect'],
  changes: Changes,
  isReplicated: boolean,
): Promise<string | undefined> {
  const { journal, logger, registry } = deps;
  if (isReplicated) journal.resume(changes);
  await registry.saved(changes.kinds.filter((kind) => changes.has(kind))).catch((error: unknown) => {
    if (isReplicated) journal.postpone(changes);
    throw error;
  });
  if (!isReplicated) return undefined;
  // One save ends the wait of all requests that came together.
  if (changes.size > MAX_SHORT_CHANGE) await journal.ownTurn();
  // If this broker leads again, a request that is repeated finds nothing left to change.
  if (deps.slaveRole !== undefined) journal.postpone(changes);
  const lost = { reason: 'it is no longer the master', isShort: false };
  const unconfirmed = deps.slaveRole === undefined ? await journal.write(changes) : lost;
  if (unconfirmed === undefined) return undefined;
  const text = `the change is in force on this broker, but no replica has confirmed it, so ${NOT_REPLICATED} until one has: ${unconfirmed.reason}`;
  logger.warn(text);
  if (effect !== 'definitions' && effect !== 'progress' && unconfirmed.isShort) return text;
  throw new Error(text);
}
