// Moves a consumer group, on every broker that has the topic.
//
// Each broker has its own users. So brokers in other processes are asked in the user's name, and decide for
// themselves what they allow.

import {
  type AdminRequests,
  applyReset,
  ClusterView,
  chosenRoutes,
  expectationsOf,
  expectDroppable,
  expectMasters,
  holdReset,
  type Move,
  movesMade,
  planReset,
  previewDroppedRetries,
  type ResetPlan,
  type ResetSpec,
  resetAndDropRetries,
  resetTotals,
  retryTotals,
  scopeOf,
} from '../../../client/index.ts';
import type { Reset } from '../api.ts';
import { silentGroups } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { logChange } from './changes.ts';
import { refuse } from './failures.ts';
import { MAX_QUEUE_ID, missing, Refusal } from './input.ts';
import { STOPPED } from './roster.ts';

/**
 * Moves the group if `apply` is true, and otherwise returns a preview. `broker` limits the reset to one broker. A
 * `queue` without `broker` means a queue of the broker in this process, or else of the only broker that there is.
 */
export async function reset(call: SiteCall): Promise<Reset> {
  const { brokers, input, topology, deployment, user } = call;
  const group = input.required('group');
  const topic = input.required('topic');
  user.requireChange('Update', 'Group', group);
  user.requireChange('Update', 'Topic', topic, group);
  const queue = input.whole('queue', MAX_QUEUE_ID);
  const offset = input.whole('offset');
  if (offset !== undefined && queue === undefined) missing('queue');
  // A reset to the end uses the time of the preview, so that messages which arrive after it are not skipped.
  const time = input.whole('time') ?? deployment.now() + 1;
  const own = deployment.broker?.internals.config.brokerName;
  const only = input.text('broker') ?? (queue === undefined ? undefined : own);
  if (only === undefined && queue !== undefined && topology.groups.length > 1) missing('broker');
  const [silent] = silentGroups(topology).filter(
    (one) => one.broker === (only ?? one.broker) && one.reason !== STOPPED,
  );
  // A reset that leaves out a silent broker would look complete, so it is refused. A broker that was stopped in good
  // order does not prevent it, because that broker may have been retired.
  if (silent !== undefined) {
    throw new Refusal(
      409,
      `There is no answer from ${silent.broker}: ${silent.reason}. Wait for it, or name one broker.`,
    );
  }
  const requests = brokers.requestsOf(user, () => call.report({}));
  return { time, ...(await moveAll(call, requests, { group, topic, to: time, queue, offset }, only).catch(refuse)) };
}

async function moveAll(
  call: SiteCall,
  requests: AdminRequests,
  spec: ResetSpec,
  only?: string,
): Promise<Omit<Reset, 'time'>> {
  const { brokers, deployment, user } = call;
  const masters = await mastersOf(call, requests, spec.topic, only);
  const present = await planReset(requests, masters, spec, { home: deployment.broker?.address });
  if (present.moves.length === 0) throw new Refusal(404, `There is no such ${spec.queue ? 'queue' : 'topic'}.`);
  if (present.settings === undefined) throw new Refusal(404, 'There is no such group.');
  const plan = holdReset(present, call.input.expectations(), call.input.flag('dropRetries'));
  const { made, ...retries } = await previewOrApply(call, requests, plan);
  if (made) logChange(deployment.logger, user, `reset the offsets of ${spec.group} in ${spec.topic}`);
  const moves = (made ?? plan.moves).map(({ brokerName, from, hasOffset, queueId: queue, to }) => {
    const broker = brokers.labelOf(brokerName);
    return broker === undefined ? { queue, from: hasOffset ? from : undefined, to } : { broker, queue, from, to };
  });
  const broadcasts = plan.broadcasts.map(({ brokerName: broker, moved, unmoved }) => ({ broker, moved, unmoved }));
  return {
    moves,
    ...resetTotals(made ?? plan.moves),
    ...retries,
    risks: plan.risks,
    ...(!made && { expected: expectationsOf(plan) }),
    ...(broadcasts.length > 0 && { broadcasts }),
  };
}

/** `made` is missing in a preview. The result counts the retries that stay, or with `dropRetries` those that are dropped. */
async function previewOrApply(
  { deployment, input, user }: SiteCall,
  requests: AdminRequests,
  plan: ResetPlan,
): Promise<Pick<Reset, 'dropped' | 'retries'> & { made?: Move[] | undefined }> {
  if (!input.flag('dropRetries')) {
    const totals = retryTotals(plan.moves);
    const made = input.flag('apply') ? await applyReset(requests, plan) : undefined;
    return { made, retries: totals && { ...totals, isDroppable: isDroppable(plan) } };
  }
  if (!input.flag('apply')) {
    const { dropped: count, remarks } = await previewDroppedRetries(requests, plan);
    return { dropped: { count, remarks } };
  }
  expectDroppable(plan);
  // The log comes first, because the offsets may be reset although the drop fails.
  logChange(deployment.logger, user, `asked to drop the retries of ${plan.spec.group} in ${plan.spec.topic}`);
  const { done, dropped: count, remarks } = await resetAndDropRetries(requests, plan);
  return { made: movesMade(plan, done), dropped: { count, remarks } };
}

function isDroppable(plan: ResetPlan): boolean {
  try {
    expectDroppable(plan);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the addresses of the masters that the reset is for. A broker that no name server knows resets only itself.
 */
async function mastersOf(
  { topology, deployment }: SiteCall,
  requests: AdminRequests,
  topic: string,
  only?: string,
): Promise<string[]> {
  const own = deployment.broker;
  const isOwn = own !== undefined && only === own.internals.config.brokerName;
  const nameServers = topology.nameServers.filter(({ error }) => error === undefined).map(({ address }) => address);
  if (isOwn && !own.internals.role.isSlave) return [own.address];
  if (nameServers.length === 0) return own !== undefined && (only === undefined || isOwn) ? [own.address] : [];
  const view = new ClusterView({ requests, clock: deployment.peerClock, nameServers: () => nameServers });
  const routes = chosenRoutes(await view.allRoutes(), { broker: only });
  await expectMasters(requests, routes, topic);
  return scopeOf(requests, routes, {}).masters.map(({ address }) => address);
}
