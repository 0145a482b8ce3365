// Builds the page Events from the histories of the brokers.

import { chooseEvents } from '../../../broker/index.ts';
import { eventText, isLoss, type RecordedEvent } from '../../../common/index.ts';
import type { EventRow, Listing } from '../api.ts';
import { named } from './brokers.ts';
import type { Call, SiteCall } from './call.ts';

/** Returns one broker's events. Like `gantry events`, that needs the right to see the cluster. */
export async function brokerEvents({ context, input, user }: Call): Promise<EventRow[]> {
  user.requireVisible('Cluster', context.config.brokerClusterName);
  const minutes = input.whole('minutes');
  const query = {
    sinceMs: minutes === undefined ? 0 : context.clock.now() - minutes * 60_000,
    topic: input.text('topic'),
    group: input.text('group'),
    isOpen: input.flag('open'),
  };
  const isVisible = ({ group, topic }: RecordedEvent): boolean =>
    (topic === undefined || user.sees('Topic', topic)) && (group === undefined || user.sees('Group', group));
  return chooseEvents(context.history.all(), query)
    .filter(isVisible)
    .map((event) => {
      const { address, atMs: time, by, closed, count, group, id, kind, topic } = event;
      const loss = isLoss(event) ? (closed === undefined ? 'open' : 'acknowledged') : undefined;
      const { finding, msgIds, ranges, text: cause } = event;
      const words = { text: eventText(event), cause, finding, ranges, msgIds };
      return { id, time, kind, address, topic, group, count, by, loss, ...words };
    });
}

export async function events(call: SiteCall): Promise<Listing<EventRow>> {
  const { answers, missing } = await call.brokers.all(call, 'events');
  const rows = answers.flatMap(({ value }) => value.toReversed()).sort((a, b) => b.time - a.time);
  return { ...call.input.pageOf(rows), missing: named(missing) };
}
