// Resets a consumer group in a topic, in two steps: a plan that only reads, and the change.

import { errorText, GantryError, parseJson, sumBy } from '../../common/index.ts';
import {
  EXPECTED_FIELD,
  type Expectations,
  type Expected,
  isLightQueue,
  type QueueReset,
  targetsOf,
} from '../../protocol/index.ts';
import { isOutdated, MASTER_ID, ResponseCode, refuseOutdated } from '../../remoting/index.ts';
import { isNetworkError } from '../connection/client-errors.ts';
import { jsonField, jsonNumber, queueEntries } from '../message/queue-json.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { AdminRequests, QueueRange } from './admin-requests.ts';
import { type BroadcastReset, reviewBroadcast } from './broadcast-reset.ts';
import { applyGroup, groupChange } from './group.ts';
import { type Routes, servingBrokers } from './masters.ts';
import { movedTopics } from './moved-topics.ts';
import type { Stored } from './stored.ts';

/** RocketMQ uses this time to mean the end of a queue. */
export const QUEUE_END = -1;

export interface ResetSpec {
  readonly group: string;
  readonly topic: string;
  /** The time to move to, in ms since 1970, or `QUEUE_END`. It is ignored if `offset` is given. */
  readonly to?: number | undefined;
  /** Without this, all queues are moved. */
  readonly queue?: number | undefined;
  readonly offset?: number | undefined;
}

/** What a reset has done on one master. Only Gantry tells the time, which is on the broker's clock. */
export interface MasterReset {
  readonly offsets: Array<[MessageQueue, number]>;
  readonly atMs: number | undefined;
}

export type Move = QueueRange & QueueReset;

export interface ResetPlan {
  readonly spec: ResetSpec;
  /** The addresses of the masters to reset. */
  readonly masters: readonly string[];
  /** It is empty if no master has such a queue. */
  readonly moves: readonly Move[];
  /** The group's settings, or undefined if no master has the group. */
  readonly settings: Stored | undefined;
  /** The addresses of the masters that lack the group, and get it first. */
  readonly lacking: readonly string[];
  /** Where the group broadcasts, `from` and the counts are those of its slowest member. */
  readonly broadcasts: ReadonlyArray<BroadcastReset & { readonly brokerName: string }>;
  readonly risks: readonly string[];
  /** The addresses of the masters that hold a reset to its preview themselves. */
  readonly obeying: readonly string[];
  /** `holdReset` sets these two. The targets are those of the masters on which the reset differs from `spec`. */
  readonly expected?: Expectations;
  readonly corrected?: ReadonlyMap<string, ReadonlyMap<number, number>>;
}

interface ResetOptions {
  /** All masters are reset, even those that do not answer the checks, as for a user who has only the right to reset. */
  readonly isLenient?: boolean;
  /** A group without members and offsets is taken for one that may broadcast. */
  readonly suspectsNew?: boolean | undefined;
  /** The group's settings may also come from the broker at this address. */
  readonly home?: string | undefined;
}

export async function planReset(
  requests: AdminRequests,
  masters: readonly string[],
  spec: ResetSpec,
  { home, isLenient, suspectsNew }: ResetOptions = {},
): Promise<ResetPlan> {
  const { group, topic } = spec;
  // A group that is named like a light queue is in no table.
  const settingsAt = async (address: string) =>
    isLightQueue(group) ? {} : (await requests.groups(address)).get(group);
  // Null stands for a broker that does not show its groups to this user.
  const ifHidden = (error: unknown) => (isLenient && !isNetworkError(error) ? null : Promise.reject(error));
  const found = await Promise.all(masters.concat(home ?? []).map((address) => settingsAt(address).catch(ifHidden)));
  const moves: Move[] = [];
  const broadcasts: Array<ResetPlan['broadcasts'][number]> = [];
  const risks = new Set<string>();
  const obeying: string[] = [];
  const planAt = async (address: string): Promise<void> => {
    const queues = await requests.queuesAt(address, topic);
    if (queues.length === 0) return;
    const { obeys, steps } = await previewAt(requests, address, spec);
    if (steps.length === 0) return;
    if (obeys) obeying.push(address);
    const place = { address, brokerName: steps[0]!.brokerName, queueIds: steps.map(({ queueId }) => queueId) };
    const broadcast = await reviewBroadcast(requests, place, spec, suspectsNew);
    if (broadcast !== undefined) broadcasts.push({ ...broadcast, brokerName: place.brokerName });
    const own = steps.map((step): Move => {
      const queue = queues[step.queueId]!;
      const slowest = broadcast?.offsets.get(step.queueId);
      return { ...queue, ...(slowest === undefined ? step : byOffsets(queue, slowest, step.to)) };
    });
    for (const risk of await checkMoves(requests, own, spec)) risks.add(risk);
    moves.push(...own);
  };
  for (const address of masters) {
    await planAt(address).catch((error: unknown) => {
      // A broker that is out of reach refuses any plan, since the reset would stop halfway there.
      if (!isLenient || isNetworkError(error) || error instanceof Refusal) throw error;
      risks.add(`the reset of ${group} goes ahead without its checks: ${errorText(error)}`);
    });
  }
  const affected = isLenient ? masters : [...new Set(moves.map(({ address }) => address))];
  const lacking = masters.filter((_, at) => found[at] === undefined);
  return {
    spec,
    masters: affected,
    moves,
    settings: found.find(Boolean) ?? undefined,
    lacking,
    broadcasts,
    risks: [...risks],
    obeying,
  };
}

