import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FieldError, type JsonObject } from '../common/index.ts';
import { loadSaved } from './json-file.ts';
import { MemoryFileSystem } from './memory-file-system.ts';
import { writeWhole } from './whole-file.ts';

const PATH = '/config/table.json';
const TEXT = '{\n\t"table":{\n\t\t"Zahlungen_é":{\n\t\t\t0:5\n\t\t}\n\t}\n}';
const TABLE = { table: { Zahlungen_é: { 0: 5 } } };

/** What is understood of a file, and what is said of it. */
function read(content: Uint8Array | string): { json: JsonObject | undefined; warnings: readonly string[] } {
  const fs = new MemoryFileSystem({ directories: ['/config'] });
  writeWhole(fs, PATH, content);
  const logger = new CollectingLogger();
  let json: JsonObject | undefined;
  loadSaved(fs, logger, PATH, (found) => {
    json = found;
    return undefined;
  });
  return { json, warnings: logger.texts('warn') };
}

const bigEndian = Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16();

for (const [name, content] of [
  ['a byte-order mark', `\ufeff${TEXT}`],
  ['line ends of Windows', TEXT.replaceAll('\n', '\r\n')],
  ['UTF-16 with a mark', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
  ['UTF-16, the high byte first', bigEndian],
  ['trailing commas', TEXT.replaceAll('}', ',}')],
  ['comments', TEXT.replace('"table"', '// the table\n/* of "offsets" */ "table"')],
  ['a long as Java writes it', TEXT.replace('5', '5L')],
  ['zeros behind it', `${TEXT}\0\0\0`],
] as const) {
  test(`a file as people and editors leave it: ${name}`, () => {
    const { json, warnings } = read(content);
    assert.deepEqual(json, TABLE);
    assert.deepEqual(warnings, []);
  });
}

test('a field that stands twice is named with its line, and the last one counts, as in RocketMQ', () => {
  const { json, warnings } = read('{"a":{"T":1,\n"U":2,\n"T":3}}');
  assert.deepEqual(json, { a: { T: 3, U: 2 } });
  assert.deepEqual(warnings, [`${PATH} line 3: "T" stands there again, and this one counts`]);
});

for (const [name, content, reason] of [
  ['a quote is missing', TEXT.replace('é"', 'é'), /not JSON at line 3, character 3: a string does not end/],
  ['a brace is missing', TEXT.slice(0, -2), /not JSON at line 6, character 3: a key was expected/],
  ['a code page', Buffer.from(TEXT, 'latin1'), /line 3: it is no UTF-8 text/],
] as const) {
  test(`a refusal names file, line and reason: ${name}`, () => {
    assert.throws(
      () => read(content),
      (error: Error) => error.message.startsWith(`${PATH} cannot be understood`) && reason.test(error.message),
    );
  });
}

test('a refusal names the line of a field that is wrong', () => {
  const fs = new MemoryFileSystem({ directories: ['/config'] });
  writeWhole(fs, PATH, '{"list":[{"perm":6},\n{"perm":6,\n"perm":"rw"}]}');
  const take = (json: JsonObject): undefined => {
    throw new FieldError((json['list'] as object[])[1]!, 'perm', 'a whole number');
  };
  assert.throws(() => loadSaved(fs, new CollectingLogger(), PATH, take), /line 3: field "perm" is not a whole number/);
});
