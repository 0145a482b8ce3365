// Splits a stream into lines of bytes. UTF-16 with its mark, which Windows pipes use, becomes UTF-8; all else is unchanged. Node's
// readline doesn't fit: it also splits at U+2028, which JSON may contain.

import { encodingOfMark, GantryError, MARK_BYTES } from '../../common/index.ts';

const LF = 0x0a;
const CR = 0x0d;

/**
 * Yields the lines without their ends, which are LF, CRLF or CR.
 * @throws GantryError MESSAGE as soon as a line has more than `maxBytes`.
 */
export async function* inputLines(
  stream: AsyncIterable<Uint8Array>,
  maxBytes: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<Buffer> {
  let parts: Buffer[] = [];
  let length = 0;
  const append = (part: Buffer): void => {
    parts.push(part);
    length += part.length;
    if (length > maxBytes) throw new GantryError('MESSAGE', `the body is too long, maxMessageSize is ${maxBytes}`);
  };
  let afterCr = false;
  for await (const chunk of asUtf8(stream)) {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at];
      // The LF of a CRLF doesn't end another line.
      const endsLine = byte === CR || (byte === LF && !afterCr);
      afterCr = byte === CR;
      if (byte !== LF && byte !== CR) continue;
      append(chunk.subarray(start, at));
      if (endsLine) yield parts.length === 1 ? parts[0]! : Buffer.concat(parts);
      parts = [];
      length = 0;
      start = at + 1;
    }
    append(chunk.subarray(start));
  }
  if (length > 0) yield Buffer.concat(parts);
}

async function* asUtf8(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  for await (const bytes of stream) {
    let chunk = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (head !== undefined) {
      chunk = Buffer.concat([head, chunk]);
      // Don't wait for more bytes after a short but complete line: a person may be typing.
      if (chunk.length < MARK_BYTES && chunk.at(-1) !== LF) {
        head = chunk;
        continue;
      }
      head = undefined;
      const encoding = encodingOfMark(chunk);
      if (encoding === 'utf-8') chunk = chunk.subarray(MARK_BYTES);
      else if (encoding !== null) decoder = new TextDecoder(encoding);
    }
    yield decoder === undefined ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }));
  }
  if (head !== undefined && head.length > 0) yield head;
}
