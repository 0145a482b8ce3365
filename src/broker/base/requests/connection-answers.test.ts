import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Channel, ResponseCode, SlabPool } from '../../../remoting/index.ts';
import { sendAnswer } from './connection-answers.ts';

test('late answers use the buffers of the pool, so that a flood of refusals leaves none to collect', () => {
  const slabs = new SlabPool(1 << 20);
  const buffers = new Set<ArrayBufferLike>();
  const texts: string[] = [];
  const send: Channel['send'] = (bytes, _answered, slab) => {
    buffers.add(bytes.buffer);
    texts.push(Buffer.from(bytes).toString());
    if (slab !== undefined) slabs.give(slab);
  };
  const channel = { slabs, send } as Channel;
  for (let opaque = 0; opaque < 3; opaque++) sendAnswer(channel, ResponseCode.SYSTEM_BUSY, opaque, `refusal ${opaque}`);
  assert.equal(buffers.size, 1);
  for (const [opaque, text] of texts.entries()) {
    assert.ok(text.includes(`"opaque":${opaque},"remark":"refusal ${opaque}"`));
  }
});
