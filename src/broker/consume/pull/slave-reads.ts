// Decides how a slave answers a pull that finds no message, and which pulls the slave must leave to its master.

import { ResponseCode } from '../../../remoting/index.ts';
import { GetMessageStatus, type GetResult } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { gracePeriodMs } from '../../state/client/subscription-difference.ts';
import { matchesAll } from '../../state/filter/member-filters.ts';
import type { PullWants } from './pull.ts';

/**
 * Returns the code with which a slave answers where a master would answer `code`. A slave may lack the oldest or the
 * newest messages of a queue, so it doesn't correct a consumer's offset. It tells the consumer to pull again
 * immediately, and that pull goes to the master. While there is no master, the slave answers "not found" instead.
 * Unlike Gantry, RocketMQ asks for an immediate retry even then, so the consumer repeats its pull without a pause.
 */
export function slaveCode(
  { config, role }: Pick<BrokerContext, 'config' | 'role'>,
  code: number,
  offset: number,
  result: GetResult,
): number {
  if (code === ResponseCode.PULL_OFFSET_MOVED) {
    if (config.offsetCheckInSlave || result.status === GetMessageStatus.OFFSET_RESET) return code;
    result.nextBeginOffset = offset as GetResult['nextBeginOffset'];
  } else if (code !== ResponseCode.PULL_NOT_FOUND) return code;
  return role.hasMaster ? ResponseCode.PULL_RETRY_IMMEDIATELY : ResponseCode.PULL_NOT_FOUND;
}

/**
 * Returns whether a slave must not serve a filtered pull. Another member of the group may have a different filter, and
 * may not have sent this slave a heartbeat yet. The pull could then skip messages which that member wants. The slave
 * learns of such members from the master's table of differing subscriptions.
 */
export function mayLackMembers(
  {
    config,
    consumers,
    peerClock,
    role,
    savedClients,
    state,
  }: Pick<BrokerContext, 'config' | 'consumers' | 'peerClock' | 'role' | 'savedClients' | 'state'>,
  { askedTopic, filter, group }: PullWants,
): boolean {
  if (matchesAll(filter)) return false;
  const { isOver, members, sinceMs } = savedClients.differences.entry(`${askedTopic}@${group}`) ?? {};
  if (!Array.isArray(members)) return state.lacksSnapshot && role.hasMaster;
  const known = consumers.differences.of(group, askedTopic)?.variants.size ?? 1;
  // When members have different filters, no message that any member wants is skipped until a grace period ends. While
  // there is a master, only the master ends that period, because it must record in the group's history which messages
  // may be skipped.
  const mayBeOver = !role.hasMaster && peerClock.now() - Number(sinceMs) >= gracePeriodMs(config);
  return members.length > known && isOver !== true && !mayBeOver;
}
