// Holds back the answer to an administrative request until what it has changed is saved and, in a group, is in the
// journal on the replicas. The handlers need not know of that.

import { errorText, type Logger, type RecordEvent } from '../../../../common/index.ts';
import {
  NOT_REPLICATED,
  type Request,
  RequestCode,
  type RequestHandler,
  type Responder,
  ResponseCode,
} from '../../../../remoting/index.ts';
import { type HandlerRegistry, NO_REMARK_SET } from '../../../base/requests/handler-registry.ts';
import { changeEvent } from './change-event.ts';
import type { Changes } from './changes.ts';
import type { Journal } from './journal.ts';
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

/**
 * A request that only `adds` succeeds while replicas are missing, so that a group can be set up before its slaves
 * run. So does one that `drains`, since a group that has lost its replicas may be the one to retire. One that changes
 * `progress` also has the kinds watched that depend on the log.
 */
type Effect = 'adds' | 'drains' | 'definitions' | 'progress';

interface Rule {
  readonly effect: Effect;
  readonly isForMaster: boolean;
}

const REQUESTS: Readonly<Record<Effect, ReadonlyArray<keyof typeof RequestCode>>> = {
  adds: [
    'UPDATE_AND_CREATE_TOPIC',
    'UPDATE_AND_CREATE_TOPIC_LIST',
    'UPDATE_AND_CREATE_STATIC_TOPIC',
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST',
    'RESUME_CHECK_HALF_MESSAGE',
  ],
  drains: ['GANTRY_DRAIN'],
  definitions: [
    'UPDATE_AND_GET_GROUP_FORBIDDEN',
    'SET_MESSAGE_REQUEST_MODE',
    'GANTRY_SET_QUOTA',
    'GANTRY_DELETE_QUOTA',
    'UPDATE_BROKER_CONFIG',
    'SWITCH_TIMER_ENGINE',
    'GANTRY_CANCEL_MESSAGE',
    'UPDATE_COLD_DATA_FLOW_CTR_CONFIG',
    'REMOVE_COLD_DATA_FLOW_CTR_CONFIG',
    'AUTH_CREATE_USER',
    'AUTH_UPDATE_USER',
    'AUTH_DELETE_USER',
    'AUTH_CREATE_ACL',
    'AUTH_UPDATE_ACL',
    'AUTH_DELETE_ACL',
  ],
  progress: [
    'INVOKE_BROKER_TO_RESET_OFFSET',
    'CLONE_GROUP_OFFSET',
    'GANTRY_DEAD_LETTER_MESSAGE',
    'DELETE_TOPIC_IN_BROKER',
    'DELETE_TOPIC_IN_BROKER_LIST',
    'DELETE_SUBSCRIPTIONGROUP',
    'DELETE_SUBSCRIPTION_GROUP_LIST',
    'CLEAN_UNUSED_TOPIC',
  ],
};

/**
 * These requests make all their changes before their handler returns, and no entry of theirs depends on a later one. So
 * they needn't collect the changes of others, which would cost the square of the requests that a tool sends at once. A
 * long list makes its changes later, and collects them with `partsOfChange`.
 */
const CHANGE_AT_ONCE: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_AND_CREATE_TOPIC,
  RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
]);

/** A request that has changed more entries than this writes them in a turn of its own. */
const MAX_SHORT_CHANGE = 100;

/** `mqadmin` sends these to every member. All others are meant for the master. */
const FOR_EVERY_MEMBER = /^(AUTH_|UPDATE_BROKER_CONFIG|SWITCH_TIMER_ENGINE|CLEAN_UNUSED_TOPIC)|_COLD_DATA_/;
const NOT_MASTER = 'this broker is not the master of its group now; try again';
const ON_SLAVE = `this broker is a slave, so its master lacks the change, and ${NOT_REPLICATED}`;

/** `deps` is called only once requests arrive. */
export function withAdminChanges(server: HandlerRegistry, deps: () => AdminChangeDependencies): HandlerRegistry {
  const rules = new Map<number, Rule>();
  for (const [effect, names] of Object.entries(REQUESTS)) {
    for (const name of names)
      rules.set(RequestCode[name], { effect: effect as Effect, isForMaster: !FOR_EVERY_MEMBER.test(name) });
  }
  return {
    register(code, handler) {
      const rule = rules.get(code);
      server.register(code, rule === undefined ? handler : (request) => handle(deps(), rule, handler, request));
    },
  };
}

/** Handles an operator's request whose code clients use too. Theirs are too frequent for `withAdminChanges`. */
export function asAdminChange(deps: AdminChangeDependencies, handler: RequestHandler, request: Request): void {
  handle(deps, { effect: 'definitions', isForMaster: true }, handler, request);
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
  { effect, isForMaster }: Rule,
  handler: RequestHandler,
  request: Request,
): void {
  const { registry, slaveRole } = deps;
  // The sender's route is from before an election. The master's next copy would undo a change that is made here.
  if (isForMaster && slaveRole === 'elected') return request.respond(ResponseCode.SYSTEM_ERROR, NOT_MASTER);
  const hadReplicas = deps.hasReplicas();
  const kinds = registry.copied.filter(({ name, needsLog }) =>
    effect === 'drains' ? name === 'drain' : !needsLog || effect === 'progress',
  );
  const changes = registry.watch(kinds, 'changes');
  const eventOf = changeEvent(request);
  let deferred: Responder | undefined;
  const defer = (): Responder => {
    deferred ??= request.defer();
    return deferred;
  };
  const respond: Responder['respond'] = (code, remark, ext, body) => {
    const event = eventOf(changes);
    if (event !== undefined) deps.recordEvent(event);
    // A request that has failed may have changed something all the same. One that repeats it may then change nothing,
    // but must still write that change, and wait for it.
    const isReplicated = hadReplicas || deps.hasReplicas();
    if (code !== ResponseCode.SUCCESS && isReplicated) deps.journal.postpone(changes);
    const note = isForMaster && slaveRole === 'fixed' ? ON_SLAVE : undefined;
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
  if (CHANGE_AT_ONCE.has(request.code)) registry.unwatch(changes);
}

function hasUnsaved(changes: Changes): boolean {
  return changes.kinds.some((kind) => changes.has(kind) && kind.tables?.some(({ changed }) => changed));
}

/** Returns a warning for the answer, if there is one. @throws if the request must not count as done. */
async function commit(
  deps: AdminChangeDependencies,
  effect: Effect,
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
  if ((effect === 'adds' || effect === 'drains') && unconfirmed.isShort) return text;
  throw new Error(text);
}
