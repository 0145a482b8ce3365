// Admin requests about RocksDB.

import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';

type Context = Pick<BrokerContext, 'topics' | 'groups' | 'offsets'>;

export function registerRocksDbAdmin(registry: HandlerRegistry, { topics, groups, offsets }: Context): void {
  const tables = new Map(Object.entries({ topics, subscriptiongroups: groups, consumeroffsets: offsets }));
  const tableOf = (type: string) => tables.get(type.trim().toLowerCase());
  registry.register(RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, (request) => {
    const types = request.header.required('configType').split(';');
    const unknown = types.find((type) => type !== '' && tableOf(type) === undefined);
    if (unknown !== undefined) refuse(ResponseCode.SYSTEM_ERROR, `Unknown config type: ${unknown}`);
    answerLater(request, async (responder) => {
      // The tables are JSON files already, so an export only has to save their latest changes.
      for (const type of types) await tableOf(type)?.saved();
      responder.respond(ResponseCode.SUCCESS, 'export done.');
    });
  });
}
