// Splits a stream into lines of bytes. UTF-16, which Windows pipes use, becomes UTF-8; all else is unchanged. Node's
// readline doesn't fit: it also splits at U+2028, which JSON may contain.

import { ENCODING_BYTES, textEncoding } from '../../common/index.ts';

const LF = 0x0a;
const CR = 0x0d;
const UTF8_MARK = Buffer.from([0xef, 0xbb, 0xbf]);

/** Yields the lines without their ends, which are LF, CRLF or CR. */
export async function* inputLines(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  let afterCr = false;
  for await (const chunk of asUtf8(stream)) {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at];
      // The LF of a CRLF doesn't end another line.
      const endsLine = byte === CR || (byte === LF && !afterCr);
      afterCr = byte === CR;
      if (byte !== LF && byte !== CR) continue;
      if (endsLine)
        yield rest.length === 0 ? chunk.subarray(start, at) : Buffer.concat([rest, chunk.subarray(start, at)]);
      rest = Buffer.alloc(0);
      start = at + 1;
    }
    rest = Buffer.concat([rest, chunk.subarray(start)]);
  }
  if (rest.length > 0) yield rest;
}

async function* asUtf8(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  for await (const bytes of stream) {
    let chunk = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (head !== undefined) {
      chunk = Buffer.concat([head, chunk]);
      // Don't wait for more bytes after a short but complete line: a person may be typing.
      if (chunk.length < ENCODING_BYTES && chunk.at(-1) !== LF) {
        head = chunk;
        continue;
      }
      head = undefined;
      const encoding = textEncoding(chunk);
      if (encoding !== 'utf-8') decoder = new TextDecoder(encoding);
      else if (chunk.subarray(0, UTF8_MARK.length).equals(UTF8_MARK)) chunk = chunk.subarray(UTF8_MARK.length);
    }
    yield decoder === undefined ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }));
  }
  if (head !== undefined && head.length > 0) yield head;
}
