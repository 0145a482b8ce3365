import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WireWriter } from '../../src/proxy/protocol/wire-writer.ts';
import { HeaderDecoder } from '../../src/proxy/transport/header-decoder.ts';
import { HeaderEncoder } from './grpc-headers.ts';

test('the proxy reads the right headers while request ids push them out of the table', () => {
  const encoder = new HeaderEncoder('me');
  const decoder = new HeaderDecoder();
  const out = new WireWriter();
  for (let call = 0; call < 1000; call++) {
    const method = call % 17 === 0 ? 'Heartbeat' : 'SendMessage';
    encoder.write(out.clear(), method, true);
    const headers = decoder.decode(out.bytes, 0, out.length);
    assert.deepEqual([headers[':path']?.split('/')[2], headers['x-mq-client-id']], [method, 'me']);
    assert.match(headers['grpc-timeout']!, /^\d{8}u$/);
  }
});
