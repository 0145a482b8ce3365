// Works out from the brokers' claims who loses messages by a command, and what holds the log afterwards.

import { countOf, listText, shellWord } from '../../common/index.ts';
import { normalTopicOf } from '../../message/index.ts';
import {
  type ClaimKind,
  dlqTopic,
  isRetryOrDeadLetterTopic,
  isRetryTopic,
  type TopicClaim,
} from '../../protocol/index.ts';
import { BrokerError } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';

export interface ClaimCount {
  readonly kind: ClaimKind;
  readonly topic: string;
  readonly group: string;
  readonly count: number;
}

export interface ReleasePreview {
  readonly losses: readonly ClaimCount[];
  /** The claims that still have messages afterwards. */
  readonly holders: readonly ClaimCount[];
  /** The topics that lose their last group, have no retention time, and so keep every new message. */
  readonly withoutGroup: readonly string[];
  /** The brokers that have not listed their claims on a topic. Java never does, and a user may lack the right. */
  readonly unknown: ReadonlyArray<{ readonly address: string; readonly topic: string }>;
}

/** What a command gives up: all claims of some groups, or for everybody the messages from before a time. */
type Release = { readonly groups: readonly string[] } | { readonly beforeMs: number | undefined };

const MAX_NAMED = 10;

export async function previewRelease(
  requests: AdminRequests,
  addresses: readonly string[],
  topics: readonly string[],
  release: Release,
): Promise<ReleasePreview> {
  const losses = new Map<string, ClaimCount>();
  const holders = new Map<string, ClaimCount>();
  const withoutGroup: string[] = [];
  const unknown: Array<{ address: string; topic: string }> = [];
  const gantryBeforeMs = 'beforeMs' in release ? release.beforeMs : undefined;
  const isLeaving = ({ group, kind }: TopicClaim): boolean =>
    kind === 'group' && 'groups' in release && release.groups.includes(group);
  for (const topic of topics) {
    const all: TopicClaim[] = [];
    for (const address of addresses) {
      const claims = await claimsAt(requests, address, topic, gantryBeforeMs);
      if (claims === undefined) unknown.push({ address, topic });
      else all.push(...claims);
    }
    for (const claim of all) {
      const lost = 'groups' in release ? (isLeaving(claim) ? claim.count : 0) : claim.earlier;
      // A retention time is nobody who could miss a message.
      if (claim.kind !== 'keep') add(losses, topic, claim, lost);
      add(holders, topic, claim, claim.count - lost);
    }
    const isLeft = all.some(isLeaving) && all.every((claim) => isLeaving(claim) || claim.kind === 'topic');
    if (isLeft && !isRetryOrDeadLetterTopic(topic)) withoutGroup.push(topic);
  }
  return { losses: [...losses.values()], holders: [...holders.values()], withoutGroup, unknown };
}

/**
 * Returns the topics in which the deletion of a group changes something, and that of its dead letters, which stay. The
 * result is undefined if a broker refuses to name them.
 */
export async function topicsOfGroup(
  requests: AdminRequests,
  addresses: readonly string[],
  group: string,
): Promise<string[] | undefined> {
  const topics = new Set<string>();
  for (const address of addresses) {
    const fields = { group, gantryClaims: true };
    const found = await requests
      .json<{ topicList?: string[] }>(address, 'QUERY_TOPICS_BY_CONSUMER', fields)
      .catch(ifRefused);
    if (found === undefined) return undefined;
    for (const topic of found.topicList ?? []) topics.add(topic);
  }
  return [...topics, dlqTopic(group)];
}

export function releaseLines({ holders, losses, unknown, withoutGroup }: ReleasePreview): string[] {
  const lines = losses.map(lossText);
  const unknownTopics = new Set(unknown.map(({ topic }) => topic).filter((topic) => !isRetryOrDeadLetterTopic(topic)));
  if (unknownTopics.size > 0) {
    const brokers = listText([...new Set(unknown.map(({ address }) => address))]);
    lines.push(
      `Who waits for messages of ${listText([...unknownTopics], MAX_NAMED)} at ${brokers} is unknown. Only a Gantry broker tells that, to a user with Get on the topic.`,
    );
  } else if (unknown.length === 0 && losses.length === 0) lines.push('No group loses a message that it waits for.');
  if (holders.length > 0) lines.push(`Afterwards the log is held by ${listText(holders.map(holderText), MAX_NAMED)}.`);
  for (const topic of withoutGroup) {
    lines.push(
      `${topic} then has no group, and keeps every new message for the next one. If none will come, ` +
        `stop its producers, or run "gantry topics set ${shellWord(topic)} --keep 1h".`,
    );
  }
  return lines;
}

async function claimsAt(
  requests: AdminRequests,
  address: string,
  topic: string,
  gantryBeforeMs: number | undefined,
): Promise<TopicClaim[] | undefined> {
  const fields = { topic, gantryClaims: true, gantryBeforeMs };
  const asking = requests.json<{ gantryClaims?: TopicClaim[] }>(address, 'QUERY_TOPIC_CONSUME_BY_WHO', fields);
  return (await asking.catch(ifRefused))?.gantryClaims;
}

/** A user may have the right to a change, and not the right to see what it takes away. */
function ifRefused(error: unknown): undefined {
  if (!(error instanceof BrokerError)) throw error;
}

function add(sums: Map<string, ClaimCount>, topic: string, { group, kind }: TopicClaim, count: number): void {
  const key = `${kind} ${topic} ${group}`;
  if (count > 0) sums.set(key, { kind, topic, group, count: count + (sums.get(key)?.count ?? 0) });
}

function lossText({ count, group, kind, topic }: ClaimCount): string {
  if (kind === 'dead-letters') return `The group ${group} loses ${countOf(count, 'dead letter')}.`;
  if (kind === 'topic') return `${topic} has no group yet, and its first one loses ${countOf(count, 'message')}.`;
  if (!isRetryTopic(topic)) return `The group ${group} loses ${countOf(count, 'unconsumed message')} of ${topic}.`;
  const origin = normalTopicOf(topic, group);
  return `The group ${group} loses ${countOf(count, 'failed message')}${origin === topic ? '' : ` of ${origin}`}.`;
}

function holderText({ count, group, kind, topic }: ClaimCount): string {
  if (kind === 'dead-letters') return `${countOf(count, 'dead letter')} of ${group}`;
  const who = { group: `the group ${group}`, topic: 'its first group', keep: 'its retention time' }[kind];
  return `${countOf(count, 'message')} of ${topic} for ${who}`;
}
