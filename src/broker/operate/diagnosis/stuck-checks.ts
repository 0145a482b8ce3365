// Checks of single messages that a group does not get past: one that blocks a queue, one that keeps failing, and dead
// letters.

import { countOf, durationText, firstFindings, shellWord, timeText } from '../../../common/index.ts';
import { FLOW_MS } from './dead-letter-state.ts';
import type { BrokerSnapshot, Finding, GroupSnapshot, QueueLag, Standstill, TopicLag } from './types.ts';

const MAX_GROUPS = 10;

const NEEDS_RESTART = 'If the listener never returns, you may also have to restart the consumer.';
const CAUSES: Readonly<Record<Standstill['cause'], (stuck: Standstill) => [why: string, remedy: string]>> = {
  hangs: () => ['its listener has not returned', `Take a thread dump of the consumer. ${NEEDS_RESTART}`],
  fails: () => ['its ordered listener fails each time', "Look for the listener's errors in the consumer's log."],
  redelivered: ({ times = 0 }) => [
    `it was delivered ${countOf(times, 'time')} and never acknowledged`,
    "Look for the handler's errors in the consumer's log, and check that it acknowledges in time.",
  ],
  'crash-loop': ({ times = 0 }) => [
    `${countOf(times, 'consumer')} in turn have fetched it and not committed it, as in a crash loop`,
    "Look in the consumer's log for why the process exits. The cause may be a " +
      'later message that was fetched in the same batch.',
  ],
  'not-committed': () => [
    'the consumer has fetched the messages, but does not commit its offset',
    'Make the consumer commit its offsets. Otherwise it gets all of these messages again after a restart.',
  ],
  'not-polled': () => [
    'the application no longer polls, because it hangs or has paused the queue',
    'Take a thread dump of the consumer.',
  ],
  unresponsive: () => [
    'the consumer is connected, but has stopped responding',
    'Check whether its process is frozen or its network is down, and restart it.',
  ],
  unacknowledged: () => [
    'the message is not acknowledged, so the handler either hangs or omits the acknowledgement',
    'Take a thread dump of the consumer. The message is delivered again when its invisible time ends.',
  ],
  unfinished: () => [
    'the broker cannot tell whether its handler hangs, fails, or does not commit the offset',
    `Read the consumer's log, and take a thread dump. ${NEEDS_RESTART}`,
  ],
};
/** With these causes the message is not to blame, so moving it away would not help. */
const NOT_THE_MESSAGE: readonly string[] = ['not-committed', 'unresponsive'];

export const isReported = ({ isSilenced, isSystem }: GroupSnapshot): boolean => !isSystem && !isSilenced;

type StuckQueue = Pick<QueueLag, 'queueId' | 'stuck'> & { readonly liteTopic?: string };

function stuckQueues({ queues, stuckLiteTopics }: TopicLag): StuckQueue[] {
  if (stuckLiteTopics !== undefined) return stuckLiteTopics.map((one) => ({ ...one, queueId: 0 }));
  return queues.filter(({ stuck }) => stuck !== undefined).sort((a, b) => b.stuck!.ms - a.stuck!.ms);
}

