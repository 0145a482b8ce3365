// Connects the broker's request processors to its server: each registers the request codes that it answers. The server
// then reports the end of each event-loop turn, when everything the turn has appended is committed in one go.

import { UniqueIds } from '../message/index.ts';
import { type HeldInput, type RemotingServer, ResponseCode } from '../remoting/index.ts';
import { PullRequestHold } from './base/longpolling/pull-request-hold.ts';
import { type HandlerRegistry, refuse } from './base/requests/handler-registry.ts';
import type { BrokerContext } from './broker-context.ts';
import type { Departure } from './cluster/replication/handover/departure.ts';
import type { HandOverParts } from './cluster/replication/handover/hand-over.ts';
import { registerFixedRole, registerHandover } from './cluster/replication/handover/handover-requests.ts';
import { Relay } from './cluster/replication/handover/relay.ts';
import { registerLogRange } from './cluster/replication/repair/replica-source.ts';
import { registerLiteAdmin } from './consume/lite/lite-admin.ts';
import { registerLiteSubscriptionCtl } from './consume/lite/lite-subscription-ctl.ts';
import { PopLiteProcessor } from './consume/lite/pop-lite.ts';
import { AckMessageProcessor } from './consume/pop/ack-message.ts';
import { ChangeInvisibleTimeProcessor } from './consume/pop/change-invisible-time.ts';
import { NotificationProcessor } from './consume/pop/notification.ts';
import { registerPeekMessage } from './consume/pop/peek-message.ts';
import { PopMessageProcessor } from './consume/pop/pop-message.ts';
import { PullMessageProcessor } from './consume/pull/pull-message.ts';
import { registerBrokerAdmin } from './operate/admin/broker-admin.ts';
import { registerClientAdmin } from './operate/admin/client-admin.ts';
import { registerColdDataAdmin } from './operate/admin/cold-data-admin.ts';
import { refuseContainerRequests } from './operate/admin/container-requests.ts';
import { registerListRemoval } from './operate/admin/list-removal.ts';
import { registerOffsetAdmin } from './operate/admin/offset-admin.ts';
import { registerQueryMessage } from './operate/admin/query-message.ts';
import { registerReplicaAdmin } from './operate/admin/replica-admin.ts';
import { registerResetOffset } from './operate/admin/reset-offset.ts';
import { registerRocksDbAdmin } from './operate/admin/rocksdb-admin.ts';
import { registerStaticTopicAdmin } from './operate/admin/static-topic-admin.ts';
import { registerStatsAdmin } from './operate/admin/stats-admin.ts';
import { registerSubscriptionAdmin } from './operate/admin/subscription-admin.ts';
import { registerTimerAdmin } from './operate/admin/timer-admin.ts';
import { registerTopicAdmin } from './operate/admin/topic-admin.ts';
import { LetterRequests } from './operate/dead-letters/letter-requests.ts';
import { registerDrain } from './operate/drain/drain-requests.ts';
import { registerJobs } from './operate/jobs/job-requests.ts';
import { registerOneMessage } from './operate/one-message/one-message-requests.ts';
import { registerPurge } from './operate/purge/purge-requests.ts';
import { registerTraceMessage } from './operate/trace/trace-message.ts';
import { registerRecallMessage } from './produce/send/recall-message.ts';
import { ReplyMessageProcessor } from './produce/send/reply-message.ts';
import { registerSendBack } from './produce/send/send-back.ts';
import type { SendDeduplication } from './produce/send/send-deduplication.ts';
import { SendMessageProcessor } from './produce/send/send-message.ts';
import { EndTransactionProcessor } from './produce/transaction/end-transaction.ts';
import { registerResumeCheck } from './produce/transaction/resume-check.ts';
import { withGuards } from './request-guards.ts';
import { registerQueryAssignment } from './state/assignment/query-assignment.ts';
import { TopicRoutes } from './state/assignment/topic-routes.ts';
import { registerClientManage } from './state/client/client-manage.ts';
import { registerLock } from './state/client/lock.ts';
import { registerEventRequests } from './state/history/event-requests.ts';
import { registerConsumerManage } from './state/offset/consumer-manage.ts';
import { registerQuotaAdmin } from './state/quota/quota-admin.ts';
import { withStaticOffsets } from './state/statictopic/static-offsets.ts';
import { registerSubscriptionRequests } from './state/unconsumed/subscription-requests.ts';

