// Declares the history of events as primary state.

import type { Clock } from '../../../../common/index.ts';
import type { EventHistory } from '../../../state/history/event-history.ts';
import { adoptEntries, type Part, type StateKind } from './kind.ts';

export function eventKind(clock: Clock, history: EventHistory): StateKind {
  const merge = (part: Part): Promise<void> => adoptEntries(clock, { ...part, isWhole: false }, history);
  return {
    name: 'events',
    title: 'history of events',
    needsLog: true,
    entries: {
      keys: () => history.keys(),
      entry: (id) => history.entry(id),
      // As routine changes, events stay out of the journal, and no request waits for them to be saved.
      whenChanged: (listener) => history.whenChanged((id) => listener(id, true)),
    },
    adopt: merge,
    advance: merge,
    tables: [history],
  };
}
