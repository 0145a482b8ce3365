// Finds the controllers that a command works on: those of -a, or else those that the chosen brokers name.

import { ANSWER_MS } from '../client/index.ts';
import { errorText, namesDenial } from '../common/index.ts';
import {
  askControllerGroups,
  askControllers,
  type ControllerGroup,
  type ControllerState,
} from '../monitoring/survey/index.ts';
import { CommandFailure, failureLine } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';

const REGISTERS_LATE = 'A replica registers only once its group has a master';

/**
 * Returns each group of controllers, with the sync state sets of the broker groups in `names`. The default for `names`
 * is the groups of the chosen brokers. `given` is the value of -a. If both `given` and `names` are passed, no name
 * server is asked.
 */
export async function findControllers(
  cluster: Cluster,
  given: string | undefined,
  names?: readonly string[],
): Promise<ControllerGroup[]> {
  const quick = cluster.within(ANSWER_MS);
  const addresses = given?.split(/[;,]/).filter((address) => address !== '');
  if (addresses !== undefined && names !== undefined) return [await askControllers(quick, addresses, names)];
  const only = cluster.onlyAddress;
  const { brokers, lost, stopped } =
    only === undefined
      ? await cluster.routes()
      : { brokers: [{ address: only, brokerName: '' }], lost: [], stopped: [] };
  // A broker that has left may run again, and wait for an election before it registers.
  const asked = await Promise.allSettled(
    (brokers.length > 0 ? brokers : [...lost, ...stopped]).map(async ({ address, brokerName }) => {
      const settings = await quick.settings(address);
      return { address, brokerName: settings.get('brokerName') ?? brokerName, settings };
    }),
  );
  const answered = asked.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  // Lost and stopped brokers are included, since a broker group that is completely down matters most. Such a group
  // can't report which controllers it uses, so every group of controllers is asked about every name.
  const known = [...answered, ...brokers, ...lost, ...stopped].map(({ brokerName }) => brokerName);
  const wanted = names ?? [...new Set(known)].filter((name) => name !== '');
  if (addresses !== undefined) return [await askControllers(quick, addresses, wanted)];
  const groups = await askControllerGroups(quick, answered, wanted);
  if (groups.length > 0) return groups;
  const failures = asked.filter((result) => result.status === 'rejected');
  const denial = failures.find(({ reason }) => namesDenial(errorText(reason)));
  if (denial !== undefined) throw denial.reason;
  const [failure] = failures;
  const why =
    failure === undefined ? 'no registered broker has enableControllerMode=true' : failureLine(failure.reason);
  throw new CommandFailure(`no controller is known: ${why}. ${REGISTERS_LATE}; -a names a controller`);
}

/** @throws CommandFailure if no controller of the group leads it. */
export function leaderOf({ members, sets }: ControllerGroup): ControllerState {
  const leader = members.find(({ isLeader }) => isLeader);
  if (leader !== undefined && sets !== undefined) return leader;
  const states = members.map(
    ({ address, error, isLeader }) =>
      error ?? `${address} ${isLeader ? 'leads but gives no sync state sets' : 'is not the leader'}`,
  );
  throw new CommandFailure(`the controllers have no leader that answers: ${states.join(' | ')}`);
}
