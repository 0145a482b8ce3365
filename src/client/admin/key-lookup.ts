// Looks messages up by key on one broker, page by page, since one answer has at most maxMsgsNumBatch of them.
//
// A Gantry broker says below which physical offset the next page lies. Any other broker is asked again for the time up to
// the oldest message so far, which fails if more messages than one page have that time.

import { GantryError, timeText } from '../../common/index.ts';
import { decodeMessages, PropertyName, type StoredMessage } from '../../message/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from '../operations/admin-requests.ts';

/** The default of maxMsgsNumBatch. */
const PAGE = 64;
const MAX_BYTES = 256 * 1024 * 1024;

export interface KeyLookup {
  readonly topic: string;
  readonly key: string;
  /** Whether `key` is the id that a producer gave. */
  readonly isId?: boolean;
  readonly indexType?: string | undefined;
  readonly begin?: number | undefined;
  readonly end?: number | undefined;
  readonly maxNum?: number | undefined;
}

/**
 * Returns the newest `maxNum` messages, oldest first.
 * @throws GantryError RESPONSE if some cannot be fetched
 */
export async function messagesWithKey(
  requests: AdminRequests,
  address: string,
  lookup: KeyLookup,
): Promise<StoredMessage[]> {
  const { fault, messages } = await fetchPages(requests, address, lookup);
  if (fault !== undefined) throw new GantryError('RESPONSE', fault);
  return messages;
}

/** Returns as many of the newest `maxNum` messages as can be fetched, oldest first, and whether older ones are left out. */
export async function newestWithKey(
  requests: AdminRequests,
  address: string,
  lookup: KeyLookup & { readonly maxNum: number },
): Promise<{ messages: StoredMessage[]; isCut: boolean }> {
  const { maxNum } = lookup;
  const { fault, messages } = await fetchPages(requests, address, { ...lookup, maxNum: maxNum + 1 });
  return { messages: messages.slice(-maxNum), isCut: fault !== undefined || messages.length > maxNum };
}

/** `fault` says why older messages could not be fetched. */
async function fetchPages(
  requests: AdminRequests,
  address: string,
  lookup: KeyLookup,
): Promise<{ messages: StoredMessage[]; fault: string | undefined }> {
  const { begin = 0, end = Number.MAX_SAFE_INTEGER, isId = false, key, maxNum = Infinity, topic } = lookup;
  const what = `messages of ${topic} by key`;
  const indexType = isId ? 'U' : (lookup.indexType ?? 'K');
  const fields = { topic, key, indexType, _UNIQUE_KEY_QUERY: isId, beginTimestamp: begin, endTimestamp: end };
  const how = { what, allowed: [ResponseCode.QUERY_NOT_FOUND] };
  const seen = new Set<number>();
  const found: StoredMessage[] = [];
  const result = (fault?: string) => ({
    messages: found.sort((a, b) => a.physicalOffset - b.physicalOffset).slice(Math.max(0, found.length - maxNum)),
    fault,
  });
  let bytes = 0;
  for (let next = { gantryBelow: Number.MAX_SAFE_INTEGER, endTimestamp: end }; found.length < maxNum;) {
    const { body, ext } = await requests.ask(address, 'QUERY_MESSAGE', { ...fields, ...next, maxNum: PAGE }, how);
    const page = decodeMessages(body);
    const fresh = page.filter(({ physicalOffset }) => !seen.has(physicalOffset));
    for (const { physicalOffset } of fresh) seen.add(physicalOffset);
    found.push(...fresh.filter((message) => isWanted(message, lookup)));
    bytes += body.length;
    if (bytes > MAX_BYTES) return result(`the ${what} exceed 256 MiB; ask for fewer`);
    if (ext['gantryBelow'] !== undefined) {
      next = { ...next, gantryBelow: Number(ext['gantryBelow']) };
      if (next.gantryBelow <= 0) break;
      continue;
    }
    // Its limit may be below the default, so only a page without news shows the end.
    if (fresh.length > 0) {
      next = { ...next, endTimestamp: Math.min(...page.map(({ storeTimestamp }) => storeTimestamp)) };
      continue;
    }
    if (page.length < PAGE) break;
    const cause = `${address} returns only ${page.length} of the ${what} that were stored around ${timeText(next.endTimestamp)}`;
    return result(`${cause}; ask for at most ${found.length}, or for an earlier time`);
  }
  return result();
}

/** A Java broker compares only hashes, and times only to the second. */
function isWanted({ messageId, properties, storeTimestamp, topic }: StoredMessage, lookup: KeyLookup): boolean {
  const { begin = 0, end = Infinity, key } = lookup;
  if (topic !== lookup.topic || storeTimestamp < begin || storeTimestamp > end) return false;
  if (lookup.isId) return properties.get(PropertyName.UNIQ_KEY) === key;
  if (lookup.indexType === 'T') return properties.get(PropertyName.TAGS) === key;
  return messageId === key || properties.get(PropertyName.KEYS)?.split(' ').includes(key) === true;
}
