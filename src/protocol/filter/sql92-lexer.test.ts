import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Kind, tokenAt } from './sql92-lexer.ts';

/** A letter for each value of `Kind`. */
const LETTERS = '........NAOBITFUSCWEdf.si=!>g<l(,)+-';

/** Returns a letter and the text of each token. An invalid token is a question mark, and ends the list. */
function tokensOf(text: string): { letters: string; images: string[] } {
  const images: string[] = [];
  let letters = '';
  for (let at = 0; ;) {
    const token = tokenAt(text, at);
    if (token.kind === Kind.EOF) return { letters, images };
    if (token.kind === Kind.NOTHING) return { letters: `${letters}?`, images };
    letters += LETTERS[token.kind]!;
    images.push(token.image);
    at = token.at + token.image.length;
  }
}

test('keywords are tokens whatever their case, and blanks and comments are skipped', () => {
  const text = "not a1 >= -1.5e3 -- to the end of the line\r\nAnd b_$ <>/* here */'it''s' OR 01 BETWEEN 2L";
  assert.deepEqual(tokensOf(text), {
    letters: 'Nig-fAi!sOddBd',
    images: ['not', 'a1', '>=', '-', '1.5e3', 'And', 'b_$', '<>', "'it''s'", 'OR', '0', '1', 'BETWEEN', '2L'],
  });
  assert.deepEqual(tokensOf(' /**/ '), { letters: '', images: [] });
  assert.equal(
    tokensOf('= <= < ( , ) + IN TRUE false NULL IS CONTAINS StartsWith ENDSWITH .5 5.').letters,
    '=l<(,)+ITFUSCWEff',
  );
});

test('behind a place where no token begins nothing is looked at', () => {
  assert.deepEqual(tokensOf('a # b'), { letters: 'i?', images: ['a'] });
  for (const text of ["'x", '/* no end', '.', '\u00a0', '!', '"x"']) assert.match(tokensOf(text).letters, /^\?$/, text);
  assert.equal(tokensOf('-- no end').letters, '--ii');
});

test('a text with two quotes and no end is the longest one that has an end, as it is for RocketMQ', () => {
  assert.deepEqual(tokensOf("'x'' b"), { letters: 's?', images: ["'x'"] });
  assert.deepEqual(tokensOf("'x''y''z"), { letters: 's?', images: ["'x''y'"] });
});
