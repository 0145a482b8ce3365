// Says in the log who has dropped which jobs, so that a trace can tell them from finished ones. The note is an
// acknowledgement that belongs to no pop, which every revive service passes over. Its keys are the ids of the jobs, so
// the index finds it for as long as it finds their messages.
//
// In JSON, `gantry trace` shows a dropped job as the state `skipped-by-reset`, with `droppedBy`. If a slave answers a
// trace, it finds a retry that waits in the timer only if the message has a key, and otherwise reports the state
// `unknown`.

import { ACK_TAG, encodeAckMsg, PropertyName, reviveTopic, type StoredMessage } from '../../../message/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

const DROPPED_BY = 'GANTRY_DROPPED_BY';
/** A character takes at most three bytes, and a record has 32 KiB for its properties. */
const MAX_KEYS_CHARS = 8000;
const MAX_BY_CHARS = 300;

/** The notes apply to the deliveries up to `atMs`, which is their born time. */
export function dropNotes(
  { config, storeHost }: Pick<BrokerContext, 'config' | 'storeHost'>,
  { group, queueId, topic }: GroupQueue,
  by: string,
  msgIds: readonly string[],
  atMs: number,
): InternalMessage[] {
  const keyLists: string[] = [];
  for (const id of msgIds.filter((one) => one.length <= MAX_KEYS_CHARS)) {
    if (keyLists.length === 0 || keyLists.at(-1)!.length + id.length >= MAX_KEYS_CHARS) keyLists.push(id);
    else keyLists[keyLists.length - 1] += ` ${id}`;
  }
  const ack = { ackOffset: -1, startOffset: -1, popTime: 0, group, topic, queueId, brokerName: config.brokerName };
  return keyLists.map((keys) => ({
    topic: reviveTopic(config.brokerClusterName),
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: atMs,
    bornHost: storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: Buffer.from(encodeAckMsg(ack)),
    properties: new Map([
      [PropertyName.TAGS, ACK_TAG],
      [PropertyName.KEYS, keys],
      [PropertyName.ORIGIN_GROUP, group],
      // The name of a user comes from the request, and must not add properties.
      [DROPPED_BY, by.replaceAll(/\p{Cc}/gu, ' ').slice(0, MAX_BY_CHARS)],
    ]),
    waitStoreMsgOK: true,
  }));
}

export interface Drop {
  readonly by: string;
  readonly atMs: number;
  readonly physicalOffset: number;
  /** Whether the note is younger than the drop's time, so that the log may have later deliveries before it. */
  readonly isBackdated: boolean;
}

/** Returns a group's latest drop among the records that the index has for a message's id. */
export function lastDrop(records: readonly StoredMessage[], group: string): Drop | undefined {
  const [note] = records
    .filter(({ properties }) => properties.has(DROPPED_BY) && properties.get(PropertyName.ORIGIN_GROUP) === group)
    .sort((a, b) => b.physicalOffset - a.physicalOffset);
  if (note === undefined) return undefined;
  const { bornTimestamp: atMs, physicalOffset, properties, storeTimestamp } = note;
  return { by: properties.get(DROPPED_BY)!, atMs, physicalOffset, isBackdated: atMs < storeTimestamp };
}
