// Reports the losses of the history that nobody has acknowledged. They are about the past, so they say nothing against
// a restart or a handover now.

import { eventText, eventTimeText, isLoss, type LossKind, sumBy } from '../../../common/index.ts';
import type { EventHistory } from '../../state/history/event-history.ts';
import type { BrokerSnapshot, Finding, LossState } from './types.ts';

/** A snapshot has the largest losses of each kind. */
const MAX_OF_A_KIND = 10;

const SEND_AGAIN = 'If you still need the messages, send them again from the system that produced them.';
const ADVICE: Readonly<Record<LossKind, string>> = {
  'expired-unread': `${SEND_AGAIN} Raise or remove the limit that you have set: the topic's --keep, or a setting, as with "gantry config unset fileReservedTime". Run "gantry groups silence GROUP" if the group is abandoned.`,
  'deleted-for-space': `${SEND_AGAIN} Add disk space, or run "gantry config unset cleanFileForciblyEnable".`,
  'deleted-externally': `${SEND_AGAIN} Find the job or the person that deletes files in the store. Only the broker may do that.`,
  skipped: 'Give all consumers of the group the same subscription. "gantry reset" delivers the messages again.',
  parked:
    '"gantry transactions list --parked" lists the transactions that the broker ' +
    'has stopped checking. Fix the producer, and then run "gantry transactions ' +
    'recheck ID". After that command, you can also commit the transaction yourself.',
  discarded: `The broker's log names the messages, in lines with "set aside" or "revive:". ${SEND_AGAIN}`,
  'possibly-lost': `To find out which messages are missing, check the producers' records of that time. ${SEND_AGAIN}`,
};

export function lossStates(history: EventHistory): LossState[] {
  const open = Map.groupBy(history.open().filter(isLoss), ({ kind }) => kind as LossKind);
  return [...new Set([...open.keys(), ...history.lost.keys()])].map((kind) => {
    const events = (open.get(kind) ?? []).sort((a, b) => (b.count ?? 0) - (a.count ?? 0));
    return {
      kind,
      total: history.lost.get(kind) ?? 0,
      openEvents: events.length,
      openMessages: sumBy(events, ({ count = 0 }) => count),
      largest: events.slice(0, MAX_OF_A_KIND),
    };
  });
}

export function* unacknowledgedLosses({ losses = [] }: BrokerSnapshot): Iterable<Finding> {
  for (const { kind, largest, openEvents } of losses) {
    for (const event of largest) {
      const { count, group, id: eventId, topic } = event;
      const more = event === largest.at(-1) ? openEvents - largest.length : 0;
      const finding = {
        severity: 'warning',
        isPast: true,
        figures: { kind, event: eventId, group, topic, count, atMs: event.atMs },
        text: `${eventText(event)} That was ${eventTimeText(event)}.${more > 0 ? ` (${more} more not shown)` : ''}`,
        advice:
          `${ADVICE[kind].replace('GROUP', () => group ?? 'GROUP')} To dismiss ` +
          `this finding, run "gantry events ack ${eventId}".`,
      } as const;
      yield kind === 'parked' ? { id: 'transactions-parked', ...finding } : { id: 'messages-lost', ...finding };
    }
  }
}