/** Returns what the reset must carry to do no other than this plan. A broadcasting group has no offsets to compare. */
export function expectationsOf({ broadcasts, moves }: ResetPlan): Expectations {
  const entries = Array.from(
    Map.groupBy(moves, ({ address }) => address),
    ([address, own]): [string, Expected] =>
      broadcasts.some(({ brokerName }) => brokerName === own[0]!.brokerName)
        ? [address, {}]
        : [address, { moves: own.map(({ from, queueId, to }) => [queueId, from, to]) }],
  );
  return Object.fromEntries(entries);
}

/**
 * Holds a plan to a preview, which by default is the plan itself.
 * @throws GantryError RESPONSE if the preview no longer holds
 */
export function holdReset(
  plan: ResetPlan,
  shown: Expectations = expectationsOf(plan),
  dropsRetries = false,
): ResetPlan {
  const expected = Object.fromEntries(
    Object.entries(shown).map(([address, one]) => [address, { ...one, dropsRetries }]),
  );
  const { offset, to = QUEUE_END } = plan.spec;
  const kind = offset !== undefined ? 'offset' : to >= 0 ? 'time' : 'end';
  const corrected = new Map<string, ReadonlyMap<number, number>>();
  for (const [address, own] of Map.groupBy(plan.moves, (move) => move.address)) {
    const ofMaster = expected[address] ?? refuseOutdated(`the preview has not shown the master ${address}`);
    if (ofMaster.moves === undefined) continue;
    const targets = targetsOf(own, ofMaster, kind);
    if (typeof targets === 'string') refuseOutdated(targets);
    if (own.some((move) => targets.get(move.queueId) !== move.to)) corrected.set(address, targets);
  }
  const moves = plan.moves.map((move) => {
    const targets = corrected.get(move.address);
    const target = targets === undefined ? move.to : targets.get(move.queueId);
    if (target === move.to) return move;
    return { ...move, ...byOffsets(move, move.hasOffset ? move.from : undefined, target ?? move.from) };
  });
  return { ...plan, moves, expected, corrected };
}

/**
 * Gantry counts the group's unconsumed messages. RocketMQ only tells offsets, so every message
 * counts.
 */
export async function previewReset(requests: AdminRequests, address: string, spec: ResetSpec): Promise<QueueReset[]> {
  return (await previewAt(requests, address, spec)).steps;
}

async function previewAt(
  requests: AdminRequests,
  address: string,
  spec: ResetSpec,
): Promise<{ steps: QueueReset[]; obeys: boolean }> {
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION];
  const { body, code, ext } = await requests.ask(address, 'GANTRY_PREVIEW_RESET', fieldsOf(spec), { allowed });
  const obeys = ext[EXPECTED_FIELD] !== undefined;
  if (code === ResponseCode.SUCCESS) return { steps: parseJson(body) as unknown as QueueReset[], obeys };
  const { group, offset, to: timestamp = QUEUE_END, topic } = spec;
  const { readQueueNums = 0 } = (await requests.topicConfig<{ readQueueNums: number }>(address, topic)) ?? {};
  const steps: QueueReset[] = [];
  for (const queue of (await requests.queuesAt(address, topic)).slice(0, readQueueNums)) {
    const { maxOffset, queueId } = queue;
    if (queueId !== (spec.queue ?? queueId)) continue;
    // Without `lo`, the id would be taken for that of a logic queue in a static topic.
    const search = () => requests.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', { topic, queueId, timestamp, lo: false });
    const to = offset ?? (timestamp < 0 ? maxOffset : Number((await search()).ext['offset']));
    steps.push(byOffsets(queue, await requests.storedOffset(group, queue), to));
  }
  return { steps, obeys };
}

