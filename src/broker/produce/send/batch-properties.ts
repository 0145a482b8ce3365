// Copies the properties of a batch to each of its messages; a message's own value wins. Unlike Gantry, RocketMQ drops
// the batch's properties.

import { viewOf } from '../../../common/index.ts';
import {
  type BatchInput,
  BatchMember,
  encodeBatch,
  PropertyName,
  parsePropertyBytes,
  RESERVED_PROPERTIES,
  readBatchMember,
} from '../../../message/index.ts';

/** These reserved names describe the message itself, not how it is sent. */
const OF_MESSAGES = new Set<string>([PropertyName.KEYS, PropertyName.TAGS]);
const PAIR_END = 0x02;

/**
 * Returns `body` with the properties of `own` added to each message, or undefined if there are none, or the batch is
 * invalid.
 */
export function withBatchProperties(own: ReadonlyMap<string, string>, body: Uint8Array): Uint8Array | undefined {
  const shared = [...own].filter(([name]) => !RESERVED_PROPERTIES.has(name) || OF_MESSAGES.has(name));
  if (shared.length === 0) return undefined;
  const view = viewOf(body);
  const member = new BatchMember();
  const members: BatchInput[] = [];
  for (let at = 0; at < body.length; at = member.end) {
    // An invalid batch is passed on unchanged. The store refuses it and gives the reason.
    if (readBatchMember(view, at, body.length, member) !== undefined) return undefined;
    const { flag, bodyStart, bodyEnd, propertiesStart, propertiesEnd } = member;
    const known = parsePropertyBytes(body, propertiesStart, propertiesEnd);
    const isOpen = propertiesEnd > propertiesStart && body[propertiesEnd - 1] !== PAIR_END;
    let added = isOpen ? '\u0002' : '';
    for (const [name, value] of shared) if (!known.has(name)) added += `${name}\u0001${value}\u0002`;
    const properties = Buffer.concat([body.subarray(propertiesStart, propertiesEnd), Buffer.from(added)]);
    members.push({ flag, body: body.subarray(bodyStart, bodyEnd), properties });
  }
  return encodeBatch(members);
}
