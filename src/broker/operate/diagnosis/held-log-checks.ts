// Says who keeps the log from being deleted, for whom messages are kept aside, and how to release them.

import { bytesText, countOf, durationText, shellWord, sumBy } from '../../../common/index.ts';
import type { BrokerSnapshot, Finding, LogHolderState } from './types.ts';

/** So many holders get a finding each. The others share one. */
const MAX_NAMED = 5;

type Holder = Pick<LogHolderState, 'kind' | 'topic' | 'group' | 'count' | 'sinceMs' | 'isKept'>;

/** `bytes` is the length of the log from the holder's first message on. */
export function holderTexts(holder: Holder, bytes: number, nowMs: number): Pick<Finding, 'text' | 'advice'> {
  const [who, advice] = wordsOf(holder);
  const age = holder.sinceMs < 0 ? '' : ` The oldest was stored ${durationText(nowMs - holder.sinceMs)} ago.`;
  const what = holder.isKept ? 'kept files' : 'the CommitLog';
  return { text: `${bytesText(bytes)} of ${what} cannot be deleted because of ${who}.${age}`, advice };
}

function wordsOf({ count, group, kind, topic }: Holder): [who: string, advice: string] {
  const keep = `"gantry topics set ${shellWord(topic)} --keep 24h"`;
  const purge = `"gantry topics purge ${shellWord(topic)} --yes"`;
  switch (kind) {
    case 'group':
      return [
        `${countOf(count, 'message')} of ${topic} that the group ${group} has not consumed`,
        `Let the group consume them. To give them up, run "gantry groups delete ${shellWord(group)}", ` +
          `"gantry reset ${shellWord(group)} ${shellWord(topic)} --to end --yes" or ${keep}. ` +
          `To remove them for all groups, run ${purge}.`,
      ];
    case 'topic':
      return [
        `${countOf(count, 'message')} of the topic ${topic}, which has no group`,
        `Start a consumer of the topic. To give its messages up, run ${purge}, or for all that are old, ${keep}.`,
      ];
    case 'dead-letters':
      return [
        `${countOf(count, 'dead letter')} of the group ${group}`,
        `Run "gantry jobs retry ${shellWord(group)} --state dead", or give them up with "gantry jobs drop ${shellWord(group)} --state dead".`,
      ];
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

export function* logHeld({ atMs, retention: { fullInMs, holders = [] } }: BrokerSnapshot): Iterable<Finding> {
  const forecast = fullInMs ? ` At this rate, the disk is full in about ${durationText(fullInMs)}.` : '';
  for (const holder of holders.slice(0, MAX_NAMED)) {
    const { bytes, count, group, kind, topic } = holder;
    const { advice, text } = holderTexts(holder, bytes, atMs);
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
    advice:
      'Consume them, or give them up with "gantry groups delete GROUP", "gantry topics purge TOPIC --yes" or "gantry topics set TOPIC --keep 24h".',
  };
}

export function* messagesKept({ retention: { kept } }: BrokerSnapshot): Iterable<Finding> {
  if (kept === undefined) return;
  const { bytes, files, holders } = kept;
  const named = holders.slice(0, MAX_NAMED).map((holder) => wordsOf(holder)[0]);
  if (holders.length > MAX_NAMED) named.push(`those of ${holders.length - MAX_NAMED} others`);
  const among = named.length > 0 ? ` Among them are ${named.join('; ')}.` : '';
  const release = holders.length > 0 ? `${wordsOf(holders[0]!)[1]} ` : '';
  yield {
    id: 'messages-kept',
    severity: 'note',
    figures: { count: sumBy(holders, ({ count }) => count), bytes, files },
    text: `Waiting messages have left the CommitLog. With their index, they take ${bytesText(bytes)} in ${countOf(files, 'kept file')}.${among}`,
    advice: `${release}Java and Gantry 0.12.0 cannot read kept files. Before you return to either, stop the broker and run "gantry store append-kept DIRECTORY".`,
  };
}