function byOffsets(queue: QueueRange, offset: number | undefined, to: number): QueueReset {
  const { brokerName, maxOffset, minOffset, queueId } = queue;
  const from = Math.max(minOffset, offset ?? 0);
  const skipped = Math.max(0, to - from);
  const repeated = Math.max(0, from - to);
  const lagAfter = Math.max(0, maxOffset - to);
  return { brokerName, queueId, hasOffset: offset !== undefined, from, to, skipped, repeated, lagAfter };
}

export function resetTotals(moves: readonly QueueReset[]): Pick<QueueReset, 'isEstimate' | 'repeated' | 'skipped'> {
  const counts = { skipped: sumBy(moves, (move) => move.skipped), repeated: sumBy(moves, (move) => move.repeated) };
  return { ...counts, ...(moves.some((move) => move.isEstimate) && { isEstimate: true }) };
}

/** Returns the risks of one broker's moves. @throws GantryError if they can't be made. */
async function checkMoves(requests: AdminRequests, moves: readonly Move[], { offset }: ResetSpec): Promise<string[]> {
  const { address, brokerName, maxOffset, minOffset, queueId, topic } = moves[0]!;
  if (offset !== undefined && (offset < minOffset || offset > maxOffset)) {
    refuse(`${offset} is out of range: queue ${queueId} of ${brokerName} has the offsets ${minOffset} to ${maxOffset}`);
  }
  const open = (await movedTopics(requests, address, topic)).get(topic);
  if (open === undefined) return [];
  // A group continues in the newest part of a logic queue in which it has an offset, and a reset gives it one in each.
  if (offset === undefined && moves.some((move) => move.to < move.maxOffset && !open.includes(move.queueId))) {
    refuse(
      `a queue of the static topic ${topic} has moved from ${brokerName}, and a reset cannot go back to the messages there: choose a later time, or read them with a new group`,
    );
  }
  return [
    `a queue of the static topic ${topic} has moved: queue ids, offsets and counts here are each broker's own, not those that clients see. A group with an offset on the new broker, which a reset there gives it, gets nothing more from the former one; read those messages with a new group`,
  ];
}

/** Returns the moves that were made. */
export async function applyReset(requests: AdminRequests, plan: ResetPlan, isForce = true): Promise<Move[]> {
  return movesMade(plan, await resetMasters(requests, plan, isForce));
}

export function movesMade(plan: ResetPlan, done: ReadonlyMap<string, MasterReset>): Move[] {
  const offsets = new Map(
    Array.from(done, ([address, reset]) => [address, new Map(reset.offsets.map(([one, to]) => [one.queueId, to]))]),
  );
  return plan.moves.map((move) => {
    // The end of a queue may have moved since the plan was made.
    const to = offsets.get(move.address)?.get(move.queueId) ?? move.from;
    return { ...move, to, skipped: move.skipped + Math.max(0, to - Math.max(move.to, move.from)) };
  });
}

/** Returns the new offsets by the address of their master. If one fails, the error says where the reset is done already. */
export async function resetMasters(
  requests: AdminRequests,
  plan: ResetPlan,
  isForce = true,
): Promise<Map<string, MasterReset>> {
  const done = new Map<string, MasterReset>();
  const nameOf = (address: string): string =>
    plan.moves.find((move) => move.address === address)?.brokerName ?? address;
  for (const address of plan.masters) {
    try {
      done.set(address, await applyAt(requests, plan, address, isForce));
    } catch (error) {
      // The error keeps its class and its codes, which programs match on.
      if (done.size > 0 && error instanceof GantryError) {
        error.message = `the reset is done only on ${[...done.keys()].map(nameOf).join(', ')}: ${error.message}`;
        // That refusal would say that nothing has changed.
        if (isOutdated(error)) refuse(error.message);
      }
      throw error;
    }
  }
  return done;
}

