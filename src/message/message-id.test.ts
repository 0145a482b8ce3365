import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { createOffsetMessageId, decodeOffsetMessageId, hostField, IdsOfHost, OffsetMessageIds } from './index.ts';

test('the ids of many records are those of each, with commas between', async () => {
  for (const host of [hostField('192.168.0.1', 10_911), hostField('2001:db8::1', 65_535)]) {
    const ids = new OffsetMessageIds(host);
    await fc.assert(
      fc.property(fc.array(fc.maxSafeNat(), { maxLength: 20 }), (offsets) => {
        const text = Buffer.from(ids.write(offsets)).toString('latin1');
        assert.equal(text, offsets.map((offset) => createOffsetMessageId(host, offset)).join(','));
        if (offsets.length === 0) return;
        for (const [i, id] of text.split(',').entries()) assert.equal(decodeOffsetMessageId(id).offset, offsets[i]);
      }),
    );
  }
});

test('the ids of one host are the same in any order of their offsets', async () => {
  const host = hostField('10.0.0.1', 10_911);
  const ids = new IdsOfHost(host);
  await fc.assert(
    fc.property(fc.maxSafeNat(), fc.nat(70_000), (offset, back) => {
      for (const at of [offset, Math.max(0, offset - back)]) assert.equal(ids.at(at), createOffsetMessageId(host, at));
    }),
    { seed: 1 },
  );
});
