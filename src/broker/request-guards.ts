// Builds the guards of a handler from its row in the table of requests (src/remoting/request-table.ts). That happens once,
// when the handler is registered, so a request pays only for the guards that it has.
//
//   rights (src/auth) ─► relay of a handover ─► role ─► journal ─► body limit ─► handler

import { requestRow, withBodyLimit } from '../remoting/index.ts';
import type { HandlerRegistry } from './base/requests/handler-registry.ts';
import type { BrokerContext } from './broker-context.ts';
import type { Relay } from './cluster/replication/handover/relay.ts';
import { type RoleGuardDependencies, withRoleGuard } from './cluster/replication/role/role-guard.ts';
import { withJournal } from './cluster/replication/state/admin-changes.ts';

type Context = RoleGuardDependencies & Pick<BrokerContext, 'state'>;

/**
 * Returns a registry that guards each handler, and passes it on to `server`. `context` is a function because the requests
 * about users are registered before there is one. Only a broker whose group elects its master has a `relay`.
 */
export function withGuards(server: HandlerRegistry, context: () => Context, relay?: Relay): HandlerRegistry {
  return {
    register(code, unguarded) {
      const { isRelayed, journal, maxBodyBytes, role } = requestRow(code);
      let handler = unguarded;
      if (Number.isFinite(maxBodyBytes)) handler = withBodyLimit(handler, maxBodyBytes);
      if (journal !== undefined) handler = withJournal(handler, journal, () => context().state);
      if (role !== 'any') handler = withRoleGuard(handler, role, context());
      if (isRelayed && relay !== undefined) handler = relay.around(handler);
      // Each change appends to the log, which must stop growing before the successor can catch up.
      if (journal !== undefined && relay !== undefined) handler = relay.holding(handler);
      server.register(code, handler);
    },
  };
}
