// Checks that each statement of the guarantees and of the list of losses has a footnote that names an existing test.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { matches, read } from './pages.test.support.ts';

const FOOTNOTE = /^\[\^([\w-]+)\]: (.*)/gm;
const pages = ['docs/concepts/guarantees.md', 'docs/reference/message-loss.md'].map(read).map((page) => ({
  footnotes: Array.from(page.matchAll(FOOTNOTE), ([, name, text]) => ({ name: name!, text: text! })),
  body: page.replace(FOOTNOTE, ''),
}));

/** These footnotes describe an open fault or a known limit, and say that no test reproduces them. */
const UNTESTED = ['java', 'members', 'open'];

test('every item, every row, and every cell of the table of failures has a footnote', () => {
  const body = pages.map((page) => page.body).join('');
  const rows = matches(body, /^(\| .*)\n(?!\|-)/gm);
  const cells = rows.map((row) => row.split('|').slice(2, -1)).filter((cells) => cells.length > 1);
  const statements = [...matches(body, /^- (.*)/gm), ...rows, ...cells.flat()];
  assert.ok(cells.length > 5);
  assert.deepEqual(
    statements.filter((statement) => !statement.includes('[^')),
    [],
  );
});

test('every footnote is defined and used', () => {
  for (const { body, footnotes } of pages) {
    assert.deepEqual(new Set(matches(body, /\[\^([\w-]+)\]/g)), new Set(footnotes.map(({ name }) => name)));
  }
});

test('every footnote quotes the title of a test in the file that it names', () => {
  const missing: string[] = [];
  for (const { name, text } of pages.flatMap((page) => page.footnotes)) {
    const cited = Array.from(text.matchAll(/`(\S+\.test\.ts)`: ([^;]+)/g));
    assert.equal(cited.length === 0, UNTESTED.includes(name), name);
    for (const [, file, quotes] of cited) {
      const titles = matches(read(file!), /\b(?:test|it|scenario)\(\s*(['"`].*)/g);
      const wanted = matches(quotes!, /"([^"]+)"/g);
      assert.ok(wanted.length > 0, name);
      for (const words of wanted) if (!titles.some((title) => title.includes(words))) missing.push(`${file}: ${words}`);
    }
  }
  assert.deepEqual(missing, []);
});
