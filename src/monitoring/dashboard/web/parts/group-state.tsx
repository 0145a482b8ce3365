import type { GroupRow } from '../../api.ts';
import { type Phrase, t } from '../text.ts';

const STATES: Record<GroupRow['state'], [label: Phrase, tone: string]> = {
  stuck: ['stuck', 'bad'],
  failing: ['failing', 'bad'],
  'falling-behind': ['falling behind', 'warn'],
  suspended: ['suspended', 'warn'],
  unknown: ['unknown', ''],
  'keeping-up': ['keeping up', 'good'],
  offline: ['offline', ''],
};
const WIDTH = 96;
const HEIGHT = 22;
const MARGIN = 3;

const REASONS: Record<GroupRow['state'], Phrase> = {
  stuck: 'A message blocks its queue.',
  failing: 'Most of its deliveries fail.',
  'falling-behind': 'Its oldest message has waited for over a minute.',
  suspended: 'An operator has suspended it.',
  unknown: 'The age of its oldest message is unknown.',
  'keeping-up': 'No message is overdue.',
  offline: 'No client is connected.',
};

/** Such a group has no lag, and still does not get its work done. */
const givesUp = ({ manyNewDeadLetters, state }: GroupRow) => state === 'keeping-up' && manyNewDeadLetters;

export function reasonOf(group: GroupRow): string {
  if (group.uncounted) return t('A broker has not counted its unfinished jobs.');
  if (group.state === 'keeping-up' && group.retrying > 0 && !givesUp(group))
    return t('Failed jobs are waiting for their next attempt.');
  return t(
    givesUp(group) ? 'Ten or more messages have become dead letters in the last ten minutes.' : REASONS[group.state],
  );
}

function toneOf(group: GroupRow): string {
  const { lag, silenced, state } = group;
  if (givesUp(group)) return 'warn';
  return state === 'offline' && lag > 0 && !silenced ? 'warn' : STATES[state][1];
}

export function GroupState({ group }: { group: GroupRow }) {
  const label = givesUp(group) ? 'many dead letters' : STATES[group.state][0];
  return <span class={`badge ${toneOf(group)}`}>{t(group.silenced ? 'silenced' : label)}</span>;
}

/** Draws the lag of the last minutes, from 0 to its highest value. The present is at the right edge. */
export function LagTrend({ group }: { group: GroupRow }) {
  const lags = [...(group.lagByMinute ?? [0]), group.lag];
  const top = Math.max(1, ...lags);
  const points = lags.map((lag, at) => [
    MARGIN + (at * (WIDTH - 2 * MARGIN)) / (lags.length - 1),
    HEIGHT - MARGIN - (lag * (HEIGHT - 2 * MARGIN)) / top,
  ]);
  const [x, y] = points.at(-1)!;
  return (
    <svg class={`trend ${toneOf(group)}`} viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img">
      <title>{t('Lag in each minute: {0}', lags.join(', '))}</title>
      <polyline points={points.join(' ')} />
      <circle cx={x} cy={y} r="2.5" />
    </svg>
  );
}
