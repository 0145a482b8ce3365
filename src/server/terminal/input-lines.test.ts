import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inputLines } from './input-lines.ts';

async function linesOf(bytes: Uint8Array, chunk: number): Promise<string[]> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += chunk) yield bytes.subarray(at, at + chunk);
  }
  const lines: string[] = [];
  for await (const line of inputLines(chunks())) lines.push(line.toString('latin1'));
  return lines;
}

const text = 'eins\nzwölf\n\n{"a":"\u2028"}\nend';
const utf8 = text.split('\n').map((line) => Buffer.from(line).toString('latin1'));
const bigEndian = Buffer.from(`\uFEFF${text}`, 'utf16le').swap16();

for (const [name, bytes, expected] of [
  ['UTF-8', Buffer.from(text), utf8],
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${text}\n`), utf8],
  ['Windows line ends', Buffer.from(text.replaceAll('\n', '\r\n')), utf8],
  ['lone carriage returns', Buffer.from(text.replaceAll('\n', '\r')), utf8],
  ['UTF-16 with a mark', Buffer.from(`\uFEFF${text}`, 'utf16le'), utf8],
  ['big-endian UTF-16', bigEndian, utf8],
  ['binary data', Buffer.from([8, 0, 18, 3, 10, 9, 0]), ['\b\0\x12\x03', '\t\0']],
  ['a legacy code page', Buffer.from('f\u00fcr\nx', 'latin1'), ['f\u00fcr', 'x']],
  ['nothing', Buffer.alloc(0), []],
  ['one character', Buffer.from('x'), ['x']],
] as const) {
  test(`lines of ${name} are whole, however they arrive`, async () => {
    for (const chunk of [1, 2, 3, 7, 1000]) assert.deepEqual(await linesOf(bytes, chunk), expected, `${chunk}`);
  });
}

test('a line is refused as soon as it passes the limit, and one at the limit is not', async () => {
  let pieces = 0;
  async function* input(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('12345678\r\n');
    while (++pieces < 100) yield Buffer.from('abcd');
  }
  const lines = inputLines(input(), 8);
  assert.equal(String((await lines.next()).value), '12345678');
  await assert.rejects(lines.next(), /maxMessageSize is 8/);
  assert.equal(pieces, 3);
});
