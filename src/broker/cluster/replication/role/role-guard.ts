// Refuses the requests that a broker can't serve in its present role, with RocketMQ's codes. Clients then try another
// broker.

import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import type { Refusal } from '../../../produce/send/send-outcome.ts';
import type { Member } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'role' | 'store'>;
type Rule = (deps: Dependencies) => Refusal | undefined;

const BUSY = '[REJECTREQUEST]system busy, start flow control for a while';

function why({ role }: Dependencies): string {
  if (!role.isOnline) return 'this broker has not joined its group yet';
  return `this broker is a slave${role.masterAddr === undefined ? '' : ` of ${role.masterAddr}`}`;
}

const send: Rule = (deps) =>
  deps.config.enableSlaveActingMaster || !deps.role.isOnline
    ? { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: `service not available now (${why(deps)})` }
    : { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(deps)})` };

const pull: Rule = (deps) => {
  if (!deps.role.isOnline) return { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(deps)})` };
  if (deps.config.slaveReadEnable) return undefined;
  return { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(deps)}, and slaveReadEnable is false)` };
};

const pop: Rule = (deps) => {
  const { config, role } = deps;
  if (role.isActing) return undefined;
  // The remark names enableSlaveActingMaster if that setting would let this slave serve pops while its master is away.
  const mayAct =
    role.isOnline && !role.hasMaster && !deps.store.config.enableControllerMode && deps.store.ledger === undefined;
  const hint = mayAct && !config.enableSlaveActingMaster ? ', and enableSlaveActingMaster is false' : '';
  return { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: `${why(deps)}${hint}` };
};

const masterOnly: Rule = (deps) => ({ code: ResponseCode.SLAVE_NOT_AVAILABLE, remark: why(deps) });

const reset: Rule = ({ config }) =>
  config.useServerSideResetOffset
    ? { code: ResponseCode.SYSTEM_ERROR, remark: 'Can not reset offset in slave broker' }
    : undefined;

const RULES: ReadonlyMap<number, Rule> = new Map([
  [RequestCode.SEND_MESSAGE, send],
  [RequestCode.SEND_MESSAGE_V2, send],
  [RequestCode.SEND_BATCH_MESSAGE, send],
  [RequestCode.CONSUMER_SEND_MSG_BACK, send],
  [RequestCode.PULL_MESSAGE, pull],
  [RequestCode.LITE_PULL_MESSAGE, pull],
  [RequestCode.POP_MESSAGE, pop],
  [RequestCode.POP_LITE_MESSAGE, pop],
  [RequestCode.ACK_MESSAGE, pop],
  [RequestCode.BATCH_ACK_MESSAGE, pop],
  [RequestCode.CHANGE_MESSAGE_INVISIBLETIME, pop],
  [RequestCode.END_TRANSACTION, masterOnly],
  [RequestCode.RESUME_CHECK_HALF_MESSAGE, masterOnly],
  [RequestCode.RECALL_MESSAGE, masterOnly],
  [RequestCode.GANTRY_CANCEL_MESSAGE, masterOnly],
  [RequestCode.GANTRY_DEAD_LETTER_MESSAGE, masterOnly],
  [RequestCode.GANTRY_REPLAY_DEAD_LETTER, masterOnly],
  [RequestCode.GANTRY_SILENCE_GROUP, masterOnly],
  [RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset],
]);

/** A broker that starts as an online master stays one, so its handlers need no guard. */
export function withRoleGuard(registry: HandlerRegistry, deps: Dependencies): HandlerRegistry {
  const { role } = deps;
  if (role.isOnline && !role.isSlave) return registry;
  return {
    register(code, handler) {
      const rule = RULES.get(code);
      if (rule === undefined) return registry.register(code, handler);
      registry.register(code, (request) => {
        const refusal = role.isOnline && !role.isSlave ? undefined : rule(deps);
        if (refusal === undefined) handler(request);
        else request.respond(refusal.code, refusal.remark);
      });
    },
  };
}