/** Names a group's longest standstill in each topic. */
export function consumersStuck(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const findings = groups.filter(isReported).flatMap(({ group, topics }) =>
    topics.flatMap((lag): Finding[] => {
      const [first, ...others] = stuckQueues(lag);
      // A group that acknowledges nothing has a finding that says so.
      if (first === undefined || (lag.failures?.isFailing && !first.stuck!.blocks)) return [];
      const { liteTopic, queueId, stuck } = first;
      const { topic } = lag;
      const { blocks, cause, client, later = 0, ms, msgId, offset } = stuck!;
      const [why, remedy] = CAUSES[cause](stuck!);
      const message = `offset ${offset}${msgId === undefined ? '' : ` (message ${msgId})`}`;
      const isLite = liteTopic !== undefined;
      const queue = isLite ? `lite topic ${liteTopic}` : `queue ${queueId}`;
      const place = `${queue} of ${topic}${client === undefined ? '' : `, with client ${client}`}`;
      const rest = isLite
        ? `at least ${countOf(others.length, 'more lite topic')}`
        : countOf(others.length, 'more queue');
      const more = others.length === 0 ? '' : ` It is stuck in ${rest}, too.`;
      const canMove = blocks && !isLite && msgId !== undefined && !NOT_THE_MESSAGE.includes(cause);
      const batch =
        canMove && later > 0 && cause !== 'crash-loop'
          ? ` If the listener takes batches, the cause may be among the ${countOf(later, 'later message')} that it holds.`
          : '';
      const move = ` To skip the message and unblock the queue, run "gantry dead-letters move ${shellWord(group)} ${word(msgId)}".`;
      return [
        {
          id: 'consumer-stuck',
          severity: 'warning',
          figures: {
            group,
            topic,
            queueId,
            offset,
            msgId,
            cause,
            ms,
            lag: lag.lag,
            queues: others.length + 1,
            ...(isLite && { liteTopic }),
          },
          text: `${group} has been stuck for ${durationText(ms)} at ${message} in ${place}: ${why}.${more}`,
          advice: `${remedy}${batch}${canMove ? move : ''}`,
        },
      ];
    }),
  );
  return firstFindings(
    findings.sort((a, b) => Number(b.figures['ms']) - Number(a.figures['ms'])),
    MAX_GROUPS,
  );
}

/** A producer chooses the id of its message, so an unusual one must not get into a command that may be pasted. */
export function word(msgId = ''): string {
  return /^\w[\w-]{0,127}$/.test(msgId) ? msgId : 'ID';
}

/** Retries hold up nothing else, so this is a note, unless the group has finished no other message since. */
export function messagesKeepFailing(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const findings = groups.filter(isReported).flatMap(({ group, topics }) =>
    topics.flatMap(({ failures, topic }): Finding[] => {
      if (failures?.repeated === undefined || failures.isFailing) return [];
      const { atMs, msgId, times } = failures.repeated;
      const how = failures.how === 'expired' ? 'has run out of invisible time on' : 'has failed to consume';
      return [
        {
          id: 'message-keeps-failing',
          severity: failures.successes > 0 ? 'note' : 'warning',
          figures: { group, topic, msgId, times },
          text: `${group} ${how} message ${msgId} of ${topic} ${countOf(times, 'time')}, most recently at ${timeText(atMs)}.`,
          advice: `"gantry trace ${word(msgId)}" shows whether it is still being retried. Look for its id in the consumer's log.`,
        },
      ];
    }),
  );
  return firstFindings(findings, MAX_GROUPS);
}

/** A group that fails most of its messages has a finding that says so. */
function hasFlow({ deadLetterFlow, topics }: GroupSnapshot): boolean {
  return deadLetterFlow !== undefined && !topics.some(({ failures }) => failures?.isFailing);
}

export function deadLettersGrowing(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const findings = groups
    .filter((group) => isReported(group) && hasFlow(group))
    .sort((a, b) => b.deadLetterFlow! - a.deadLetterFlow!)
    .map(
      ({ deadLetterFlow: count = 0, group }): Finding => ({
        id: 'dead-letters-growing',
        severity: 'warning',
        figures: { group, count, ms: FLOW_MS },
        text:
          `${group} keeps giving up on messages: its dead-letter queue has received ` +
          `${countOf(count, 'dead letter')} in the last ${durationText(FLOW_MS)}.`,
        advice: `"gantry dead-letters read ${shellWord(group)}" shows them. Fix the handler or the sender, and run "gantry dead-letters replay ${shellWord(group)}".`,
      }),
    );
  return firstFindings(findings, MAX_GROUPS);
}

export function deadLettersWaiting(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const findings = groups
    .filter((group) => isReported(group) && (group.deadLettersWaiting ?? 0) > 0)
    .sort((a, b) => b.deadLettersWaiting! - a.deadLettersWaiting!)
    .map(
      ({ deadLettersWaiting: waiting = 0, group }): Finding => ({
        id: 'dead-letters-waiting',
        severity: 'note',
        figures: { group, waiting },
        text: `${group} has ${countOf(waiting, 'dead letter')} in its dead-letter queue that nobody has replayed.`,
        advice: `"gantry dead-letters read ${shellWord(group)}" shows them, and "gantry dead-letters replay ${shellWord(group)}" sends them again.`,
      }),
    );
  return firstFindings(findings, MAX_GROUPS);
}
