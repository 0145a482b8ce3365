import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJsonSettings } from './json-settings.ts';

test('a comment may stand behind the last comma, and strings keep what looks like either', () => {
  const text = '{\n  "url": "http://a/,}",\n  "port": 1, // the last one\n  /* "old": 2 */\n}';
  assert.deepEqual(
    parseJsonSettings(text, 'rmq-proxy.json').map(({ key, value, line }) => [key, value, line]),
    [
      ['url', 'http://a/,}', 2],
      ['port', '1', 3],
    ],
  );
});
