// Copies the properties of a batch to each of its messages; a message's own value wins. Unlike Gantry, RocketMQ drops
// the batch's properties.

import { viewOf } from '../../../common/index.ts';
import {
  BatchMember,
  type NameBytes,
  nameBytes,
  PropertyName,
  PropertyTable,
  RESERVED_PROPERTIES,
  readBatchMember,
} from '../../../message/index.ts';

/** These reserved names describe the message itself, not how it is sent. */
const OF_MESSAGES = new Set<string>([PropertyName.KEYS, PropertyName.TAGS]);
const PAIR_END = 0x02;

/** Scratch space for one member. */
const member = new BatchMember();
const known = new PropertyTable();

/**
 * Returns `body` with the properties of `own` added to each message, or undefined if no message lacks one, or the batch
 * is invalid.
 */
export function withBatchProperties(own: ReadonlyMap<string, string>, body: Uint8Array): Uint8Array | undefined {
  const shared: Shared[] = [];
  for (const [name, value] of own) {
    if (RESERVED_PROPERTIES.has(name) && !OF_MESSAGES.has(name)) continue;
    shared.push({ name: nameBytes(name), pair: Buffer.from(`${name}\u0001${value}\u0002`) });
  }
  if (shared.length === 0) return undefined;
  const view = viewOf(body);
  let added = 0;
  for (let at = 0; at < body.length; at = member.end) {
    // An invalid batch is passed on unchanged. The store refuses it and gives the reason.
    if (readBatchMember(view, at, body.length, member) !== undefined) return undefined;
    added = addMissing(shared, body, undefined, added);
  }
  if (added === 0) return undefined;
  const target = Buffer.allocUnsafe(body.length + added);
  const targetView = viewOf(target);
  for (let at = 0, to = 0; at < body.length; at = member.end) {
    readBatchMember(view, at, body.length, member);
    target.set(body.subarray(at, member.end), to);
    const shift = to - at;
    const end = addMissing(shared, body, target, member.end + shift);
    targetView.setInt32(to, end - to);
    targetView.setInt16(member.bodyEnd + shift, end - shift - member.propertiesStart);
    to = end;
  }
  return target;
}

interface Shared {
  readonly name: NameBytes;
  readonly pair: Uint8Array;
}

/** Writes the pairs that `member` lacks to `target[at...]`, and returns their end. Without a target it only counts. */
function addMissing(shared: readonly Shared[], body: Uint8Array, target: Uint8Array | undefined, at: number): number {
  const { propertiesStart, propertiesEnd } = member;
  known.read(body, propertiesStart, propertiesEnd);
  const isOpen = propertiesEnd > propertiesStart && body[propertiesEnd - 1] !== PAIR_END;
  let to = at;
  for (const { name, pair } of shared) {
    if (known.find(name) >= 0) continue;
    if (isOpen && to === at) {
      if (target !== undefined) target[to] = PAIR_END;
      to++;
    }
    target?.set(pair, to);
    to += pair.length;
  }
  return to;
}
