// Reads how far a topic has moved, what its targets lack, and what can't be promised. It changes nothing.

import { errorText, shellWord } from '../../../common/index.ts';
import { Perm } from '../../../protocol/index.ts';
import { ATTRIBUTE } from '../../definitions/index.ts';
import {
  ANSWER_MS,
  awaited,
  keyRisks,
  MOVES_NAMESPACE,
  type MoveRecord,
  moveCommand,
  named,
  type Placement,
  readMoves,
  refusal,
  scopeOf,
  withoutMaster,
} from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { type MoveBroker, OPEN, readBroker, takesSends } from './brokers.ts';
import { adviceBeforeStop, caveatsOf, obstaclesOf } from './caveats.ts';
import { courseOf, type Found, isUnderWay, type MoveOptions } from './course.ts';
import { type Copies, copiesFor, type Parties } from './definitions.ts';
import { orderOf, readersAt, remainsOf } from './readers.ts';

export interface MovePlan extends Parties {
  /** The brokers of the move that have no master, or whose master does not answer. */
  readonly away: readonly string[];
  /** All masters of the topic that have answered, also those from which it has moved. */
  readonly brokers: readonly MoveBroker[];
  /** What the operator must do before a former broker of the topic is stopped. */
  readonly beforeStop: readonly string[];
  readonly copies: readonly Copies[];
  /** The record that the name servers had when the plan was made. */
  readonly saved: MoveRecord | undefined;
  /** Whether the name servers have the record of a finished move to the same brokers. */
  readonly isRecordedAsDone: boolean;
  /** If there is one, nobody may read the targets until the sources are consumed. */
  readonly orderReasons: readonly string[];
  readonly caveats: readonly string[];
  /** Sends would fail for these reasons, so the move needs --force. */
  readonly obstacles: readonly string[];
}

type Survey = Found & { readonly records: readonly MoveRecord[]; readonly lost: readonly string[] };

/** @throws GantryError if the topic can't be moved. */
export async function planMove(cluster: MoveAccess, topic: string, options: MoveOptions): Promise<MovePlan> {
  const found = await survey(cluster, topic, options);
  const course = courseOf(found, options);
  // The groups that --finish ignores are not saved in the record, so that a later move waits for them again.
  const ignore = options.finish ? course.ignore : [...new Set([...course.ignore, ...(options.ignore ?? [])])];
  const parties = await partiesOf(cluster, found, { ...course, ignore });
  const { away, copies, record, targets } = parties;
  refuseUnsafe(found, parties, options);
  const caveats = [...copies.flatMap((one) => one.caveats), ...targets.flatMap((one) => [...caveatsOf(parties, one)])];
  let orderReasons = options.unordered ? [] : await reasonsForOrder(cluster, parties);
  const lostOrder = orderReasons.length > 0 && record.isBack && (await whyNoOrder(cluster, found, parties));
  if (lostOrder) {
    caveats.push(`Messages can change places, although ${named(orderReasons)}: ${lostOrder}.`);
    orderReasons = [];
  }
  if (orderReasons.length > 0) {
    caveats.push(
      'No group gets new messages until the wait is over and its clients have the new route: 44 to 106 s in healthy moves of stock clients.',
      'Two producers of one key may have routes of different age, so their messages can change places.',
    );
  }
  if (record.stage === 'copy' && !options.unordered) caveats.push(...(await movedKeys(cluster, found, record)));
  caveats.push(...away.map((name) => awayText(found, record, name)));
  if (record.isBack && record.from.length === 0 && found.saved === undefined) {
    caveats.push(
      `If ${topic} had moved to a broker that is away, what waits there is stranded. When it returns, run this command again.`,
    );
  }
  const refusals =
    record.stage === 'copy' ? [...new Set(targets.flatMap((one) => [...obstaclesOf(parties, one)]))] : [];
  // The former brokers have served these clients before, and the way back must not be blocked.
  if (record.isBack) caveats.push(...refusals.map((refusal) => `Clients may be refused: ${refusal}.`));
  const isOrdered = orderReasons.length > 0;
  const obstacles = record.isBack ? [] : refusals;
  return {
    ...parties,
    record: { ...record, isOrdered },
    saved: found.saved,
    isRecordedAsDone:
      found.saved?.stage === 'done' && targets.every(({ brokerName }) => brokerName in found.saved!.goal),
    orderReasons,
    obstacles,
    beforeStop: adviceBeforeStop(record, found.brokers),
    caveats: [...new Set(caveats)],
  };
}

