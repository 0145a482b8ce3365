// Creates a static topic, adds queues to it, and moves its queues between brokers. A logic queue consists of parts, one
// for each broker that has held it in turn. The brokers only store what they are told, so only the order of the
// requests keeps a queue from having two writers. A move has three steps:
//
// 1. The new broker gets the queue with a last part whose first offset is undecided. It takes no messages yet.
// 2. The old broker gets the same parts, and stops taking messages. Its end of the queue is now final.
// 3. The new broker gets a first offset beyond that end, and takes messages.
//
// If the command is interrupted after any step, running it again completes the move. RocketMQ has these steps in
// MQAdminUtils.

import type { LogicQueueMappingItem as Part } from '../broker/index.ts';
import { keyRisks, laterMessagesText, saveStaticTopic, type TopicShape, withoutMaster } from '../client/index.ts';
import { errorText, shellWord } from '../common/index.ts';
import { MASTER_ID } from '../remoting/index.ts';
import { CommandFailure } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';

export interface StaticTopicSpec {
  /** By default the number of queues stays. */
  readonly queues?: number;
  /** The names of the brokers that are to share the queues. By default these are the present ones, or else all. */
  readonly on?: readonly string[];
  /** Recreates the queues that no broker has. */
  readonly force?: boolean;
  /** Moves queues although delayed messages or open transactions wait for them. */
  readonly discard?: boolean;
}

export interface StaticQueue {
  readonly queueId: number;
  readonly brokerName: string;
  /** The first offset that the queue has on this broker. */
  readonly firstOffset: number;
}

interface TopicAnswer extends TopicShape {
  mappingDetail?: { epoch: number; totalQueues: number; scope: string; hostedQueues?: object };
}

/** What one master has of the topic. */
interface Holder {
  readonly name: string;
  readonly address: string;
  readonly topic: TopicAnswer | undefined;
  /** The number of physical queues. When a logic queue moves away, its physical queue is never used again. */
  queueCount: number;
  /** The parts of each logic queue that this broker leads or has led, oldest first. */
  readonly hosted: Map<number, readonly Part[]>;
}

const MAX_QUEUES = 10_000;
/**
 * As in RocketMQ, the offsets of a moved queue continue at a multiple of this number. The gap to the queue's old end is
 * at least half of this number.
 */
const OFFSET_BLOCK = 10_000;
const UNDECIDED = -1;
const NEW_PART = { startOffset: 0, endOffset: -1, timeOfStart: -1, timeOfEnd: -1 };

