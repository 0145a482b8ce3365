// Declares the history of events as primary state.

import type { Clock, RecordedEvent } from '../../../../common/index.ts';
import type { EventHistory } from '../../../state/history/event-history.ts';
import { adoptEntries, type Part, type StateKind } from './kind.ts';

export function eventKind(clock: Clock, history: EventHistory): StateKind {
  const merge = (part: Part): Promise<void> => adoptEntries(clock, { ...part, isWhole: false }, history);
  // An operator's silence or acknowledgement must survive a failover. Other events stay out of the journal, and no request
  // waits for them to be saved.
  const isRoutine = (id: string): boolean => {
    const event = history.entry(id) as RecordedEvent | undefined;
    return event?.kind !== 'silenced' && event?.closed === undefined;
  };
  return {
    name: 'events',
    title: 'history of events',
    needsLog: true,
    entries: {
      keys: () => history.keys(),
      entry: (id) => history.entry(id),
      whenChanged: (listener) => history.whenChanged((id) => listener(id, isRoutine(id))),
    },
    adopt: merge,
    advance: merge,
    tables: [history],
  };
}
