// A key that has unfinished messages in a queue: its state and its name.

import { javaStringHash } from '../../../../common/index.ts';

/** The number of a key's row in a KeyTable, from 1 on. Once the key has no unfinished message, the row is reused. */
export type OpenKey = number;

/** The state of a key's first unfinished message. The numbers are saved. */
export const KeyState = {
  /** It has not been delivered, or was given back unseen. */
  WAITING: 0,
  /** Its offset is not known yet. It is at `offset` or later. */
  SEARCHING: 1,
  DELIVERED: 2,
  /** It is delivered to a consumer that renews it for as long as its handler runs. */
  LEASED: 3,
  FAILED: 4,
} as const;
export type KeyState = (typeof KeyState)[keyof typeof KeyState];

const MAX_KEY_CHARS = 100;
/** No name is longer, with three bytes for a character and the hash of a long key. */
export const MAX_NAME_BYTES = 320;

/** The name of a key in UTF-8. It is a range of bytes, so that a scan needs no string for each message. */
export interface KeyName {
  bytes: Buffer;
  start: number;
  end: number;
}

/** A long key is shortened. If two keys then have the same name, they are ordered together, which is safe. */
export function keyName(key = ''): KeyName {
  const isLong = key.length > MAX_KEY_CHARS;
  const bytes = Buffer.from(isLong ? `${key.slice(0, MAX_KEY_CHARS)}…${javaStringHash(key) >>> 0}` : key);
  return { bytes, start: 0, end: bytes.length };
}

/** Returns the same name as `keyName` does for the decoded text of a stored key, which may be invalid UTF-8. */
export function storedKeyName(stored: KeyName): KeyName {
  const { bytes, end, start } = stored;
  let isPlain = end - start <= MAX_KEY_CHARS;
  for (let at = start; isPlain && at < end; at++) isPlain = bytes[at]! < 0x80;
  return isPlain ? stored : keyName(bytes.toString('utf8', start, end));
}
