// Requests about replication, as a broker without replicas answers them. role/replication.ts has the other answers.

import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerJson, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';

type Context = Pick<BrokerContext, 'role' | 'store'>;

/** These values stand in for a slave's connection to its master where there is none. */
const NO_SLAVE = {
  lastReadTimestamp: 0,
  lastWriteTimestamp: 0,
  masterFlushOffset: 0,
  maxOffset: 0,
  transferredByteInSecond: 0,
};

export function registerReplicaAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GET_BROKER_HA_STATUS, (request) => {
    answerJson(request, {
      haClientRuntimeInfo: NO_SLAVE,
      haConnectionInfo: [],
      inSyncSlaveNums: 0,
      master: !context.role.isSlave,
      masterCommitLogMaxOffset: context.store.watermarks.wrote,
    });
  });
  registry.register(RequestCode.GET_BROKER_EPOCH_CACHE, (request) => {
    request.respond(ResponseCode.SYSTEM_ERROR, 'this request only for controllerMode ');
  });
  registry.register(RequestCode.EXCHANGE_BROKER_HA_INFO, (request) => {
    request.respond(
      ResponseCode.SYSTEM_ERROR,
      'this broker has no port for slaves: name its brokerRole in its settings',
    );
  });
  // These notices mean nothing to a broker without replicas, so they are not read.
  for (const code of [RequestCode.NOTIFY_BROKER_ROLE_CHANGED, RequestCode.NOTIFY_MIN_BROKER_ID_CHANGE]) {
    registry.register(code, (request) => request.respond(ResponseCode.SUCCESS));
  }
  // The request has no effect. RocketMQ notes the number, but never reads it either.
  registry.register(RequestCode.RESET_MASTER_FLUSH_OFFSET, (request) => request.respond(ResponseCode.SUCCESS));
}
