import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { parseProperties } from '../../../message/index.ts';
import { RecordProperties } from './record-properties.ts';

test('the ranges are those of the values that a full reading finds, wherever the text lies', () => {
  const random = new SeededRandom(5);
  const pick = (texts: readonly string[]): string => texts[random.int(texts.length)]!;
  const properties = new RecordProperties();
  for (let i = 0; i < 20_000; i++) {
    let text = '';
    for (let pairs = random.int(7); pairs > 0; pairs--) {
      text +=
        pick(['TAGS', 'KEYS', 'UNIQ_KEY', 'DELAY', 'INNER_NUM', 'CLUSTER', 'X', '']) + pick(['\u0001', '\u0001', '']);
      text += 'v'.repeat(random.int(9)) + pick(['', '', '\u0001z', '\u0003']) + pick(['\u0002', '\u0002', '']);
    }
    const before = random.int(5);
    const bytes = Buffer.from(`${'\u0002'.repeat(before)}${text}${'\u0002'.repeat(random.int(4))}`);
    properties.scan(bytes, before, before + text.length);
    const { delayEnd, delayStart, keysEnd, keysStart, tagsEnd, tagsStart, uniqKeyEnd, uniqKeyStart } = properties;
    const found = [tagsStart, tagsEnd, keysStart, keysEnd, uniqKeyStart, uniqKeyEnd, delayStart, delayEnd];
    const values = [0, 2, 4, 6].map((at) => bytes.toString('latin1', found[at], found[at + 1]));
    const all = parseProperties(text);
    const expected = ['TAGS', 'KEYS', 'UNIQ_KEY', 'DELAY'].map((name) => all.get(name) ?? '');
    assert.deepEqual(values, expected, JSON.stringify(text));
    assert.ok(properties.hasInner || !all.has('INNER_NUM'), JSON.stringify(text));
  }
});
