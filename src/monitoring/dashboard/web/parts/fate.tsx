import type { FateEvent, GroupFate, MessageFate, MessageTrace } from '../../api.ts';
import { dateTime, fromServer, type Phrase, t, visible } from '../text.ts';
import { Card, Name } from './basics.tsx';

type Look = [label: Phrase, tone?: '' | 'good' | 'warn' | 'bad', detail?: Phrase];

const EVENTS: Record<FateEvent['kind'], Phrase> = {
  scheduled: 'Stored for later',
  prepared: 'Transaction begun',
  checked: 'Producer asked about the transaction',
  parked: 'Transaction parked',
  recalled: 'Recalled',
  visible: 'Visible to consumers',
  failed: 'Sent back after a failure',
  retry: 'Stored for a retry',
  'dead-letter': 'Dead letter',
};

/** In a detail, {0} is the time, and {1} the number or expression that belongs to the state. Only `passed` is green. */
const LOOKS: Record<MessageFate['state'] | GroupFate['state'], Look> = {
  visible: ['visible', '', 'since {0}'],
  scheduled: ['scheduled', 'warn', 'due at {0}'],
  'transaction-open': ['transaction open', 'warn', 'checks: {1}'],
  'transaction-parked': ['transaction parked', 'bad', 'checks: {1}'],
  'rolled-back': ['rolled back', 'bad'],
  recalled: ['recalled', 'bad'],
  expired: ['expired', 'bad'],
  unknown: ['not known'],
  waiting: ['not delivered yet', '', 'messages ahead: {1}'],
  'in-flight': ['running', 'warn', 'until {0}'],
  retrying: ['waiting', 'warn', 'is retried at {0}'],
  'dead-letter': ['dead letter', 'bad', 'since {0}'],
  filtered: ['not matched', 'warn', 'by the filter {1}'],
  'skipped-by-reset': ['skipped', 'bad', 'by a reset at {0}'],
  'before-start': ['skipped', 'bad', 'the group began at a later message, at {0}'],
  passed: ['consumed', 'good', 'no failure was reported'],
};

export function StateBadge({ state }: { state: MessageFate['state'] }) {
  const [label, tone = ''] = LOOKS[state];
  return <span class={`badge ${tone}`}>{t(label)}</span>;
}

/** Draws what has happened to a message as a time line, which ends in its present state and that of each group. */
export function Fate({ trace: { messages, notes } }: { trace: MessageTrace }) {
  const [fate] = messages;
  return (
    <Card title={t('What happened to it')}>
      {fate && (
        <ol class="timeline">
          {fate.events.map(({ atMs, kind, group, brokerName }, at) => (
            <li key={`${at} ${atMs}`} class={kind === 'dead-letter' ? 'bad' : group && 'warn'}>
              <time class="muted">{dateTime(atMs)}</time>
              <p>
                {t(EVENTS[kind])} {group && <Name of="group" name={group} />}{' '}
                <span class="muted">{visible(brokerName)}</span>
              </p>
            </li>
          ))}
          {[fate, ...fate.groups].map((one) => (
            <Present key={'group' in one ? one.group : ''} of={one} />
          ))}
        </ol>
      )}
      {fate?.state === 'visible' && fate.groups.length === 0 && <p class="muted">{t('No group reads this topic.')}</p>}
      {notes.map(({ brokerName, text }) => (
        <p key={brokerName + text} class="notice warn">
          {visible(`${brokerName}: ${fromServer(text)}`)}
        </p>
      ))}
    </Card>
  );
}

function Present({
  of,
}: {
  of: Partial<Omit<GroupFate, 'state'>> & Pick<MessageFate, 'checks'> & { state: keyof typeof LOOKS };
}) {
  const [label, tone = '', detail] = LOOKS[of.state];
  const details = [
    of.retry && t('retry {0}', of.retry),
    of.client && t('at client {0}', of.client),
    detail &&
      (of.atMs || !detail.includes('{0}')) &&
      t(detail, dateTime(of.atMs), of.filter ?? of.ahead ?? of.checks ?? 0),
    of.reason && fromServer(of.reason),
    of.lastError && t('last error: {0}', of.lastError),
  ];
  return (
    <li class={`present ${tone}`}>
      <b>{of.group === undefined ? t('Now') : <Name of="group" name={of.group} />}</b>
      <p>
        <span class="badge">{t(label)}</span> {visible(details.filter(Boolean).join(' · '))}{' '}
        {of.replay && <code>{visible(of.replay)}</code>}
      </p>
    </li>
  );
}
