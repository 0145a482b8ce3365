// Puts events into words, for `gantry events`, `gantry doctor` and the dashboard.

import { isLoss, type LossKind, type RecordedEvent } from './events.ts';
import { countOf, listText, timeText } from './units.ts';

const OUTCOMES: Readonly<Record<LossKind, string>> = {
  'expired-unread': 'expired unread',
  'deleted-for-space': 'deleted unread',
  'deleted-externally': 'deleted unread',
  skipped: 'skipped',
  parked: 'parked, and not delivered',
  discarded: 'discarded',
  'possibly-lost': 'possibly lost',
};

/** Says in whole sentences what has happened, and to which messages. It leaves out when, and who has asked for it. */
export function eventText(event: RecordedEvent): string {
  const { count, group, kind, msgIds = [], ranges = [], text, topic } = event;
  const noun = kind === 'parked' ? 'transaction' : 'message';
  const names = `${topic === undefined ? '' : ` of ${topic}`}${group === undefined ? '' : ` for group ${group}`}`;
  const what = `${count === undefined ? 'Messages' : countOf(count, noun)}${names}`;
  const verb = kind === 'expired-unread' ? '' : count === 1 ? 'was ' : 'were ';
  const places = ranges.map(({ queueId, from, to }) => {
    return `queue ${queueId} ${to - from === 1 ? `offset ${from}` : `offsets ${from} to ${to - 1}`}`;
  });
  const named = places.length > 0 ? places : msgIds.filter((id) => id !== '');
  return [
    isLoss(event) ? `${what} ${verb}${OUTCOMES[kind as LossKind]}.` : [],
    text,
    kind === 'silenced' && count !== undefined ? `It has lost ${countOf(count, 'message')}.` : [],
    named.length > 0 ? `This concerns ${listText(named, 4)}.` : [],
  ]
    .flat()
    .join(' ');
}

/** Returns "at TIME", or "from TIME to TIME" for losses that were added up. */
export function eventTimeText({ atMs, lastMs = atMs }: RecordedEvent): string {
  return lastMs - atMs < 1000 ? `at ${timeText(atMs)}` : `from ${timeText(atMs)} to ${timeText(lastMs)}`;
}
