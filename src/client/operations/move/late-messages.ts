// Lists what can still surface in a topic on a source, and would reach nobody once the source is out of the route. The
// retries of consumers that pull don't count, since their topic has a route of its own.
//
// A source cannot tell whether it has waiting messages of the topic if more than 20,000 messages wait at its delay
// levels. If the source runs RocketMQ 5, the unfinished pops of all its topics postpone the last step. With
// `popConsumerKVServiceEnable` or `enablePopBufferMerge`, the command cannot count those pops. If any group of the
// topic may pop, the last step then stays postponed until you pass `--ignore`.

import { errorText, sumBy } from '../../../common/index.ts';
import type { Remainder } from '../../../protocol/index.ts';
import { REVIVE_GROUP, REVIVE_TOPIC_PREFIX } from '../../../protocol/index.ts';
import { delayedAt, previewReset, refusal, timedAt, uncommittedAt } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import type { MoveBroker } from './brokers.ts';
import { orderOf, type Reader, readersAt, remainsOf } from './readers.ts';

export async function lateAt(cluster: MoveAccess, source: MoveBroker, topic: string): Promise<Remainder[]> {
  const { address, brokerName } = source;
  const rows: Remainder[] = [];
  const add = (kind: Remainder['kind'], name: string, count: number, what: string, isStuck = false): void => {
    if (count > 0) rows.push({ kind, name, count, text: `${what} on ${brokerName}`, isStuck });
  };
  const ask = (kind: Remainder['kind'], what: string, counted: Promise<number>): Promise<void> =>
    counted.then(
      (count) => add(kind, kind, count, what),
      (error) => add(kind, kind, 1, `unknown number of ${what} (${errorText(error)})`, true),
    );
  // Each kind can turn into a later one, so this order misses no message that is on its way.
  await ask('transactions', 'open transactions', uncommittedAt(cluster, address, topic));
  await ask('delayed', 'delayed messages', delayedAt(cluster, address, topic));
  await ask('timers', 'timed messages', timedAt(cluster, source, topic));
  if (source.product === 'RocketMQ 5') {
    await ask('pops', 'notes of pops, of any topic,', popsAt(cluster, source, topic));
  }
  const readers = await readersAt(cluster, source, topic);
  const stored = sumBy(await cluster.queuesAt(address, topic), ({ maxOffset, minOffset }) => maxOffset - minOffset);
  if (readers.length === 0) add('topic', topic, stored, 'read by no group', true);
  for (const { group, isBroadcasting, retries } of readers) {
    add('group', group, retries, 'retries');
    if (isBroadcasting) add('group', group, stored, 'perhaps unread by a broadcasting member', true);
  }
  return [...rows, ...remainsOf(readers)];
}

/** RocketMQ does not say which pops are unacknowledged. It only shows when no note of any pop is left. */
async function popsAt(cluster: MoveAccess, source: MoveBroker, topic: string): Promise<number> {
  const { address, settings } = source;
  const mayPop = async (reader: Reader): Promise<boolean> => (await orderOf(cluster, reader)).kind === 'unknown';
  if (!(await Promise.all((await readersAt(cluster, source, topic)).map(mayPop))).includes(true)) return 0;
  const hiding = ['popConsumerKVServiceEnable', 'enablePopBufferMerge'].find((key) => settings.get(key) === 'true');
  if (hiding !== undefined) throw refusal(`${hiding} hides them`);
  const notes = REVIVE_TOPIC_PREFIX + settings.get('brokerClusterName');
  const waiting = await timedAt(cluster, source, notes);
  return (
    waiting + sumBy(await previewReset(cluster, address, { group: REVIVE_GROUP, topic: notes }), (one) => one.skipped)
  );
}
