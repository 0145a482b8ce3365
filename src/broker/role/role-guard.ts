// Refuses the requests that a broker can't serve in its present role, with RocketMQ's codes. Clients then try another
// broker.

import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import type { HandlerRegistry } from '../requests/handler-registry.ts';
import type { Refusal } from '../send/send-outcome.ts';

type Dependencies = Pick<BrokerContext, 'config' | 'role' | 'store'>;
type Rule = (parts: Dependencies) => Refusal | undefined;

const BUSY = '[REJECTREQUEST]system busy, start flow control for a while';

function why({ role }: Dependencies): string {
  if (!role.isOnline) return 'this broker has not joined its group yet';
  return `this broker is a slave${role.masterAddr === undefined ? '' : ` of ${role.masterAddr}`}`;
}

const send: Rule = (parts) =>
  parts.config.enableSlaveActingMaster || !parts.role.isOnline
    ? { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: `service not available now (${why(parts)})` }
    : { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(parts)})` };

const pull: Rule = (parts) => {
  if (!parts.role.isOnline) return { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(parts)})` };
  if (parts.config.slaveReadEnable) return undefined;
  return { code: ResponseCode.SYSTEM_BUSY, remark: `${BUSY} (${why(parts)}, and slaveReadEnable is false)` };
};

const pop: Rule = (parts) => {
  const { config, role } = parts;
  if (role.isActing) return undefined;
  // A slave of a fixed master that is away could serve pops with this setting.
  const mayAct =
    role.isOnline && !role.hasMaster && !parts.store.config.enableControllerMode && parts.store.ledger === undefined;
  const hint = mayAct && !config.enableSlaveActingMaster ? ', and enableSlaveActingMaster is false' : '';
  return { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: `${why(parts)}${hint}` };
};

const masterOnly: Rule = (parts) => ({ code: ResponseCode.SLAVE_NOT_AVAILABLE, remark: why(parts) });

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
  [RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset],
]);

/** A broker that starts as an online master stays one, so its handlers need no guard. */
export function withRoleGuard(registry: HandlerRegistry, parts: Dependencies): HandlerRegistry {
  const { role } = parts;
  if (role.isOnline && !role.isSlave) return registry;
  return {
    register(code, handler) {
      const rule = RULES.get(code);
      if (rule === undefined) return registry.register(code, handler);
      registry.register(code, (request) => {
        const refusal = role.isOnline && !role.isSlave ? undefined : rule(parts);
        if (refusal === undefined) handler(request);
        else request.respond(refusal.code, refusal.remark);
      });
    },
  };
}
