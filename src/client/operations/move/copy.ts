// Prepares the targets of a move. Every step may be repeated.

import { overlapping } from '../../../common/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import { makeChanges, prefixed, subjectText } from '../../definitions/index.ts';
import { changesInFlight, type RequestMode, saveOffset, saveRequestMode, saveTopic } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { FORBIDDEN, MODE, takesSends } from './brokers.ts';
import type { MovePlan } from './plan.ts';

export async function prepareTargets(cluster: MoveAccess, { copies, readers, record, topic }: MovePlan): Promise<void> {
  for (const { changes, rules, target } of copies) {
    const { address, brokerName } = target;
    const width = changesInFlight(target.product);
    await makeChanges(cluster, changes);
    const groups = await cluster.groups(address);
    const distinct = [...new Map(readers.map((one) => [one.group, one])).values()];
    await overlapping(distinct, width, async ({ group, isBroadcasting, source }) => {
      if (isBroadcasting || !groups.has(group)) return;
      // A target that had the topic earlier still holds old messages. A group that was created since then must skip
      // them.
      const skipsOld = !takesSends(target) && record.prints[brokerName]?.[subjectText('groups', group)] === undefined;
      await setStart(cluster, { address, group, topic }, skipsOld);
      const retries = retryTopic(group);
      const config = source.stored.topics.get(retries);
      if (config === undefined) return;
      if (!target.stored.topics.has(retries)) await saveTopic(cluster, address, retries, config);
      await setStart(cluster, { address, group, topic: retries }, false);
    });
    await overlapping(prefixed(rules, MODE), width, async ([group, mode]) => {
      if (groups.has(group)) await saveRequestMode(cluster, address, mode as RequestMode);
    });
    await overlapping(prefixed(rules, FORBIDDEN), width, ([group]) =>
      cluster.ask(address, 'UPDATE_AND_GET_GROUP_FORBIDDEN', { group, topic, readable: false }),
    );
  }
}

/** Without an offset, a client would begin at the end of a new queue, and skip what was sent before it noticed. */
async function setStart(
  cluster: MoveAccess,
  { address, group, topic }: Record<'address' | 'group' | 'topic', string>,
  skipsOld: boolean,
): Promise<void> {
  const queues = await cluster.queuesAt(address, topic);
  const offsets = [];
  for (const queue of queues) offsets.push(await cluster.storedOffset(group, queue));
  const isAtEnd = skipsOld && offsets.every((offset) => offset === undefined);
  for (const [at, queue] of queues.entries()) {
    const { maxOffset, minOffset } = queue;
    if (offsets[at] !== undefined && maxOffset > 0) continue;
    await saveOffset(cluster, group, queue, Math.max(0, isAtEnd ? maxOffset : minOffset));
  }
}
