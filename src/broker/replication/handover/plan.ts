// Finds out which replica can take over from this master, and what an operator should know beforehand.

import { errorText } from '../../../common/index.ts';
import { parseJson } from '../../../remoting/index.ts';
import type { PopState } from '../../pop/pop-state.ts';
import type { Elector, Replica } from '../role/elector.ts';
import type { Member } from '../role/member.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import type { Candidate, HandoverPlan, HandoverState } from './types.ts';

export type PlanDependencies = Pick<Member, 'config' | 'reach' | 'store'> & { readonly pop: PopState };

const PROBE_MS = 3000;
const NO_POP_ROWS =
  'it does not copy kvStore, so unacknowledged pops would not come back; upgrade it, and set popConsumerKVServiceInit=true there';
const FOREIGN = "it is RocketMQ's broker or an older Gantry, which takes no forwarded requests";

/** `wanted` is the address or the id of a replica. By default, the eligible replica with the lowest id is chosen. */
export async function planHandover(deps: PlanDependencies, elector: Elector, wanted?: string): Promise<HandoverPlan> {
  const replicas = (await elector.replicas()).sort((a, b) => a.id - b.id);
  const candidates = await Promise.all(
    replicas.map(async (replica) => ({ ...replica, obstacle: await obstacleOf(deps, replica) })),
  );
  const chosen = candidates.filter(({ address, id }) => [undefined, address, String(id)].includes(wanted));
  const warnings = [...warningsOf(deps, elector, candidates)];
  const lasting = lastingObstacle(chosen, wanted);
  const successor = lasting === undefined ? chosen.find(({ obstacle }) => obstacle === undefined) : undefined;
  const reasons = chosen.map(({ id, obstacle }) => `replica ${id}: ${obstacle}`).join('; ');
  const obstacle = lasting ?? (successor === undefined ? `no replica can take over (${reasons})` : undefined);
  return { candidates, successor, obstacle, mayPass: lasting === undefined, warnings };
}

/**
 * Returns undefined if the group takes sends without this broker, or never could, or has no use for it now. Of a DLedger
 * group, only the leader knows who is in sync.
 */
export async function whyNeeded({ role }: Pick<Member, 'role'>, elector: Elector): Promise<string | undefined> {
  if (elector.kind === 'controller' ? !role.isInSyncSet && !role.isFollowing() : role.isSlave) return undefined;
  const [others, needed] = [await elector.replicas(), elector.neededReplicas()];
  const left = others.filter(({ inSync }) => inSync).length;
  if (left >= needed || others.length < needed) return undefined;
  return `a send needs ${needed} brokers in sync, and only ${left} would be left`;
}

function lastingObstacle(chosen: readonly Candidate[], wanted: string | undefined): string | undefined {
  if (chosen.length === 0) return `the group has no other replica${wanted === undefined ? '' : ` ${wanted}`}`;
  if (chosen.every(({ obstacle }) => obstacle === FOREIGN)) {
    return (
      `no replica can take over: ${FOREIGN}. Stopping this master moves the role all the same, ` +
      'but sends then fail until clients have a new route'
    );
  }
  return undefined;
}

async function obstacleOf(
  { config, pop, reach }: PlanDependencies,
  { address, inSync }: Replica,
): Promise<string | undefined> {
  if (!inSync) return 'it is not in sync';
  if (address === undefined) return 'no name server knows it';
  try {
    const body = await new PeerBroker(reach.invoke, address).ifKnown('GANTRY_GET_HANDOVER', {}, PROBE_MS);
    if (body === undefined) return FOREIGN;
    const { copiesPopRows, isFollowing } = parseJson(body) as unknown as HandoverState;
    if (!copiesPopRows && (config.popConsumerKVServiceEnable || (await pop.openInRows(1)) > 0)) return NO_POP_ROWS;
    return isFollowing ? undefined : 'it does not follow yet';
  } catch (error) {
    return errorText(error);
  }
}

function* warningsOf({ store }: PlanDependencies, elector: Elector, others: readonly Candidate[]): Iterable<string> {
  const { dLegerSelfId, preferredLeaderId } = store.config;
  const left = others.filter(({ inSync }) => inSync).length;
  const needed = elector.neededReplicas();
  if (left < needed)
    yield `A send needs ${needed} brokers in sync, and only ${left} would be left. Sends will fail if you stop this one.`;
  const preferred = preferredLeaderId?.split(';').map((id) => id.trim());
  if (elector.kind === 'dledger' && preferred?.includes(dLegerSelfId!))
    yield 'This member is named in preferredLeaderId. It gets the lead back after 15 s, and sends can fail then.';
}