/** Reads the brokers of a move again, since groups may have begun, and masters may have changed. */
export async function refreshed(cluster: MoveAccess, plan: MovePlan): Promise<MovePlan> {
  const found = await survey(cluster, plan.topic, { back: plan.record.isBack }, plan.away);
  const now = await partiesOf(cluster, found, plan.record);
  if (now.record.stage !== plan.record.stage) {
    throw refusal(`somebody else has changed the permissions of ${plan.topic}; run this command again`);
  }
  return { ...plan, ...now };
}

async function survey(
  cluster: MoveAccess,
  topic: string,
  { back, to }: Pick<MoveOptions, 'back' | 'to'>,
  away: readonly string[] = [],
): Promise<Survey> {
  const routes = await cluster.view.allRoutes();
  const route = await cluster.view.topicRoute(topic);
  // A slow name server may have the only current record.
  const all = await readMoves(cluster.within(ANSWER_MS), await cluster.view.allNameServers());
  const saved = all.get(topic);
  if (saved === null) {
    throw refusal(
      `the record of the move is unreadable; remove it with "gantry kv delete ${MOVES_NAMESPACE} ${shellWord(topic)}"`,
    );
  }
  if (route === undefined) throw refusal(`there is no topic ${topic}; see "gantry topics"`);
  if (route.orderTopicConf) {
    throw refusal(`the name servers fix the queues of ${topic} (ORDER_TOPIC_CONFIG), so producers would not follow`);
  }
  const shapes = new Map<string, Placement[string]>();
  for (const { brokerName, perm, readQueueNums: readQueues, writeQueueNums: writeQueues } of route.queueDatas) {
    shapes.set(brokerName, { readQueues, writeQueues, perm });
  }
  const names = [...shapes.keys(), to, saved?.to, ...Object.keys(saved?.before ?? {})];
  const masters = scopeOf(cluster, routes, {}).masters.filter(
    ({ address, brokerName }) => (names.includes(brokerName) || address === to) && !away.includes(brokerName),
  );
  const records = [...all.values()].filter((record) => record !== null);
  const held = records.flatMap((record) => record.held);
  const read = await Promise.all(
    masters.map((master) =>
      readBroker(cluster, master, topic, held).catch((error: unknown) => {
        // A trial broker that only answers with errors must not prevent undoing the move.
        if (!back || master.brokerName !== saved?.to) throw error;
        return void cluster.warn(`${master.brokerName} counts as away: ${errorText(error)}`);
      }),
    ),
  );
  const brokers = read.filter((broker) => broker !== undefined);
  for (const { brokerName, shape } of brokers) shapes.set(brokerName, shape);
  const placement = Object.fromEntries([...shapes].filter(([, { perm }]) => perm !== 0));
  return { topic, saved, brokers, placement, records, lost: withoutMaster({ ...routes, stopped: [] }) };
}

/**
 * Finds the sources and targets of a move. Their state may be older than the move's record, as when a broker that was
 * down returns with its old permission.
 */
async function partiesOf(cluster: MoveAccess, { brokers, records, topic }: Survey, course: MoveRecord) {
  const { ends, from, goal } = course;
  const targets = brokers.filter(({ brokerName }) => brokerName in goal);
  const sources = brokers
    .filter(
      ({ brokerName, end, shape }) =>
        from.includes(brokerName) && (shape.perm !== 0 || end > (ends[brokerName] ?? end)),
    )
    .sort((a, b) => Number(takesSends(b)) - Number(takesSends(a)));
  const away = [...Object.keys(goal), ...from].filter(
    (name) => !(name in ends) && !brokers.some(({ brokerName }) => brokerName === name),
  );
  const writers = targets.filter(({ brokerName }) => goal[brokerName]!.perm & Perm.WRITE);
  if (targets.length === 0 || (writers.length === 0 && away.some((name) => name in goal))) {
    throw refusal(
      `${named(away)} is away, so ${topic} cannot go there${course.isBack ? '' : '; --back undoes the move'}`,
    );
  }
  let { stage } = course;
  if (sources.some(takesSends) || !writers.every(takesSends)) stage = 'copy';
  else if (stage !== 'copy' && writers.some(({ shape }) => shape.perm === Perm.WRITE)) stage = 'wait';
  else if (stage === 'done' && sources.length > 0) stage = 'moved';
  const readers = (await Promise.all(sources.map((source) => readersAt(cluster, source, topic)))).flat();
  const retired = Object.entries(ends).filter(
    ([name]) => !sources.some((one) => one.brokerName === name && one.shape.perm !== 0),
  );
  const parties = { topic, record: { ...course, stage, ends: Object.fromEntries(retired) }, targets, sources, readers };
  return { ...parties, away, brokers, copies: targets.map((target) => copiesFor(parties, target, records)) };
}

