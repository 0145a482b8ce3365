// Keeps the record of a topic's latest move in the key-value table of the name servers, where it outlives any broker.
// RocketMQ's name servers show that table to everybody, so a record holds nothing that is derived from a secret.

import { attempt, errorText, GantryError, isRecord, shellWord } from '../../common/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { topicRouteAt } from './cluster-view.ts';

export const MOVES_NAMESPACE = 'GANTRY_TOPIC_MOVES';
/** RocketMQ's clients and name servers take 16 MiB for all records together. */
const MAX_RECORD_BYTES = 1024 * 1024;

/** A topic's queues and permission, by the name of the broker. */
export type Placement = Readonly<Record<string, Readonly<Record<'readQueues' | 'writeQueues' | 'perm', number>>>>;

/**
 *   copy    the targets are prepared and opened, and the sources are closed for sends
 *   wait    the groups finish the sources
 *   moved   everybody reads the targets, but something may still surface on a source
 *   done    the sources are out of the route
 */
export type MoveStage = 'copy' | 'wait' | 'moved' | 'done';

export interface MoveRecord {
  /** Name servers don't copy from each other. Where they differ, the highest revision holds. */
  readonly revision: number;
  readonly stage: MoveStage;
  /**
   * The broker to which the topic was moved, and the placement before the move. Neither changes when the move is
   * undone.
   */
  readonly to: string;
  readonly before: Placement;
  readonly isBack: boolean;
  /** The targets and the sources in the present direction. */
  readonly goal: Placement;
  readonly from: readonly string[];
  readonly isOrdered: boolean;
  readonly ignore: readonly string[];
  /** The move has suspended these groups on a target, to keep their order. */
  readonly held: ReadonlyArray<{ readonly brokerName: string; readonly group: string }>;
  /** The fingerprints of the definitions at the time of their copying, by broker and by definition. */
  readonly prints: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** For each source that is out of the route, the sum of its queues' end offsets at that time. */
  readonly ends: Readonly<Record<string, number>>;
}

/**
 * Returns the move records by topic. A record that can't be read is null. @throws GantryError if no name server
 * answers.
 */
export async function readMoves(
  requests: AdminRequests,
  nameServers: readonly string[],
): Promise<Map<string, MoveRecord | null>> {
  type Answer = { table?: Record<string, string> };
  const records = new Map<string, MoveRecord | null>();
  await onAny(nameServers, async (address) => {
    const answer = await requests.json<Answer>(address, 'GET_KVLIST_BY_NAMESPACE', { namespace: MOVES_NAMESPACE });
    for (const [topic, text] of Object.entries(answer?.table ?? {})) {
      const record = parseRecord(text);
      if ((record?.revision ?? 0) >= (records.get(topic)?.revision ?? 0)) records.set(topic, record);
    }
  });
  return records;
}

/** Saves a record, or removes it. Returns why single name servers have failed. @throws GantryError if all fail. */
export async function saveMove(
  requests: AdminRequests,
  nameServers: readonly string[],
  topic: string,
  record: MoveRecord | undefined,
): Promise<Map<string, string>> {
  const fields = { namespace: MOVES_NAMESPACE, key: topic, value: record && JSON.stringify(record) };
  if (Buffer.byteLength(fields.value ?? '') > MAX_RECORD_BYTES) {
    throw new GantryError('CONFIG_VALUE', `${topic} has too many groups and users for the record of a move (1 MiB)`);
  }
  const more = { what: `saving the record of the move of ${topic}` };
  return onAny(nameServers, (address) =>
    requests.ask(address, record ? 'PUT_KV_CONFIG' : 'DELETE_KV_CONFIG', fields, more),
  );
}

/**
 * A new topic of the same name must not find the record of a deleted one. Removing it needs the right to move topics.
 */
export async function forgetMove(
  requests: AdminRequests,
  nameServers: readonly string[],
  topic: string,
): Promise<void> {
  if (!(await readMoves(requests, nameServers).catch(() => undefined))?.has(topic)) return;
  // Another broker may still have the topic.
  const routes = await Promise.all(nameServers.map((address) => topicRouteAt(requests, address, topic)));
  if (!routes.some(Boolean)) await saveMove(requests, nameServers, topic, undefined);
}

/** Returns the command that continues a move. */
export function moveCommand(topic: string, { before, from, goal, isBack, stage }: MoveRecord): string {
  const [to, ...more] = Object.keys(goal);
  const isWhole = isBack && more.length + 1 === Object.keys(before).length;
  const way = isWhole
    ? '--back'
    : `--to ${shellWord(to!)}${from.length > 0 ? ` --from ${shellWord(from.join())}` : ''}`;
  return `gantry topics move ${shellWord(topic)} ${stage === 'moved' ? '--finish' : way} --yes`;
}

async function onAny(
  addresses: readonly string[],
  act: (address: string) => Promise<unknown>,
): Promise<Map<string, string>> {
  const failures = new Map<string, unknown>();
  await Promise.all(addresses.map((address) => act(address).catch((error) => failures.set(address, error))));
  if (failures.size > 0 && addresses.every((address) => failures.has(address))) throw failures.get(addresses[0]!);
  return new Map(Array.from(failures, ([address, error]) => [address, errorText(error)]));
}

function parseRecord(text: string): MoveRecord | null {
  const json: unknown = attempt(() => JSON.parse(text));
  if (!isRecord(json)) return null;
  const { before, ends, from, goal, held, ignore, prints, revision, stage, to } = json;
  const isWhole =
    Number.isSafeInteger(revision) &&
    typeof to === 'string' &&
    ['copy', 'wait', 'moved', 'done'].includes(String(stage)) &&
    [from, ignore, held].every(Array.isArray) &&
    isRecord(ends) &&
    [before, goal, prints].every((table) => isRecord(table) && Object.values(table).every(isRecord));
  return isWhole ? (json as unknown as MoveRecord) : null;
}
