// Refuses the requests that a broker can't serve in its present role, with RocketMQ's codes. Clients then try another
// broker.

import { type RequestHandler, type RequestRow, ResponseCode } from '../../../../remoting/index.ts';
import type { Refusal } from '../../../produce/send/send-outcome.ts';
import type { Member } from './member.ts';

export type RoleGuardDependencies = Pick<Member, 'config' | 'role' | 'store'>;
type Rule = (deps: RoleGuardDependencies) => Refusal | undefined;

const BUSY = '[REJECTREQUEST]system busy, start flow control for a while';

function why({ role }: RoleGuardDependencies): string {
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

const master: Rule = (deps) => ({ code: ResponseCode.SLAVE_NOT_AVAILABLE, remark: why(deps) });

const reset: Rule = ({ config }) =>
  config.useServerSideResetOffset
    ? { code: ResponseCode.SYSTEM_ERROR, remark: 'Can not reset offset in slave broker' }
    : undefined;

type RuleName = Exclude<RequestRow['role'], 'any'>;

const RULES: Readonly<Record<RuleName, Rule>> = { send, pull, pop, master, reset };

/** A broker that starts as an online master stays one, so its handlers need no guard. */
export function withRoleGuard(handler: RequestHandler, name: RuleName, deps: RoleGuardDependencies): RequestHandler {
  const { role } = deps;
  if (role.isOnline && !role.isSlave) return handler;
  const rule = RULES[name];
  return (request) => {
    const refusal = role.isOnline && !role.isSlave ? undefined : rule(deps);
    if (refusal === undefined) handler(request);
    else request.respond(refusal.code, refusal.remark);
  };
}