/** What some processors need besides the context. */
export interface ProcessorServices {
  /** Opens a connection to this broker, over which it sends the copies of dead letters to itself. */
  readonly connectLoopback?: RemotingServer['connectLoopback'];
  /** This goes into the message ids that the broker makes. */
  readonly processId?: number;
  readonly heldInput?: HeldInput;
  readonly deduplication?: SendDeduplication | undefined;
  /** Only a broker whose group elects its master has this. */
  readonly elections?: Pick<HandOverParts, 'elector' | 'registration' | 'server'> | undefined;
  readonly replication?: { register(registry: HandlerRegistry): void } | undefined;
}

export interface Processors {
  readonly hold: PullRequestHold;
  readonly routes: TopicRoutes;
  /** Only a broker whose group elects its master has this. */
  readonly departure: Departure | undefined;
  /** The server must call this at the end of each turn. */
  readonly endTurn: (isEarly: boolean) => void;
}

/** Registers all processors. It must be called before the server listens. */
export function registerProcessors(
  server: HandlerRegistry,
  context: BrokerContext,
  { connectLoopback, deduplication, elections, heldInput, processId = 0, replication }: ProcessorServices = {},
): Processors {
  const { clock, config, logger, peerClock, random, reach, store, storeHost } = context;
  const routes = new TopicRoutes({ clock, logger, ...reach }, config.loadBalancePollNameServerInterval);
  const hold = new PullRequestHold(peerClock, store, context.arrivals);
  context.topics.whenDeleted((topic) => hold.answer(topic));
  const handover = elections && {
    ...elections,
    hold,
    relay: new Relay(context),
  };
  const registry = withGuards(server, () => context, handover?.relay);

  const uniqueIds = new UniqueIds(
    { ip: storeHost.subarray(0, -4), pid: processId, salt: random.int(0x7fffffff) },
    random.int(0x10000),
  );
  const send = new SendMessageProcessor(context, uniqueIds, heldInput, deduplication);
  const writers = [
    send,
    new EndTransactionProcessor(context, deduplication?.coversAll ? deduplication : undefined),
    new AckMessageProcessor(context),
    new ChangeInvisibleTimeProcessor(context),
  ];
  for (const processor of writers) processor.register(registry);
  new ReplyMessageProcessor(context, send).register(registry);
  new PullMessageProcessor(context, hold).register(registry);
  const pops = new PopMessageProcessor(context);
  pops.register(registry);
  new PopLiteProcessor(context).register(registry);
  new NotificationProcessor(context).register(registry);
  registerQueryAssignment(registry, context, routes);
  registerClientManage(registry, context, (channel, group) => pops.dismiss(channel, group));
  registerConsumerManage(withStaticOffsets(registry, context), context);
  registerLock(registry, context);
  registerSendBack(registry, context);
  registerRecallMessage(registry, context, deduplication);
  registerTimerAdmin(registry, context);
  registerQueryMessage(registry, context);
  registerTraceMessage(registry, context);
  registerEventRequests(registry, context);
  registerSubscriptionRequests(registry, context);
  const letters = new LetterRequests(
    context,
    connectLoopback ?? (() => refuse(ResponseCode.SYSTEM_ERROR, 'there is no server')),
  );
  registerOneMessage(registry, context, deduplication, (...asked) => letters.settledIn(...asked));
  registerJobs(registry, context, letters);
  registerPeekMessage(registry, context);
  registerTopicAdmin(registry, context);
  registerPurge(registry, context);
  registerStaticTopicAdmin(registry, context);
  registerSubscriptionAdmin(registry, context);
  registerListRemoval(registry, context);
  registerOffsetAdmin(registry, context);
  registerResetOffset(registry, context);
  registerStatsAdmin(registry, context);
  registerClientAdmin(registry, context);
  registerBrokerAdmin(registry, context);
  registerColdDataAdmin(registry, context);
  registerQuotaAdmin(registry, context);
  registerReplicaAdmin(registry, context);
  registerDrain(registry, context);
  context.state.register(registry);
  registerLogRange(registry, context.store);
  registerRocksDbAdmin(registry, context);
  refuseContainerRequests(registry);
  registerResumeCheck(registry, context);
  registerLiteSubscriptionCtl(registry, context);
  registerLiteAdmin(registry, context);
  if (handover === undefined) registerFixedRole(registry, context);
  const departure = handover && registerHandover(registry, context, handover);
  // This comes last, because it replaces the answers of a broker without replicas.
  replication?.register(registry);

  // The log is committed once for each turn, and the answers leave with the turn's output.
  const endTurn = (isEarly: boolean): void => {
    for (const processor of writers) processor.endTurn();
    store.endTurn();
    // A client that has its answer may ask for the message immediately, and that request may be read in this same turn.
    if (isEarly) store.dispatchNow();
  };
  return { hold, routes, departure, endTurn };
}
