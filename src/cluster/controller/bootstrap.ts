// Keeps controllers with empty logs from forming a second group beside one that exists. Raft alone can't: two new
// members of a list of three are a majority of that list. So they ask their listed peers before their first vote.

import { type Clock, GantryError, type Logger, shellWord } from '../../common/index.ts';
import { type RemotingClient, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { differingMembers, type Members } from '../raft/index.ts';
import type { GroupMember } from './group-member.ts';
import { type GroupPlan, namesOf } from './group-plan.ts';

/** A new group starts without a peer that has not answered for this long. A silent DNS server alone costs 5 s. */
export const ABSENT_PEER_MS = 10_000;
const ANSWER_MS = 3000;

interface Dependencies {
  readonly plan: GroupPlan;
  readonly client: Pick<RemotingClient, 'invoke'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface PeerState {
  readonly hasHistory: boolean;
  readonly members: Members;
}

export class Bootstrap {
  readonly #deps: Dependencies;
  readonly #member: GroupMember;
  readonly #beganMs: number;
  /** The latest answer of each peer, by its id. */
  readonly #answers = new Map<string, PeerState>();
  readonly #asking = new Set<string>();

  constructor(deps: Dependencies, member: GroupMember) {
    this.#deps = deps;
    this.#member = member;
    this.#beganMs = deps.clock.monotonic();
  }

  tick(): void {
    const { clock, logger, plan } = this.#deps;
    const member = this.#member;
    if (member.hasHistory || (member.mayFormGroup && member.term > 0)) return;
    const histories = [...this.#answers.values()].filter(({ hasHistory }) => hasHistory);
    const others = Object.keys(plan.peers).filter((id) => id !== plan.selfId);
    const hasAsked = this.#answers.size === others.length || clock.monotonic() - this.#beganMs >= ABSENT_PEER_MS;
    member.mayFormGroup = hasAsked && histories.length === 0;
    const group = histories.find(({ members }) => !Object.hasOwn(members, plan.selfId));
    if (group !== undefined) {
      member.awaitAddition(group.members);
      logger.warn(waitingText(plan, group.members));
      return;
    }
    for (const id of others) if (!this.#asking.has(id)) void this.#ask(id);
  }

  async #ask(id: string): Promise<void> {
    this.#asking.add(id);
    const state = await askPeer(this.#deps, id);
    if (state !== undefined) this.#answers.set(id, state);
    this.#asking.delete(id);
  }
}

/**
 * The Raft log decides who the members are. If the list of peers in the settings differs, that only causes a warning.
 * @throws GantryError CONFIG_VALUE if the newcomers have formed a group of their own while this controller was away.
 */
export async function checkMembers(deps: Dependencies, members: Members): Promise<void> {
  const { logger, plan } = deps;
  const differing = differingMembers(plan.peers, members);
  if (differing.length === 0) return;
  if (!Object.hasOwn(members, plan.selfId)) return logger.warn(waitingText(plan, members));
  const text = `the settings list the controllers ${namesOf(plan.peers)}, but the group consists of ${namesOf(members)}`;
  const advice = 'add or remove one at a time with "gantry controllers add" or "gantry controllers delete"';
  const newcomers = differing.filter((id) => Object.hasOwn(plan.peers, id));
  const isRival = async (id: string): Promise<boolean> => {
    const state = await askPeer(deps, id);
    return state?.hasHistory === true && Object.hasOwn(state.members, id);
  };
  const areMajority = 2 * newcomers.length > Object.keys(plan.peers).length;
  if (areMajority && (await Promise.all(newcomers.map(isRival))).includes(true)) {
    throw new GantryError(
      'CONFIG_VALUE',
      `${text}; ${newcomers.join(', ')} have formed another group. Stop them, empty their stores, start this controller first, and ${advice}`,
    );
  }
  logger.warn(`${text}; ${advice}`);
}

/** Returns undefined if no controller of this group answers there. */
async function askPeer({ client, plan }: Dependencies, id: string): Promise<PeerState | undefined> {
  const answer = await client
    .invoke(plan.peers[id]!, RequestCode.CONTROLLER_GET_METADATA_INFO, { gantryHistory: true }, null, ANSWER_MS)
    .catch(() => undefined);
  if (answer?.code !== ResponseCode.SUCCESS || answer.ext['group'] !== plan.group) return undefined;
  const { gantryHistory, peers = '' } = answer.ext;
  // Each entry is id:host:port. With jRaft, the id is an address too.
  const entries = peers.split(';').flatMap((entry) => {
    const [, member, address] = /^(.+?):((?:\[[^\]]+\]|[^:]+):\d+)$/.exec(entry) ?? [];
    return member === undefined ? [] : [[member, address!] as const];
  });
  if (entries.length === 0) return undefined;
  // A Java controller does not say, and its group may well have a history.
  return { hasHistory: gantryHistory !== 'false', members: Object.fromEntries(entries) };
}

function waitingText({ peers, selfId }: GroupPlan, members: Members): string {
  return `the group of controllers consists of ${namesOf(members)}, so this one waits for "gantry controllers add ${shellWord(selfId)} ${peers[selfId]}"`;
}
