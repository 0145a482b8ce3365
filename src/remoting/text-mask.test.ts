import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { viewOf } from '../common/index.ts';
import { TextMask } from './text-mask.ts';

test('a text matches only if it differs in free bytes, and those are plain', async () => {
  // Long runs of 0x00 and 0xff read as the doubles 0 and NaN. A change to 0x80 makes -0.
  const byte = fc.constantFrom(0x00, 0x22, 0x41, 0x5c, 0x80, 0xff);
  const runs = fc.array(fc.tuple(byte, fc.integer({ min: 1, max: 40 }), fc.boolean()), { minLength: 4 });
  const property = fc.property(runs, byte, (parts, other) => {
    const text = Buffer.concat(parts.map(([value, length, isFree]) => Buffer.alloc(length, isFree ? 0x41 : value)));
    const free = Buffer.concat(parts.map(([, length, isFree]) => Buffer.alloc(length, isFree ? 0xff : 0)));
    const mask = new TextMask(text, free);
    const isPlain = other > 0x22 && other !== 0x5c;
    for (let at = 0; at < text.length; at++) {
      const changed = Buffer.concat([Buffer.alloc(3), text]).fill(other, 3 + at, 4 + at);
      assert.equal(mask.matches(viewOf(changed), 3), other === text[at] || (free[at] !== 0 && isPlain), `byte ${at}`);
    }
  });
  await fc.assert(property, { seed: 1 });
});
