// The quick ways of checking a signature must decide as node:crypto does.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import { silentLogger } from '../common/index.ts';
import { decodeFrame } from '../remoting/frame.ts';
import { type ExtFields, HeaderLayouts, HeaderView, type Request, signedFields } from '../remoting/index.ts';
import { MAX_TEXT_BYTES } from './native-sha1.ts';
import { loadNativeSha1, SignatureCheck, SigningKey } from './signature.ts';
import { SignedText } from './signed-text.ts';

const USER = { accessKey: 'shop', secretKey: 'secret' };
const KEY = new SigningKey(USER.secretKey);

const sha1 = loadNativeSha1(silentLogger);

function frameOf(fields: ExtFields, body: Uint8Array, rewrite = (json: string) => json): Buffer {
  const header = Buffer.from(rewrite(JSON.stringify({ code: 310, opaque: 7, version: 500, extFields: fields })));
  const frame = Buffer.concat([Buffer.alloc(4), header, body]);
  frame.writeInt32BE(header.length);
  return frame;
}

function requestOf(buffer: Buffer, layouts: HeaderLayouts): Request {
  const header = new HeaderView();
  const bodyStart = decodeFrame(buffer, 0, buffer.length, header, layouts);
  return { header, buffer, bodyStart, bodyEnd: buffer.length } as unknown as Request;
}

/** Checks the last frame with what was learned from the first one. All of them must have one layout. */
function passes(check: SignatureCheck, ...frames: Buffer[]): boolean {
  const layouts = new HeaderLayouts();
  for (const frame of frames) requestOf(frame, layouts);
  const first = requestOf(frames[0]!, layouts);
  const last = requestOf(frames.at(-1)!, layouts);
  const signed = SignedText.of(first.header);
  assert.ok(signed !== undefined && last.header.layout === first.header.layout);
  return check.passes(last, KEY, signed);
}

for (const [name, check, skip] of [
  ['with node:crypto', new SignatureCheck(), false],
  ['with native SHA-1', new SignatureCheck(sha1), sha1 === undefined && 'OpenSSL cannot be called here'],
] as const) {
  describe(name, { skip }, () => {
    test('a signature passes at every length of the padding, and only with its own body', () => {
      const around = (middle: number) => Array.from({ length: 140 }, (_, i) => middle - 70 + i);
      for (const size of [...around(71), ...around(256), ...around(MAX_TEXT_BYTES)]) {
        const body = Buffer.alloc(size, `${size}`);
        const frame = frameOf(signedFields(USER, { b: 'orders' }, body), body);
        assert.equal(passes(check, frame), true, `${size} bytes`);
        frame[frame.length - 1]! ^= 1;
        assert.equal(passes(check, frame), false, `${size} bytes`);
      }
    });

    test('values are signed as they are meant, whatever their escapes', async () => {
      const text = fc.string({ unit: fc.constantFrom('a', 'b', 'ö', '密', '😀', '"', '\\', '/', '\u0001', '\n') });
      const hex = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
      const escapeMore = (json: string) => json.replace(/[^ -~]|=/g, hex).replaceAll('/', '\\/');
      await fc.assert(
        fc.property(text, text, text, fc.boolean(), (a, z, body, escapesMore) => {
          const fields = signedFields(USER, { z, a }, Buffer.from(body));
          assert.ok(passes(check, frameOf(fields, Buffer.from(body), escapesMore ? escapeMore : undefined)));
        }),
      );
    });

    test('a later header of the same layout is checked with its own values and its own signature', () => {
      const body = Buffer.from('body');
      const first = signedFields(USER, { i: 'KEYS\u000112345\u0002' }, body);
      const second = signedFields(USER, { i: 'KEYS\u000112346\u0002' }, body);
      const later = (fields: ExtFields) => passes(check, frameOf(first, body), frameOf(fields, body));
      assert.equal(later(second), true);
      assert.equal(later({ ...second, Signature: first['Signature'] }), false);
      const good = String(second['Signature']);
      for (let i = 0; i < good.length; i++) {
        const Signature = `${good.slice(0, i)}${good[i] === 'A' ? 'B' : 'A'}${good.slice(i + 1)}`;
        assert.equal(later({ ...second, Signature }), false, `letter ${i}`);
      }
    });
  });
}
