// Admin requests about RocksDB, answered like a Java broker that keeps everything in files.

import { RequestCode, ResponseCode, toJsonBytes } from '../../remoting/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { type HandlerRegistry, NO_REMARK_SET } from '../requests/handler-registry.ts';

type Context = Pick<BrokerContext, 'logger'>;

/** RocketMQ: CheckRocksdbCqWriteResult.CheckStatus: the result comes in the log. */
const CHECK_IN_PROGRESS = 2;

/** RocketMQ: any case is taken. */
const CONFIG_TYPES = ['topics', 'subscriptiongroups', 'consumeroffsets'];

export function registerRocksDbAdmin(registry: HandlerRegistry, { logger }: Context): void {
  registry.register(RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, (request) => {
    for (const type of request.header.required('configType').split(';')) {
      if (type === '' || CONFIG_TYPES.includes(type.trim().toLowerCase())) continue;
      request.respond(ResponseCode.SYSTEM_ERROR, `Unknown config type: ${type}`);
      return;
    }
    request.respond(ResponseCode.SUCCESS, 'export done.');
  });
  registry.register(RequestCode.CHECK_ROCKSDB_CQ_WRITE_PROGRESS, (request) => {
    logger.info('there are no ConsumeQueues in RocksDB to compare with those in files');
    request.respond(ResponseCode.SUCCESS, NO_REMARK_SET, null, toJsonBytes({ checkStatus: CHECK_IN_PROGRESS }));
  });
}
