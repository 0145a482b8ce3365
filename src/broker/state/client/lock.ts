// Locks queues for groups that consume in order. With lockInStrictMode, a majority of the broker group must grant a
// lock, so that it outlasts a change of the master. RocketMQ has this in AdminBrokerProcessor.

import { GantryError } from '../../../common/index.ts';
import type { MessageQueue } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode, toJsonBytes } from '../../../remoting/index.ts';
import { readBoolean, readText } from '../../base/json-fields.ts';
import { answerLater, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { readMessageQueues } from './message-queues.ts';
import { bodyObject } from './request-bodies.ts';

type Dependencies = Pick<BrokerContext, 'config' | 'locks' | 'reach' | 'role' | 'subscriptions'>;

interface LockSpec {
  readonly group: string;
  readonly clientId: string;
  readonly queues: readonly MessageQueue[];
  readonly onlyThisBroker: boolean;
}

const PEER_TIMEOUT_MS = 1000;

export function registerLock(registry: HandlerRegistry, context: Dependencies): void {
  const { config, locks, role, subscriptions } = context;
  const isShared = (spec: LockSpec): boolean =>
    config.lockInStrictMode && config.totalReplicas > 1 && !spec.onlyThisBroker;
  registry.register(RequestCode.LOCK_BATCH_MQ, (request) => {
    const spec = readLockBody(request);
    // An old route can lead a client to a broker that does not know the owners. An empty grant would end its own locks.
    if (!role.isActive && !spec.onlyThisBroker) {
      return request.respond(ResponseCode.SERVICE_NOT_AVAILABLE, 'only the master locks queues');
    }
    const held = locks.tryLockBatch(spec.group, spec.queues, spec.clientId);
    if (held.length > 0) subscriptions.noteLock(spec.group);
    if (!isShared(spec)) return request.respond(ResponseCode.SUCCESS, null, null, toJsonBytes({ lockOKMQSet: held }));
    answerLater(request, async (responder) => {
      const grants = await askOthers(context, RequestCode.LOCK_BATCH_MQ, { ...spec, queues: held });
      const votes = (queue: MessageQueue): number => 1 + grants.filter((granted) => granted.has(keyOf(queue))).length;
      const lockOKMQSet = held.filter((queue) => votes(queue) > config.totalReplicas / 2);
      responder.respond(ResponseCode.SUCCESS, null, null, toJsonBytes({ lockOKMQSet }));
    });
  });
  registry.register(RequestCode.UNLOCK_BATCH_MQ, (request) => {
    const spec = readLockBody(request);
    locks.unlockBatch(spec.group, spec.queues, spec.clientId);
    if (isShared(spec)) void askOthers(context, RequestCode.UNLOCK_BATCH_MQ, spec);
    request.respond(ResponseCode.SUCCESS);
  });
}

/** Passes a request on to the other brokers of the group. Returns the queues that each of them has locked. */
function askOthers({ reach, role }: Dependencies, code: number, spec: LockSpec): Promise<Array<Set<string>>> {
  const body = toJsonBytes({
    clientId: spec.clientId,
    consumerGroup: spec.group,
    mqSet: spec.queues,
    onlyThisBroker: true,
  });
  const grants = [...role.members.values()].map((address) =>
    reach
      .invoke(address, code, {}, body, PEER_TIMEOUT_MS)
      .then((response) => new Set(readMessageQueues(bodyObject(response.body), 'lockOKMQSet').map(keyOf)))
      .catch(() => new Set<string>()),
  );
  return Promise.all(grants);
}

function keyOf({ topic, queueId }: MessageQueue): string {
  return `${topic}@${queueId}`;
}

/** @throws GantryError JSON (answered with code 1) if group or client is missing. */
function readLockBody(request: Request): LockSpec {
  const json = bodyObject(request.bodyCopy());
  const group = readText(json, 'consumerGroup');
  const clientId = readText(json, 'clientId');
  if (group === undefined || clientId === undefined) {
    throw new GantryError('JSON', 'the body names no consumerGroup or no clientId', { responseCode: 1 });
  }
  return {
    group,
    clientId,
    queues: readMessageQueues(json, 'mqSet'),
    onlyThisBroker: readBoolean(json, 'onlyThisBroker') ?? false,
  };
}
