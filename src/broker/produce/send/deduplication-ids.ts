// The rules for sends with a deduplication id. An id that cannot be honoured refuses its send, because the sender relies
// on it. send-deduplication.ts remembers the ids.

import { bufferOf, shellWord, viewOf } from '../../../common/index.ts';
import { BatchMember, PropertyBytes, PropertyTable, readBatchMember } from '../../../message/index.ts';
import { brokerOfId, ID_BROKERS_FIELD, idBrokersText } from '../../../protocol/index.ts';
import { type ExtFields, ResponseCode } from '../../../remoting/index.ts';
import { isTransactional } from './half-sends.ts';
import type { Refusal } from './send-outcome.ts';
import type { SendTopic } from './send-topics.ts';

const { DEDUPLICATION_ID, SHARDING_KEY } = PropertyBytes;
/** No property can contain this character, so the key of an id never equals a message's KEYS. */
const PAIR_END = '\u0002';

export const ID_IN_BATCH: Refusal = illegal('a batch cannot have deduplication ids; send its messages one by one');

/** Returns the key under which the window remembers the id in these properties. */
export function keyOfId(table: PropertyTable): Uint8Array {
  return Buffer.from(`${PAIR_END}${table.get(SHARDING_KEY) ?? ''}${PAIR_END}${table.get(DEDUPLICATION_ID)}`);
}

/** Returns why this broker cannot honour the id of a single message, or undefined. */
export function idRefusal(
  brokerName: string,
  { config, name }: SendTopic,
  table: PropertyTable,
): (Refusal & { fields?: ExtFields }) | undefined {
  if (isTransactional(table)) return illegal('a transactional message cannot have a deduplication id');
  if (config === undefined) {
    const command = `gantry topics create ${shellWord(name)} --deduplication true`;
    return illegal(
      `the topic ${name} does not exist, and a send with a deduplication id creates none; run "${command}"`,
    );
  }
  const brokers = config.idBrokers;
  if (brokers === undefined) {
    const command = `gantry topics set ${shellWord(name)} --deduplication true`;
    return illegal(`the topic ${name} does not accept deduplication ids; run "${command}"`);
  }
  // A sharding key chooses the broker.
  if (table.find(SHARDING_KEY) >= 0) return undefined;
  const owner = brokerOfId(brokers, table.get(DEDUPLICATION_ID)!);
  if (owner === brokerName) return undefined;
  // After this code, stock clients try another broker.
  return {
    code: ResponseCode.SYSTEM_ERROR,
    remark: `this deduplication id belongs to ${owner}; send the message there, or give it a sharding key`,
    fields: { [ID_BROKERS_FIELD]: idBrokersText(brokers) },
  };
}

/** The members are parsed only if the name of the property occurs somewhere in the body. */
export function hasMemberWithId(buffer: Uint8Array, start: number, end: number): boolean {
  const body = bufferOf(buffer).subarray(start, end);
  if (body.indexOf(DEDUPLICATION_ID.bytes) < 0) return false;
  const view = viewOf(body);
  const member = new BatchMember();
  const table = new PropertyTable();
  for (let at = 0; at < body.length && readBatchMember(view, at, body.length, member) === undefined; at = member.end) {
    table.read(body, member.propertiesStart, member.propertiesEnd);
    if (table.find(DEDUPLICATION_ID) >= 0) return true;
  }
  return false;
}

function illegal(remark: string): Refusal {
  return { code: ResponseCode.MESSAGE_ILLEGAL, remark };
}
