// Reads the bodies that `gantry produce` sends: the lines of standard input, or a whole file.

import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { encodingOfMark } from '../common/index.ts';
import { CommandFailure, inputLines } from '../server/terminal/index.ts';

/** The producer's default maxMessageSize. */
export const MAX_LINE_BYTES = 4_194_304;
/** Matches a line that opens a JSON object or array and cannot end it, such as `{`, `[{` or `{"id": 17,`. */
const OPENS_JSON = /^\s*[{[][\s{[]*(".*[{[,]\s*)?$/;
const SNIFFED_BYTES = 8192;
const BOTH_WAYS =
  'To send it as one message, use --file FILE, or "--file -". To send each line as a message, add --lines';

/** The input as a whole is refused, so this is no failure of one of its lines. */
export class RefusedInput extends CommandFailure {}

/**
 * Yields the lines of standard input that are not empty. Unless `isForced`, it refuses input that is plainly not a list of
 * messages. That is judged by its beginning, because the input may never end.
 */
export async function* bodyLines(isForced: boolean): AsyncGenerator<{ line: number; body: Buffer }> {
  if (process.stdin.isTTY === true) process.stderr.write('Type a message a line; Ctrl-D ends.\n');
  let [line, empty] = [0, 0];
  let isForeign = false;
  try {
    for await (const body of inputLines(isForced ? process.stdin : unlessBinary(process.stdin), MAX_LINE_BYTES)) {
      line++;
      if (body.length === 0) {
        empty++;
        continue;
      }
      if (!isForced && line === empty + 1 && OPENS_JSON.test(body.toString())) {
        throw new RefusedInput(`the input is formatted JSON, so nothing was sent. ${BOTH_WAYS}`);
      }
      if (!isForeign && !isUtf8(body)) {
        isForeign = true;
        process.stderr.write(`gantry: line ${line} is not UTF-8: such lines are sent byte for byte\n`);
      }
      yield { line, body };
    }
    if (line === 0) process.stderr.write('gantry: the input has no line, so nothing was sent\n');
  } catch (error) {
    throw error instanceof RefusedInput ? error : new LineFault(line + 1, error);
  } finally {
    if (empty > 0) process.stderr.write(`gantry: left out empty lines (${empty}): a message has at least one byte\n`);
  }
}

/** A line that cannot be read or sent. */
export class LineFault extends Error {
  readonly line: number;

  constructor(line: number, cause: unknown) {
    super(`line ${line}`, { cause });
    this.line = line;
  }
}

async function* unlessBinary(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let isFirst = true;
  for await (const chunk of stream) {
    if (isFirst && isBinary(chunk.subarray(0, SNIFFED_BYTES))) {
      throw new RefusedInput(`the input is binary, so nothing was sent. ${BOTH_WAYS}`);
    }
    isFirst = false;
    yield chunk;
  }
}

/** Text in an older encoding is not UTF-8 either, but has no control characters. */
function isBinary(head: Buffer): boolean {
  if (encodingOfMark(head) !== null) return false;
  const whole = head.subarray(0, head.findLastIndex((byte) => byte < 0x80) + 1);
  return head.includes(0) || (!isUtf8(whole) && head.some((byte) => byte < 0x09 || (byte > 0x0d && byte < 0x1a)));
}

/** Returns a file's bytes as they are. The name `-` means standard input. */
export async function fileBody(path: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of path === '-' ? process.stdin : createReadStream(path)) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > MAX_LINE_BYTES) throw new CommandFailure(`the body is too long, maxMessageSize is ${MAX_LINE_BYTES}`);
  }
  return Buffer.concat(chunks);
}