/** Brings a static topic into the wanted state, and returns where its queues are then. */
export async function setStaticTopic(cluster: Cluster, topic: string, spec: StaticTopicSpec): Promise<StaticQueue[]> {
  const holders = await readHolders(cluster, topic);
  const details = [...holders.values()].flatMap((holder) => holder.topic?.mappingDetail ?? []);
  const queues = newestParts(holders);
  const before = Math.max(0, ...details.map(({ totalQueues }) => totalQueues));
  const totalQueues = spec.queues ?? before;
  checkQueueCount(topic, before, totalQueues, queues, spec);
  const present = [...queues.values()].map((parts) => parts.at(-1)!.bname);
  const targets = [...new Set(spec.on ?? (present.length > 0 ? present : holders.keys()))].sort();
  const holder = (name: string): Holder => holders.get(name) ?? fail(`the name server knows no master named ${name}`);
  for (const name of [...targets, ...present]) holder(name);
  // A logic queue keeps its keys when it moves, so only their number matters.
  const places = [...new Set([...targets, ...present])].map((name) => ({
    address: holder(name).address,
    before,
    after: totalQueues,
  }));
  for (const risk of await keyRisks(cluster, topic, places)) warn(risk);

  // Clients use the mapping with the highest epoch.
  let epoch = Math.max(Date.now(), ...details.map((detail) => detail.epoch + 1000));
  const save = async (names: Iterable<string>): Promise<void> => {
    const mapping = { topic, scope: details[0]?.scope ?? '__global__', totalQueues, epoch };
    for (const name of new Set(names)) await saveHolder(cluster, holder(name), mapping);
  };
  const assign = (id: number, parts: readonly Part[]): void => {
    queues.set(id, parts);
    for (const { bname } of parts.slice(-2)) holder(bname).hosted.set(id, parts);
  };
  const leftBehind = async (parts: readonly Part[]): Promise<string | undefined> => {
    const texts: string[] = [];
    for (const [name, own] of Map.groupBy(parts, ({ bname }) => bname)) {
      const queueIds = own.map(({ queueId }) => queueId);
      const text = await laterMessagesText(cluster, holder(name).address, topic, queueIds).catch(
        (error: unknown) => `an unknown number of messages (${errorText(error)})`,
      );
      if (text !== undefined) texts.push(`on ${name}: ${text}`);
    }
    return texts.join('; ') || undefined;
  };
  const finishMoves = async (): Promise<void> => {
    const moves = [...queues].filter(([, parts]) => parts.at(-1)!.logicOffset === UNDECIDED);
    for (const [id, parts] of moves) assign(id, parts);
    const receivers = moves.map(([, parts]) => parts.at(-1)!.bname);
    await save([...receivers, ...moves.map(([, parts]) => parts.at(-2)!.bname)]);
    for (const [id, parts] of moves) {
      const old = parts.at(-2)!;
      const logicOffset = await offsetAfter(cluster, holder(old.bname), topic, old);
      assign(id, [...parts.slice(0, -1), { ...parts.at(-1)!, logicOffset }]);
    }
    await save(receivers);
    // The old brokers took messages until a moment ago, so some may have come after the look before the move.
    const left = await leftBehind(moves.map(([, parts]) => parts.at(-2)!));
    if (left === undefined) return;
    warn(
      `the groups of ${topic} that have gone on to the new broker never get what still waits ${left}. Send those ` +
        `messages again, or read them once they are due with "gantry consume ${shellWord(topic)} --from-start"`,
    );
  };

  // An earlier run may have been interrupted in a move.
  await finishMoves();
  epoch += 1000;
  const changed = changedPlaces(queues, totalQueues, targets);
  const leaving = [...changed.keys()].flatMap((id) => queues.get(id)?.at(-1) ?? []);
  const left = spec.discard ? undefined : await leftBehind(leaving);
  if (left !== undefined) {
    fail(
      `no queue of ${topic} moves, because its groups would never get what still waits ${left}. ` +
        'Run this command again when nothing waits, or add --discard to give the messages up',
    );
  }
  for (const [id, bname] of changed) {
    const parts = queues.get(id) ?? [];
    const [gen, logicOffset] = parts.length === 0 ? [0, 0] : [parts.at(-1)!.gen + 1, UNDECIDED];
    assign(id, [...parts, { ...NEW_PART, gen, bname, queueId: holder(bname).queueCount++, logicOffset }]);
  }
  await finishMoves();
  await save(holders.keys());
  return Array.from({ length: totalQueues }, (_, queueId) => {
    const { bname, logicOffset } = queues.get(queueId)!.at(-1)!;
    return { queueId, brokerName: bname, firstOffset: logicOffset };
  });
}

function fail(text: string): never {
  throw new CommandFailure(text);
}

function checkQueueCount(
  topic: string,
  before: number,
  wanted: number,
  queues: ReadonlyMap<number, unknown>,
  { force }: StaticTopicSpec,
): void {
  if (wanted === 0) fail(`there is no static topic ${topic}; --queues creates it`);
  if (wanted < before) fail(`${topic} has ${before} queues, and a static topic cannot lose any`);
  if (wanted > MAX_QUEUES) fail(`a static topic may have ${MAX_QUEUES} queues`);
  const missing = Array.from({ length: before }, (_, id) => id).filter((id) => !queues.has(id));
  if (missing.length === 0 || force) return;
  fail(
    `no running broker has the queues ${missing.join(', ')} of ${topic}: start the broker that has them; ` +
      'if their creation was interrupted, --force creates them',
  );
}

