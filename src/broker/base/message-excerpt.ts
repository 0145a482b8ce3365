// Decides what a list shows of a message. The dashboard's rows and the filter of dead letters must agree on that.

import { decompressBody } from '../../client/index.ts';
import { attempt } from '../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';

const EXCERPT_LENGTH = 200;
/** A compressed body that unpacks to more than this has no preview. */
export const MAX_PREVIEWED_BYTES: number = 256 * 1024;

export interface Excerpt {
  readonly tag: string;
  readonly keys: string;
  /** The start of the body, if that is text. */
  readonly preview: string | undefined;
}

export function excerptOf({ body, properties, sysFlag }: StoredMessage): Excerpt {
  const property = (name: string): string => properties.get(name)?.slice(0, EXCERPT_LENGTH) ?? '';
  const bytes = attempt(() => decompressBody(body, sysFlag, MAX_PREVIEWED_BYTES));
  const preview = bytes && textOf(bytes, EXCERPT_LENGTH);
  return { tag: property(PropertyName.TAGS), keys: property(PropertyName.KEYS), preview };
}

/** Returns the start of a UTF-8 text without half a character at its end, or undefined if the bytes are not text. */
export function textOf(bytes: Uint8Array, maxBytes: number): string | undefined {
  return attempt(() =>
    new TextDecoder('utf-8', { fatal: true }).decode(bytes.subarray(0, maxBytes), {
      stream: bytes.length > maxBytes,
    }),
  );
}
