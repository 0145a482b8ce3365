// Connects the broker's request processors to its server: each registers the request codes that it answers. The server
// then reports the end of each event-loop turn, when everything the turn has appended is committed in one go.

import { UniqueIds } from '../message/index.ts';
import type { RemotingServer } from '../remoting/index.ts';
import type { PullRequestHold } from './base/longpolling/pull-request-hold.ts';
import type { BrokerContext } from './broker-context.ts';
import type { HandOverParts } from './cluster/replication/handover/hand-over.ts';
import { registerFixedRole, registerHandover } from './cluster/replication/handover/handover-requests.ts';
import { Relay } from './cluster/replication/handover/relay.ts';
import { withRoleGuard } from './cluster/replication/role/role-guard.ts';
import { withAdminChanges } from './cluster/replication/state/admin-changes.ts';
import { AckMessageProcessor } from './consume/pop/ack-message.ts';
import { ChangeInvisibleTimeProcessor } from './consume/pop/change-invisible-time.ts';
import { NotificationProcessor } from './consume/pop/notification.ts';
import { PopMessageProcessor } from './consume/pop/pop-message.ts';
import { PullMessageProcessor } from './consume/pull/pull-message.ts';
import { ReplyMessageProcessor } from './produce/send/reply-message.ts';
import { SendDeduplication } from './produce/send/send-deduplication.ts';
import { SendMessageProcessor } from './produce/send/send-message.ts';
import { EndTransactionProcessor } from './produce/transaction/end-transaction.ts';
import { registerProcessors } from './simple-processors.ts';
import { registerQueryAssignment } from './state/assignment/query-assignment.ts';
import type { TopicRoutes } from './state/assignment/topic-routes.ts';

/** What some processors need besides the context. */
export interface ProcessorServices {
  readonly hold: PullRequestHold;
  readonly routes: TopicRoutes;
  /** This goes into the message ids that the broker makes. */
  readonly processId: number;
  /** Only a broker whose group elects its master has this. */
  readonly elections?: Pick<HandOverParts, 'elector' | 'registration'> | undefined;
}

/** Registers all processors. It must be called before the server listens. */
export async function registerRequestProcessors(
  server: RemotingServer,
  context: BrokerContext,
  { elections, hold, routes, processId }: ProcessorServices,
): Promise<void> {
  const { random, store, storeHost } = context;
  const uniqueIds = new UniqueIds(
    { ip: storeHost.subarray(0, -4), pid: processId, salt: random.int(0x7fffffff) },
    random.int(0x10000),
  );
  const deduplication = await SendDeduplication.open(context);
  const send = new SendMessageProcessor(context, uniqueIds, server.heldInput, deduplication);
  const handover = elections && { ...elections, server, hold, relay: new Relay(context) };
  if (handover === undefined) registerFixedRole(server, context);
  else registerHandover(context, handover);
  const registry = withRoleGuard(handover?.relay.around(server) ?? server, context);
  registerProcessors(registry, context);
  registerQueryAssignment(
    withAdminChanges(server, () => context.state),
    context,
    routes,
  );
  new NotificationProcessor(context).register(registry);
  send.register(registry);
  const ends = new EndTransactionProcessor(context);
  ends.register(registry);
  new ReplyMessageProcessor(context, send).register(registry);
  new PullMessageProcessor(context, hold).register(registry);
  new PopMessageProcessor(context).register(registry);
  const popAcks = [new AckMessageProcessor(context), new ChangeInvisibleTimeProcessor(context)];
  for (const processor of popAcks) processor.register(registry);
  // The log is committed once for each turn, and the answers leave with the turn's output.
  server.onTurnEnd((isEarly) => {
    send.endTurn();
    ends.endTurn();
    for (const processor of popAcks) processor.endTurn();
    store.endTurn();
    // A client that has its answer may ask for the message immediately, and that request may be read in this same turn.
    if (isEarly) store.dispatchNow();
  });
}
