// What a slave answers to a pull that finds no message.

import { ResponseCode } from '../../remoting/index.ts';
import { GetMessageStatus, type GetResult } from '../../store/index.ts';
import type { BrokerContext } from '../broker-context.ts';

/**
 * Returns the code in place of a master's `code`. A slave may lack either end of a queue, so it moves no consumer to
 * another offset. It sends the consumer back to the master. Unlike Gantry, RocketMQ does that even if the master is
 * down, and the consumer asks again without a pause.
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
