// Answers the requests of `gantry cluster drain` (docs/formats/replication.md).

import { GantryError } from '../../../common/index.ts';
import { type DrainState, isRetryOrDeadLetterTopic } from '../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { topicRoute } from '../../base/name-servers.ts';
import { answerLater, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { isWriteable } from '../../state/topic/topic-config.ts';
import { type RemainsSource, remainsOf } from './remains.ts';

type Dependencies = RemainsSource & Pick<BrokerContext, 'brokerAddress' | 'drain' | 'mappings' | 'reach' | 'role'>;

const MAX_GRACE_MS = 86_400_000;
const ROUTES_AT_ONCE = 64;

export function registerDrain(registry: HandlerRegistry, deps: Dependencies): void {
  registry.register(RequestCode.GANTRY_GET_DRAIN, (request) =>
    answerLater(request, async (responder) => {
      const onlyHere = request.header.bool('routes', false) ? await topicsOnlyHere(deps) : undefined;
      const state = { ...(await stateOf(deps)), onlyHere };
      responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(state)));
    }),
  );
  registry.register(RequestCode.GANTRY_DRAIN, (request) => {
    const { clock, drain, role } = deps;
    const { header } = request;
    if (role.isSlave) return request.respond(ResponseCode.SLAVE_NOT_AVAILABLE, 'a drain is set on the master');
    if (header.bool('undo', false)) drain.set(undefined);
    else {
      const graceMs = header.int('graceMs');
      if (graceMs < 0 || graceMs > MAX_GRACE_MS) {
        throw new GantryError('HEADER', `graceMs must be 0 to ${MAX_GRACE_MS}`);
      }
      // A repeated request must not make a drained broker take sends again.
      drain.set(Math.min(drain.closesAtMs, clock.now() + graceMs));
    }
    request.respond(ResponseCode.SUCCESS);
  });
}

/**
 * Returns the topics for which no other broker accepts sends. Static topics are always included, because each of their
 * queues accepts sends on one broker only.
 */
async function topicsOnlyHere({ config, mappings, reach, topics }: Dependencies): Promise<string[]> {
  const names = [...topics.all()]
    .filter(({ perm }) => isWriteable(perm))
    .map(({ topicName }) => topicName)
    .filter((name) => !topics.systemTopics.isSystem(name) && !isRetryOrDeadLetterTopic(name));
  const isOnlyHere = async (name: string): Promise<boolean> => {
    if (mappings.find(name) !== undefined || reach.nameServers().length === 0) return true;
    return !(await topicRoute(reach, name))?.queueDatas.some(
      ({ brokerName, perm, writeQueueNums }) =>
        brokerName !== config.brokerName && isWriteable(perm) && writeQueueNums !== 0,
    );
  };
  const found: string[] = [];
  for (let at = 0; at < names.length; at += ROUTES_AT_ONCE) {
    const some = names.slice(at, at + ROUTES_AT_ONCE);
    const answers = await Promise.all(some.map(isOnlyHere));
    found.push(...some.filter((_, i) => answers[i]));
  }
  return found.sort();
}

async function stateOf(deps: Dependencies): Promise<DrainState> {
  const { brokerAddress, clock, config, drain, role, store } = deps;
  const closesInMs = drain.isOn ? Math.max(0, drain.closesAtMs - clock.now()) : undefined;
  const { dispatched } = store.watermarks;
  const remains = await remainsOf(deps);
  return {
    brokerName: config.brokerName,
    address: brokerAddress,
    isMaster: role.isOnline && !role.isSlave,
    isDraining: closesInMs !== undefined,
    closesInMs,
    remains,
    isSteady: store.watermarks.wrote === dispatched,
  };
}
