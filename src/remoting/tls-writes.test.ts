import assert from 'node:assert/strict';
import { Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { writeInPieces } from './tls-writes.ts';

test('long output reaches TLS in short pieces and in order, also when it has queued up', async () => {
  const writes: Buffer[] = [];
  const socket = new Writable({
    write(chunk: Buffer, _, done) {
      writes.push(chunk);
      setImmediate(done);
    },
    writev(chunks, done) {
      writes.push(Buffer.concat(chunks.map(({ chunk }) => chunk)));
      setImmediate(done);
    },
  });
  writeInPieces(socket as TLSSocket);
  const chunks = [4_000_000, 10, 65_536, 300_000].map((length, i) => Buffer.alloc(length, `${i}abcde`));
  for (const chunk of chunks) socket.write(chunk);
  await finished(socket.end());
  assert.ok(Buffer.concat(writes).equals(Buffer.concat(chunks)));
  assert.equal(Math.max(...writes.map(({ length }) => length)), 65_536);
});
