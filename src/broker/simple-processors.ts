// Registers the processors that need only the context. request-processors.ts registers those that need more.

import { RequestCode, withBodyLimit } from '../remoting/index.ts';
import type { HandlerRegistry } from './base/requests/handler-registry.ts';
import type { BrokerContext } from './broker-context.ts';
import { registerLogRange } from './cluster/replication/repair/replica-source.ts';
import { withAdminChanges } from './cluster/replication/state/admin-changes.ts';
import { registerLiteAdmin } from './consume/lite/lite-admin.ts';
import { registerLiteSubscriptionCtl } from './consume/lite/lite-subscription-ctl.ts';
import { PopLiteProcessor } from './consume/lite/pop-lite.ts';
import { registerPeekMessage } from './consume/pop/peek-message.ts';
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
import { registerDrain } from './operate/drain/drain-requests.ts';
import { registerOneMessage } from './operate/one-message/one-message-requests.ts';
import { registerTraceMessage } from './operate/trace/trace-message.ts';
import { registerRecallMessage } from './produce/send/recall-message.ts';
import { registerSendBack } from './produce/send/send-back.ts';
import { registerResumeCheck } from './produce/transaction/resume-check.ts';
import { registerClientManage } from './state/client/client-manage.ts';
import { registerLock } from './state/client/lock.ts';
import { registerEventRequests } from './state/history/event-requests.ts';
import { registerConsumerManage } from './state/offset/consumer-manage.ts';
import { registerQuotaAdmin } from './state/quota/quota-admin.ts';
import { withStaticOffsets } from './state/statictopic/static-offsets.ts';

/**
 * A body that is parsed may have this many bytes. Requests that carry lists may have more, since 20,000 topics take 3
 * MiB.
 */
const BODY_LIMIT = 1024 * 1024;
const LIST_BODY_LIMIT = 4 * BODY_LIMIT;
const LISTS: readonly number[] = [
  RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
  RequestCode.LITE_SUBSCRIPTION_CTL,
];

export function registerProcessors(server: HandlerRegistry, context: BrokerContext): void {
  const durably = withAdminChanges(server, () => context.state);
  const registry: HandlerRegistry = {
    register(code, handler) {
      durably.register(code, withBodyLimit(handler, LISTS.includes(code) ? LIST_BODY_LIMIT : BODY_LIMIT));
    },
  };
  registerClientManage(registry, context);
  registerConsumerManage(withStaticOffsets(registry, context), context);
  registerLock(registry, context);
  registerSendBack(registry, context);
  registerRecallMessage(registry, context);
  registerTimerAdmin(registry, context);
  registerQueryMessage(registry, context);
  registerTraceMessage(registry, context);
  registerEventRequests(registry, context);
  registerOneMessage(registry, context);
  registerPeekMessage(registry, context);
  registerTopicAdmin(registry, context);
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
  new PopLiteProcessor(context).register(registry);
}