function refuseUnsafe(
  { lost, saved, topic }: Survey,
  parties: Parties & { away: string[] },
  options: MoveOptions,
): void {
  const { readers, record, sources, targets } = parties;
  const halfway = readers.find(({ source, unread }) => unread > 0 && source.shape.perm === Perm.WRITE)?.source;
  if (halfway !== undefined && options.to !== undefined && !saved?.isBack) {
    throw refusal(
      `${topic} is on its way to ${halfway.brokerName}, which holds newer messages; finish that move first${saved ? ', or use --back' : ''}`,
    );
  }
  if (sources.length === 0 && targets.some(({ topics }) => !topics.has(topic))) {
    throw refusal(`no broker that answers has ${topic} in use; see "gantry topics route ${shellWord(topic)}"`);
  }
  if (record.isBack || options.force || !isUnderWay(record)) return;
  let [away] = parties.away;
  // Without a record, any broker that is down may be the source of a move that has begun.
  if (saved === undefined && targets[0]!.shape.perm === Perm.WRITE) {
    away ??= (options.from ? undefined : lost[0]) ?? (sources.length === 0 ? 'the source' : undefined);
  }
  if (away !== undefined) {
    throw refusal(`${away} is away, and may hold older messages of ${topic}; start it, or add --force`);
  }
}

export function isOrderedTopic({ sources, topic }: Parties): boolean {
  return sources
    .map(({ topics }) => topics.get(topic))
    .some((one) => one?.['order'] || one?.[`${ATTRIBUTE}message.type`] === 'FIFO');
}

async function reasonsForOrder(cluster: MoveAccess, parties: Parties): Promise<string[]> {
  const { readers, record, sources, targets, topic } = parties;
  if (sources.length === 0 || !isUnderWay(record)) return [];
  if (targets.some(({ shape }) => shape.perm === Perm.WRITE) || (record.stage === 'wait' && record.isOrdered)) {
    return ['the move has begun that way'];
  }
  if (record.stage === 'wait') return [];
  if (isOrderedTopic(parties)) return [`${topic} is an ordered topic`];
  const awaitedReaders = readers.filter(({ group }) => !record.ignore.includes(group));
  const orders = await Promise.all(awaitedReaders.map((reader) => orderOf(cluster, reader)));
  return [...new Set(orders.filter(({ kind }) => kind !== 'none').map(({ reason }) => reason))];
}

/** The way back keeps the order only if the former brokers hold nothing unread. */
async function whyNoOrder(
  cluster: MoveAccess,
  { saved, topic }: Found,
  { record, targets }: Parties,
): Promise<string | undefined> {
  if (record.stage !== 'copy' || targets.some(({ shape }) => shape.perm === Perm.WRITE)) return undefined;
  const open = targets.find(({ shape }) => shape.perm === OPEN);
  if (open !== undefined) return `${open.brokerName} takes sends already`;
  if (saved === undefined || !isUnderWay(saved)) return undefined;
  if (saved.isBack) return saved.isOrdered ? undefined : 'the way back has begun without order';
  const readers = (await Promise.all(targets.map((target) => readersAt(cluster, target, topic)))).flat();
  const [behind] = awaited(remainsOf(readers), record);
  return (
    behind &&
    `${behind.name} has older messages that are ${behind.text}. To keep the order, first run "${moveCommand(topic, saved)}"`
  );
}

/**
 * From one broker to one other, the wait keeps the order. With more, a key can change between queues that are both
 * read.
 */
async function movedKeys(
  cluster: MoveAccess,
  { brokers, topic }: Found,
  { from, goal }: MoveRecord,
): Promise<string[]> {
  const writable = ({ perm, writeQueues }: Placement[string]): number => (perm & Perm.WRITE ? writeQueues : 0);
  const places = brokers.map(({ address, brokerName, shape }) => ({
    address,
    before: writable(shape),
    after: from.includes(brokerName) ? 0 : writable(goal[brokerName] ?? shape),
  }));
  const isShared = (['before', 'after'] as const).some((when) => places.filter((one) => one[when] > 0).length > 1);
  return isShared ? keyRisks(cluster, topic, places) : [];
}

function awayText({ placement, topic }: Found, record: MoveRecord, name: string): string {
  const again = `run "${moveCommand(topic, { ...record, stage: 'copy' })}"`;
  if (name in record.goal) return `${name} is away, and does not get ${topic} back. When it returns, ${again}.`;
  const isRouted = ((placement[name]?.perm ?? 0) & Perm.WRITE) !== 0;
  return (
    `${name} is away. Its unread and delayed messages, open transactions, retries and changed definitions are stranded there. ` +
    `When it returns it may take sends again, so then ${again}, which delivers them.` +
    (isRouted
      ? ` The route still names it; "gantry writes stop -b ${shellWord(name)}" keeps the producers of all its topics away.`
      : '')
  );
}
