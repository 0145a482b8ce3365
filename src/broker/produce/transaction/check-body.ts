// Builds the message that a transaction check sends to a producer: the half message, encoded as a record of its real
// topic.

import { viewOf } from '../../../common/index.ts';
import { PropertyName, propertiesBytes, recordBytes, sysFlagWithHosts, writeRecord } from '../../../message/index.ts';
import { type InternalMessage, toPutRequest } from '../../base/internal-put.ts';

export type HalfPlace = { wroteOffset: number; queueOffset: number; storeTimestamp: number };

/** Returns the body of CHECK_TRANSACTION_STATE. `place` says where the half message is stored. */
export function checkBody(half: InternalMessage, storeHost: Uint8Array, place: HalfPlace): Uint8Array {
  const topic = half.properties.get(PropertyName.REAL_TOPIC) ?? half.topic;
  const queueId = Number(half.properties.get(PropertyName.REAL_QID) ?? half.queueId);
  const source = toPutRequest({ ...half, topic, queueId }, storeHost);
  const properties = propertiesBytes(source, false, false);
  const size = recordBytes(source, 1, properties);
  const bytes = new Uint8Array(size);
  const { queueOffset, wroteOffset, storeTimestamp } = place;
  const flags = sysFlagWithHosts(source);
  writeRecord(
    bytes,
    viewOf(bytes),
    0,
    source,
    flags,
    1,
    size,
    properties,
    false,
    queueOffset,
    wroteOffset,
    storeTimestamp,
  );
  return bytes;
}
