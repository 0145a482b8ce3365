// Checks of groups that are ordered.

import { countOf, durationText, firstFindings, listText, shellWord, sumBy, timeText } from '../../../common/index.ts';
import { isKeyStuck } from './group-state.ts';
import { isReported, word } from './stuck-checks.ts';
import type { BlockedKey, BrokerSnapshot, Finding, GroupSnapshot, TopicLag } from './types.ts';

const MAX_GROUPS = 10;

export function keysBlocked(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  return ofEachTopic(groups, (group, { queues, topic }) => {
    const named = queues.flatMap(({ keys }) => keys?.named ?? []).sort((a, b) => b.failures - a.failures);
    const first = named.find(isKeyStuck) ?? named[0];
    if (first === undefined) return undefined;
    const { failures, key, msgId, offset, waiting } = first;
    const count = sumBy(queues, ({ keys }) => keys?.blocked ?? 0);
    const others = named.filter((one) => one !== first).map((one) => JSON.stringify(one.key));
    const more = count > 1 ? ` In all, ${countOf(count, 'key')} are blocked, among them ${listText(others)}.` : '';
    const message = msgId === undefined ? `offset ${offset}` : `message ${msgId}`;
    return {
      id: 'keys-blocked',
      severity: isKeyStuck(first) ? 'warning' : 'note',
      figures: { group, topic, key, msgId, failures, waiting, keys: count },
      text:
        `${group} consumes in order, and holds back ${countOf(waiting, 'message')} of the key ` +
        `${JSON.stringify(key)} in ${topic}, because ${message} ${whyBlocked(first)}.${more}`,
      advice:
        "Read the consumer's log. To skip that message and unblock the key, run " +
        `"gantry dead-letters move ${shellWord(group)} ${word(msgId)}".`,
    };
  });
}

function whyBlocked({ failures, heldMs, lastError, retryAtMs }: BlockedKey): string {
  if (heldMs !== undefined) return `has not been acknowledged for ${durationText(heldMs)}`;
  const error = lastError === undefined ? '' : ` (${JSON.stringify(lastError)})`;
  const retry = retryAtMs === undefined ? '' : `, and is due again at ${timeText(retryAtMs)}`;
  return `has failed ${countOf(failures, 'time')}${error}${retry}`;
}

export function tooManyOpenKeys(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  return ofEachTopic(groups, (group, { queues, topic }) => {
    const full = queues.find(({ keys }) => keys?.isAtLimit);
    if (full === undefined) return undefined;
    const { queueId } = full;
    const { blocked, lacksMemory, open } = full.keys!;
    return {
      id: 'too-many-open-keys',
      // Consumers that merely hold this many messages free a key with each acknowledgement.
      severity: 2 * blocked >= open ? 'warning' : 'note',
      figures: { group, topic, queueId, open, blocked },
      text:
        `${group} has unfinished messages for ${countOf(open, 'sharding key')} in queue ${queueId} of ${topic}, ` +
        `${lacksMemory ? 'and the broker has no memory for more' : 'which is the limit'}, so later messages wait. ` +
        `This includes ${countOf(blocked, 'blocked key')}.`,
      advice:
        "Fix what makes the group's handlers fail, or give the group fewer retries." +
        (lacksMemory ? ' The broker can track more keys if you raise --max-old-space-size in NODE_OPTIONS.' : ''),
    };
  });
}

export function successorsExpire(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  return ofEachTopic(groups, (group, { queues, topic }) => {
    const { expiresAtMs, queueId } = queues.find((queue) => queue.expiresAtMs !== undefined) ?? {};
    if (expiresAtMs === undefined) return undefined;
    return {
      id: 'successors-expire',
      severity: 'warning',
      figures: { group, topic, queueId, expiresAtMs },
      text:
        `${group} consumes in order, and queue ${queueId} of ${topic} has a failed message that ` +
        'is waiting for its retry. The broker keeps that message, but the messages behind it ' +
        `may expire unconsumed from ${timeText(expiresAtMs)} on.`,
      advice: `Raise the retention time, or skip the failed message with "gantry dead-letters move ${shellWord(group)} ID".`,
    };
  });
}

function ofEachTopic(
  groups: readonly GroupSnapshot[],
  check: (group: string, lag: TopicLag) => Finding | undefined,
): Iterable<Finding> {
  const ordered = groups.filter((group) => group.mode === 'pop' && isReported(group));
  const findings = ordered.flatMap(({ group, topics }) => topics.flatMap((lag) => check(group, lag) ?? []));
  findings.sort((a, b) => Number(a.severity === 'note') - Number(b.severity === 'note'));
  return firstFindings(findings, MAX_GROUPS);
}
