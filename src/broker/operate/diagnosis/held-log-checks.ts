// Says who keeps the log from being deleted, for whom messages are kept aside, and how to release them.

import { bytesText, countOf, durationText, parseDuration, shellWord, sumBy } from '../../../common/index.ts';
import { isRetryOrDeadLetterTopic, isRetryTopic } from '../../../protocol/index.ts';
import type { BrokerSnapshot, Finding, LogHolderState } from './types.ts';

/** So many holders get a finding each. The others share one. */
const MAX_NAMED = 5;

const KEEP_TIMES = ['30d', '7d', '24h', '6h', '1h', '10m', '1m'];

type Holder = Omit<LogHolderState, 'bytes'>;

interface Situation {
  readonly nowMs: number;
  readonly isDiskFull: boolean;
}

function situationOf({ atMs, disk }: BrokerSnapshot): Situation {
  return { nowMs: atMs, isDiskFull: disk !== undefined && disk.used > disk.fullAt };
}

/** `bytes` is the length of the log from the holder's first message on. */
export function holderTexts(holder: Holder, bytes: number, situation: Situation): Pick<Finding, 'text' | 'advice'> {
  const [who, advice] = wordsOf(holder, situation);
  const age = holder.sinceMs < 0 ? '' : ` The oldest was stored ${durationText(situation.nowMs - holder.sinceMs)} ago.`;
  const what = holder.isKept ? 'kept files' : 'the CommitLog';
  return { text: `${bytesText(bytes)} of ${what} cannot be deleted because of ${who}.${age}`, advice };
}

/** A retention time is a claim too, so the advised one is short enough to release half of the time that is held. */
function keepCommand({ sinceMs, topic }: Holder, nowMs: number): string {
  const time = sinceMs < 0 ? '1h' : KEEP_TIMES.find((one) => 2 * parseDuration(one)! <= nowMs - sinceMs);
  return `"gantry topics set ${shellWord(topic)} --keep ${time ?? '1m'}"`;
}

/** The narrowest release comes first. A group that runs is never to be deleted, since it has other work. */
function groupAdvice({ group, groupState, isLite, topic }: Holder, forAll: string): string {
  const names = `${shellWord(group)} ${shellWord(topic)}`;
  const sentences = ['Let the group consume them.'];
  if (groupState !== 'subscribed' && !isRetryTopic(topic)) {
    sentences.push(`If it no longer reads this topic, run "gantry groups unsubscribe ${names}".`);
  }
  if (!isLite) sentences.push(`To skip them, run "gantry reset ${names} --to end --yes".`);
  if (groupState === 'away')
    sentences.push(`If the group is no longer used, run "gantry groups delete ${shellWord(group)}".`);
  if (!isRetryOrDeadLetterTopic(topic)) sentences.push(`To remove them for all groups, run ${forAll}.`);
  return sentences.join(' ');
}

function wordsOf(holder: Holder, { isDiskFull, nowMs }: Situation): [who: string, advice: string] {
  const { count, group, groupState, isLite, kind, topic } = holder;
  const purge = `"gantry topics purge ${shellWord(topic)} --yes"`;
  const forAll = `${keepCommand(holder, nowMs)} for the old ones${isLite ? '' : `, or ${purge} for all`}`;
  switch (kind) {
    case 'group':
      return [
        `${countOf(count, 'message')} of ${topic} that the group ${group} has not consumed`,
        groupAdvice(holder, forAll),
      ];
    case 'topic':
      return [
        `${countOf(count, 'message')} of the topic ${topic}, which has no group`,
        `Start a consumer of the topic. To give its messages up, run ${forAll}.`,
      ];
    case 'keep':
      return [
        `${countOf(count, 'message')} of the topic ${topic}, whose own retention time is not over`,
        `Add disk space. To give messages up, run ${forAll}.`,
      ];
    case 'dead-letters': {
      const drop = `"gantry jobs drop ${shellWord(group)} --state dead --yes"`;
      const retry = `"gantry jobs retry ${shellWord(group)} --state dead --yes"`;
      const letters = countOf(count, 'dead letter');
      if (groupState === 'deleted')
        return [`${letters} of the deleted group ${group}`, `To give them up, run ${drop}.`];
      const replay = isDiskFull
        ? 'A replay stores a copy of each, so add disk space first'
        : `To replay them, run ${retry}`;
      return [`${letters} of the group ${group}`, `${replay}. To give them up, run ${drop}.`];
    }
    case 'timers':
      return [
        `${countOf(count, 'timed message')}, of which the first is for ${topic}`,
        `Add disk space, or give such messages up with "gantry cancel ${shellWord(topic)} ID". To remove them with all messages of the topic, run ${purge}.`,
      ];
    case 'transactions':
      return [
        `${countOf(count, 'open transaction')}, of which the first is of the producer group ${group} for ${topic}`,
        'Run "gantry transactions list", and then "gantry transactions commit ID" or "gantry transactions rollback ID".',
      ];
  }
}

export function* logHeld(broker: BrokerSnapshot): Iterable<Finding> {
  const { fullInMs, holders = [] } = broker.retention;
  const forecast = fullInMs ? ` At this rate, the disk is full in about ${durationText(fullInMs)}.` : '';
  for (const holder of holders.slice(0, MAX_NAMED)) {
    const { bytes, count, group, kind, topic } = holder;
    const { advice, text } = holderTexts(holder, bytes, situationOf(broker));
    const figures = { kind, topic, group: group || undefined, count, bytes, fullInMs };
    yield { id: 'log-held', severity: 'warning', figures, text: text + forecast, advice };
  }
  const others = holders.slice(MAX_NAMED);
  if (others.length === 0) return;
  const names = others.map(({ group, topic }) => (group ? `${topic} (group ${group})` : topic)).join(', ');
  const count = sumBy(others, (other) => other.count);
  const bytes = Math.max(...others.map((other) => other.bytes));
  yield {
    id: 'log-held',
    severity: 'warning',
    figures: { topic: names, count, bytes, fullInMs },
    text: `Up to ${bytesText(bytes)} of the CommitLog are also kept for ${countOf(count, 'unread message')} of ${names}.`,
    advice: 'Consume them, or release the holders that are named above. The next ones then get their own advice.',
  };
}

export function* messagesKept(broker: BrokerSnapshot): Iterable<Finding> {
  const { kept } = broker.retention;
  if (kept === undefined) return;
  const { bytes, files, holders } = kept;
  const named = holders.slice(0, MAX_NAMED).map((holder) => wordsOf(holder, situationOf(broker))[0]);
  if (holders.length > MAX_NAMED) named.push(`those of ${holders.length - MAX_NAMED} others`);
  const among = named.length > 0 ? ` Among them are ${named.join('; ')}.` : '';
  const release = holders.length > 0 ? `${wordsOf(holders[0]!, situationOf(broker))[1]} ` : '';
  yield {
    id: 'messages-kept',
    severity: 'note',
    figures: { count: sumBy(holders, ({ count }) => count), bytes, files },
    text: `Waiting messages have left the CommitLog. With their index, they take ${bytesText(bytes)} in ${countOf(files, 'kept file')}.${among}`,
    advice: `${release}Java and Gantry 0.12.0 cannot read kept files. Before you return to either, stop the broker and run "gantry store append-kept DIRECTORY".`,
  };
}
