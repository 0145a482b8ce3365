// Moves a consumer group, on every broker that has the topic.
//
// Each broker has its own users. So brokers in other processes are asked in the visitor's name, and decide for
// themselves what they allow.

import type { Broker } from '../../../broker/index.ts';
import { AdminRequests } from '../../../client/index.ts';
import { errorText, GantryError } from '../../../common/index.ts';
import { type Invoke, MASTER_ID, parseJson, RemotingClient, RequestCode } from '../../../remoting/index.ts';
import {
  applyReset,
  expectMasters,
  type Move,
  planReset,
  type ResetSpec,
  reviewBroadcast,
  routesAt,
  slowestIn,
} from '../../survey/index.ts';
import type { Reset } from '../api.ts';
import { silentGroups } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { ask, logChange } from './changes.ts';
import { withLoopback } from './deployment.ts';
import { MAX_QUEUE_ID, missing, Refusal } from './input.ts';
import { STOPPED } from './roster.ts';

/**
 * Moves the group if `apply` is true, and otherwise returns a preview. `broker` limits the reset to one broker. A
 * `queue` without `broker` means a queue of the broker in this process, or else of the only broker that there is.
 */
export async function reset(call: SiteCall): Promise<Reset> {
  const { input, roll, deployment, visitor } = call;
  const { broker, logger, findings, failStop, peerClock: clock, tls } = deployment;
  const group = input.required('group');
  const topic = input.required('topic');
  visitor.requireChange('Update', 'Group', group);
  visitor.requireChange('Update', 'Topic', topic, group);
  const [queue, offset] = [input.whole('queue', MAX_QUEUE_ID), input.whole('offset')];
  if (offset !== undefined && queue === undefined) missing('queue');
  // A reset to the end uses the time of the preview, so that messages which arrive after it are not skipped.
  const time = input.whole('time') ?? deployment.now() + 1;
  const own = broker?.internals.config.brokerName;
  const only = input.text('broker') ?? (queue === undefined ? undefined : own);
  if (only === undefined && queue !== undefined && roll.groups.length > 1) missing('broker');
  const [silent] = silentGroups(roll).filter((one) => one.broker === (only ?? one.broker) && one.reason !== STOPPED);
  // A reset that leaves out a silent broker would look complete, so it is refused. A broker that was stopped in good
  // order does not prevent it, because that broker may have been retired.
  if (silent !== undefined)
    throw new Refusal(
      409,
      `There is no answer from ${silent.broker}: ${silent.reason}. Wait for it, or name one broker.`,
    );
  const client = new RemotingClient({ clock, logger, findings, failStop, tls, credentials: visitor.credentials });
  try {
    const invoke: Invoke = (...request) => client.invoke(...request);
    const requests = new AdminRequests(broker === undefined ? invoke : withLoopback(broker, invoke));
    return { time, ...(await moveAll(call, requests, { group, topic, to: time, queue, offset }, only)) };
  } catch (error) {
    throw error instanceof GantryError ? new Refusal(409, `${errorText(error)}.`) : error;
  } finally {
    await client.close();
  }
}

