// Keeps each Chinese page in step with its English original, in all that can be compared without reading Chinese.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { codeLinesOf, linksOf, matches, pagesBelow, proseOf, read, spansOf, targetOf } from './pages.test.support.ts';

const ORIGINALS = [
  'README.md',
  ...pagesBelow('docs/start'),
  'docs/concepts/guarantees.md',
  'docs/reference/message-loss.md',
];

const translationOf = (page: string): string =>
  page === 'README.md' ? 'README.zh-CN.md' : page.replace('docs/', 'docs/zh/');
const originalOf = (page: string): string => page.replace('.zh-CN', '').replace('docs/zh/', 'docs/');

/** What must be equal. Lists are sorted where a translation may change the order of a sentence. */
const ASPECTS: Record<string, (page: string) => string[]> = {
  // A shell comment is translated, unless its arrow shows output.
  code: (page) => codeLinesOf(page).map((line) => line.replace(/ +# (?!→).*/, '')),
  names: (page) => spansOf(page).sort(),
  figures: (page) => matches(proseOf(page).replace(/\]\([^)]*\)/g, ''), /(\d+(?:[.,]\d+)*)/g).sort(),
  footnotes: (page) => matches(read(page), /(\[\^[\w-]+\]|"[^"\n]+")/g),
  structure: (page) => matches(proseOf(page), /^(#+ |\||- |\d\. )/gm),
  links: (page) => {
    const targets = new Set(linksOf(page).map((link) => originalOf(targetOf(link, page))));
    return [...targets].filter((target) => target !== originalOf(page)).sort();
  },
};

test('every Chinese page has an original, and every page of Start a translation', () => {
  assert.deepEqual(['README.zh-CN.md', ...pagesBelow('docs/zh')].sort(), ORIGINALS.map(translationOf).sort());
});

for (const original of ORIGINALS) {
  const translation = translationOf(original);
  test(`${translation} is marked as model-translated, and has the commands and figures of ${original}`, () => {
    assert.match(read(translation), /^> .*model-translated/m);
    for (const [aspect, of] of Object.entries(ASPECTS)) {
      assert.deepEqual({ [aspect]: of(translation) }, { [aspect]: of(original) });
    }
  });
}
