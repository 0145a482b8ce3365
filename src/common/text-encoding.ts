// Turns the files that people edit into text, by the Encoding Standard: UTF-8, or what a byte order mark says.

export { getBOMEncoding as encodingOfMark, legacyHookDecode as decodeText } from '@exodus/bytes/encoding-lite.js';

/** `encodingOfMark` looks at this many bytes. */
export const MARK_BYTES = 3;