async function moveAll(
  call: SiteCall,
  requests: AdminRequests,
  spec: ResetSpec,
  only?: string,
): Promise<Omit<Reset, 'time'>> {
  const own = call.deployment.broker;
  const knowsGroup = own?.internals.groups.has(spec.group) === true;
  const masters = await mastersOf(call, requests, spec.topic, only);
  // The broker in this process is reset through its own dry run where possible, because only that shows which queues
  // have no offset yet. The other brokers get a plan from `planReset`.
  const isHere =
    own !== undefined &&
    masters.includes(own.address) &&
    own.internals.topics.has(spec.topic) &&
    (masters.length === 1 || knowsGroup);
  // The dry run does not refuse a time before the move of a static topic's queue.
  if (isHere && own.internals.mappings.find(spec.topic)) await planReset(requests, own.address, spec);
  const others = masters.filter((address) => !isHere || address !== own.address);
  const plans = (await Promise.all(others.map((address) => planReset(requests, address, spec)))).filter(
    ({ length }) => length > 0,
  );
  if (!isHere && plans.length === 0) throw new Refusal(404, 'There is no such topic.');
  const knowing = await Promise.all(
    others.map(async (address) => ((await requests.groups(address)).has(spec.group) ? [address] : [])),
  );
  const home = isHere || knowsGroup ? own!.address : knowing.flat()[0];
  if (home === undefined) throw new Refusal(404, 'There is no such group.');
  const apply = call.input.flag('apply');
  const moves: Reset['moves'] = [];
  const broadcasts: NonNullable<Reset['broadcasts']> = [];
  // The members are asked for their offsets before any of them is moved.
  const review = async (address: string, brokerName: string, queueIds: number[]) => {
    const found = await reviewBroadcast(requests, { address, brokerName, queueIds }, spec);
    if (found !== undefined) broadcasts.push({ broker: brokerName, moved: found.moved, unmoved: found.unmoved });
    return found;
  };
  const reviews = await Promise.all(
    plans.map((plan) =>
      review(
        plan[0]!.address,
        plan[0]!.brokerName,
        plan.map(({ queueId }) => queueId),
      ),
    ),
  );
  if (isHere) {
    const { config, store, topics } = own.internals;
    const queueIds = Array.from({ length: topics.select(spec.topic)?.readQueueNums ?? 0 }, (_, queueId) => queueId);
    const broadcast = await review(own.address, config.brokerName, queueIds);
    for (const { queue, from, to } of await moveHere(call, own, spec, apply)) {
      const minOffset = store.minOffsetInQueue(spec.topic, queue);
      moves.push({ queue, from: broadcast ? slowestIn(broadcast, queue, minOffset) : from, to });
    }
  }
  for (const [at, plan] of plans.entries()) {
    const broadcast = reviews[at];
    const done = apply ? await applyThere(call, requests, plan, spec, home) : plan;
    for (const { brokerName: broker, queueId: queue, minOffset, from, to } of done)
      moves.push({ broker, queue, from: broadcast ? slowestIn(broadcast, queue, minOffset) : from, to });
  }
  return { moves, ...(broadcasts.length > 0 && { broadcasts }) };
}

/**
 * Returns the addresses of the masters that the reset is for. A broker that no name server knows resets only itself.
 */
async function mastersOf(
  { roll, deployment }: SiteCall,
  requests: AdminRequests,
  topic: string,
  only?: string,
): Promise<string[]> {
  const own = deployment.broker;
  const isOwn = own !== undefined && only === own.internals.config.brokerName;
  const nameServer = roll.nameServers.find(({ error }) => error === undefined)?.address;
  if (isOwn && !own.internals.role.isSlave) return [own.address];
  if (nameServer === undefined) return own !== undefined && (only === undefined || isOwn) ? [own.address] : [];
  const routes = await routesAt(requests, nameServer);
  const brokers = routes.brokers.filter(({ brokerName }) => brokerName === (only ?? brokerName));
  await expectMasters(requests, { ...routes, brokers }, topic);
  return brokers.filter(({ brokerId }) => brokerId === MASTER_ID).map(({ address }) => address);
}

async function applyThere(
  call: SiteCall,
  requests: AdminRequests,
  plan: Move[],
  spec: ResetSpec,
  home: string,
): Promise<Move[]> {
  const { brokerName } = plan[0]!;
  const done = await applyReset(requests, plan, spec, home).catch((error) => {
    throw new Refusal(
      409,
      `The reset has stopped at ${brokerName}, and may be done on other brokers: ${errorText(error)}.`,
    );
  });
  logChange(
    call.deployment.logger,
    call.visitor,
    `reset the offsets of ${spec.group} in ${spec.topic} on ${brokerName}`,
  );
  return done;
}

async function moveHere(
  call: SiteCall,
  broker: Broker,
  { group, topic, to: timestamp, offset }: ResetSpec,
  apply: boolean,
): Promise<Reset['moves']> {
  const { config, offsets, topics } = broker.internals;
  const queues = topics.select(topic)!.readQueueNums;
  const queueId = call.input.whole('queue', queues - 1);
  if (queueId !== undefined && !config.useServerSideResetOffset)
    throw new Refusal(409, 'A reset of one queue needs useServerSideResetOffset=true.');
  const before = Array.from({ length: queues }, (_, queue) => offsets.query(group, topic, queue));
  const header = { group, topic, queueId, offset, timestamp, isForce: true, gantryDryRun: !apply };
  const { body } = await ask({ broker, visitor: call.visitor }, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, header);
  if (apply) logChange(call.deployment.logger, call.visitor, `reset the offsets of ${group} in ${topic}`);
  const { offsetTable } = parseJson(body) as unknown as { offsetTable: Map<{ queueId: number }, number> };
  return [...offsetTable].map(([{ queueId: queue }, to]) => ({
    queue,
    from: before[queue] === -1 ? undefined : before[queue],
    to,
  }));
}
