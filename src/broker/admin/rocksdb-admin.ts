// Admin requests about RocksDB, answered like a Java broker that keeps everything in files.

import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { HandlerRegistry } from '../requests/handler-registry.ts';

/** RocketMQ: any case is taken. */
const CONFIG_TYPES = ['topics', 'subscriptiongroups', 'consumeroffsets'];

export function registerRocksDbAdmin(registry: HandlerRegistry): void {
  registry.register(RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, (request) => {
    for (const type of request.header.required('configType').split(';')) {
      if (type === '' || CONFIG_TYPES.includes(type.trim().toLowerCase())) continue;
      request.respond(ResponseCode.SYSTEM_ERROR, `Unknown config type: ${type}`);
      return;
    }
    request.respond(ResponseCode.SUCCESS, 'export done.');
  });
}