async function applyAt(
  requests: AdminRequests,
  plan: ResetPlan,
  address: string,
  isForce: boolean,
): Promise<MasterReset> {
  const { lacking, moves, settings, spec } = plan;
  const queue =
    (spec.queue ?? spec.offset) === undefined ? undefined : moves.find((move) => move.address === address)!.queueId;
  // Without this setting, a broker would ignore the queue and move all of them.
  if (queue !== undefined && (await requests.settings(address)).get('useServerSideResetOffset') !== 'true') {
    refuse(`${address} can move a single queue only with useServerSideResetOffset=true`);
  }
  if (!isForce && moves.some((move) => move.address === address && move.to > move.from)) {
    const own = await requests.settings(address);
    // A Java broker that resets offsets itself ignores `isForce`.
    if (own.get('useServerSideResetOffset') === 'true') {
      return resetQueues(requests, plan, address, ({ from, to }) => to < from);
    }
  }
  if (settings !== undefined && lacking.includes(address)) {
    await applyGroup(requests, groupChange({ address, model: settings }, spec.group, {}));
  }
  if (plan.obeying.includes(address)) {
    return resetAt(requests, address, { ...spec, queue }, isForce, plan.expected?.[address]);
  }
  const targets = plan.corrected?.get(address);
  if (targets === undefined) return resetAt(requests, address, { ...spec, queue }, isForce);
  if ((await requests.settings(address)).get('useServerSideResetOffset') !== 'true') {
    refuseOutdated(
      `the group has moved on, and ${address} can leave out a queue only with useServerSideResetOffset=true`,
    );
  }
  return resetQueues(requests, plan, address, ({ queueId }) => targets.has(queueId));
}

/** Names the queues one by one, for a broker that would move all of them. */
async function resetQueues(
  requests: AdminRequests,
  plan: ResetPlan,
  address: string,
  isMoved: (move: Move) => boolean,
): Promise<MasterReset> {
  const offsets: MasterReset['offsets'] = [];
  let atMs: number | undefined;
  for (const move of plan.moves.filter((one) => one.address === address)) {
    const { brokerName, from, queueId, to, topic } = move;
    const spec = { ...plan.spec, queue: queueId, offset: to };
    const done = isMoved(move) ? await resetAt(requests, address, spec, true) : undefined;
    offsets.push(...(done?.offsets ?? [[{ topic, brokerName, queueId }, from]]));
    atMs ??= done?.atMs;
  }
  return { offsets, atMs };
}

/** Stores one offset. Unlike a reset, it tells no connected consumer. */
export async function saveOffset(
  requests: AdminRequests,
  group: string,
  { address, brokerName: bname, queueId, topic }: MessageQueue & { address: string },
  commitOffset: number,
): Promise<void> {
  const fields = { consumerGroup: group, topic, queueId, commitOffset, bname, gantryOperator: true };
  await requests.ask(address, 'UPDATE_CONSUMER_OFFSET', fields, { what: `an offset of ${group}` });
}

export async function resetAt(
  requests: AdminRequests,
  address: string,
  spec: ResetSpec,
  isForce: boolean,
  expected?: Expected,
): Promise<MasterReset> {
  const more = { what: `the reset of ${spec.group}` };
  const fields = { ...fieldsOf(spec), isForce, gantryWantsTime: true, [EXPECTED_FIELD]: JSON.stringify(expected) };
  const { body, ext } = await requests.ask(address, 'INVOKE_BROKER_TO_RESET_OFFSET', fields, more);
  const table = body.length === 0 ? [] : queueEntries(jsonField(parseJson(body), 'offsetTable'));
  const atMs = ext['gantryResetMs'] === undefined ? undefined : Number(ext['gantryResetMs']);
  return { offsets: table.map(([queue, offset]) => [queue, jsonNumber(offset, -1)]), atMs };
}

function fieldsOf({ group, offset, queue = -1, to = QUEUE_END, topic }: ResetSpec) {
  return { group, topic, timestamp: to, queueId: queue, offset };
}

/**
 * Prevents a reset that would leave out a broker and still look complete.
 * @throws GantryError if a broker group has the topic, but no master.
 */
export async function expectMasters(requests: AdminRequests, routes: Routes, topic: string): Promise<void> {
  for (const { address, brokerId, brokerName } of servingBrokers(routes.brokers)) {
    if (brokerId !== MASTER_ID && (await requests.queuesAt(address, topic)).length > 0) {
      refuse(`${brokerName} has ${topic}, but no master now: wait for one, or name one broker`);
    }
  }
}

/** A check has found that the reset would not do what is asked. */
class Refusal extends GantryError {}

function refuse(text: string): never {
  throw new Refusal('RESPONSE', text);
}