async function readHolders(cluster: Cluster, topic: string): Promise<Map<string, Holder>> {
  if (cluster.options.broker !== undefined) fail('a static topic belongs to a whole cluster: use --on in place of -b');
  const routes = await cluster.routes();
  const headless = withoutMaster({ ...routes, lost: [], stopped: [] });
  if (headless.length > 0) fail(`${headless.join(', ')} has no master, and may have queues of ${topic}`);
  const masters = routes.brokers.filter(({ brokerId }) => brokerId === MASTER_ID);
  if (masters.length === 0) throw cluster.noneKnown('master');
  if (masters.some((master) => master.cluster !== masters[0]!.cluster)) fail('choose a cluster with --cluster');
  const holders = new Map<string, Holder>();
  for (const { address, brokerName: name } of masters) {
    const found = await cluster.json<TopicAnswer>(address, 'GET_TOPIC_CONFIG', { topic, lo: true });
    if (found !== undefined && !found.mappingDetail) fail(`${topic} is an ordinary topic on ${name}`);
    const table = found?.mappingDetail?.hostedQueues ?? {};
    const entries: Array<[unknown, Part[]]> = table instanceof Map ? [...table] : Object.entries(table);
    const hosted = new Map(entries.map(([id, parts]) => [Number(id), parts]));
    holders.set(name, { name, address, topic: found, queueCount: found?.writeQueueNums ?? 0, hosted });
  }
  return holders;
}

/**
 * Returns the current parts of each logic queue. Several brokers may have a list for one queue, because a broker keeps
 * its list after the queue has moved away. The list whose last part has the highest generation wins. Among equal ones,
 * the list from the broker that holds that part wins.
 */
function newestParts(holders: ReadonlyMap<string, Holder>): Map<number, readonly Part[]> {
  const newest = new Map<number, readonly Part[]>();
  for (const { hosted, name } of holders.values()) {
    for (const [id, parts] of hosted) {
      const last = parts.at(-1);
      const best = newest.get(id)?.at(-1)?.gen ?? -1;
      if (last !== undefined && (last.gen > best || (last.gen === best && last.bname === name))) newest.set(id, parts);
    }
  }
  return newest;
}

/** Spreads the queues evenly with the fewest moves. It returns the broker of each queue that is new or moves. */
function changedPlaces(
  queues: ReadonlyMap<number, readonly Part[]>,
  total: number,
  targets: readonly string[],
): Map<number, string> {
  const ids = Array.from({ length: total }, (_, id) => id);
  const shares = targets
    .map((name) => ({ name, own: ids.filter((id) => queues.get(id)?.at(-1)?.bname === name) }))
    .sort((a, b) => b.own.length - a.own.length)
    .map((share, i) => ({ ...share, size: Math.ceil((total - i) / targets.length) }));
  const staying = new Set(shares.flatMap(({ own, size }) => own.slice(0, size)));
  const free = ids.filter((id) => !staying.has(id));
  return new Map(
    shares.flatMap(({ name, own, size }) => free.splice(0, size - own.length).map((id) => [id, name] as const)),
  );
}

/** Returns the first offset of the part that follows `old`. The broker of `old` must have stopped writing to it. */
async function offsetAfter(cluster: Cluster, { address }: Holder, topic: string, old: Part): Promise<number> {
  const queue = (await cluster.queuesAt(address, topic)).find(({ queueId }) => queueId === old.queueId);
  if (queue === undefined) fail(`${old.bname} does not tell the end of its queue ${old.queueId} of ${topic}`);
  const end = old.logicOffset + Math.max(0, queue.maxOffset - old.startOffset);
  return (Math.round(end / OFFSET_BLOCK) + 1) * OFFSET_BLOCK;
}

async function saveHolder(
  cluster: Cluster,
  { address, hosted, name, queueCount, topic }: Holder,
  mapping: { topic: string; scope: string; totalQueues: number; epoch: number },
): Promise<void> {
  const detail = { ...mapping, bname: name, dirty: false, hostedQueues: Object.fromEntries(hosted) };
  await saveStaticTopic(cluster, address, { ...topic, readQueueNums: queueCount, writeQueueNums: queueCount }, detail);
}
