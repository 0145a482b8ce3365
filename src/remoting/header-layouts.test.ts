import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../common/index.ts';
import { HeaderLayouts } from './header-layouts.ts';
import { decodeJsonHeader } from './header-scanner.ts';
import { HeaderView } from './header-view.ts';

const random = new SeededRandom(7);
const digits = (count: number): string => String(random.int(10 ** count)).padStart(count, '1');

function header(opaque: number | string, fields: Record<string, string | number>): string {
  const ext = JSON.stringify(fields);
  return `{"code":310,"extFields":${ext},"flag":0,"language":"JAVA","opaque":${opaque},"serializeTypeCurrentRPC":"JSON","version":513}`;
}

function send(): string {
  const fields = {
    a: 'group',
    b: random.int(8) === 0 ? 'Other' : 'Topic',
    e: String(random.int(8)),
    g: `17959941${digits(5)}`,
    i: `KEYS\u0001${random.int(30) === 0 ? 'é"\\\n' : digits(6)}\u0002WAIT\u0001true\u0002`,
    k: 'false',
    ...(random.int(20) === 0 ? { n: 7 } : {}),
  };
  return header(random.int(2 ** 31), fields);
}

/** All that a view says, or what was thrown. */
function contents(text: Buffer, view: HeaderView, layouts?: HeaderLayouts): unknown {
  try {
    const bytes = Buffer.concat([Buffer.alloc(random.int(4), '"'), text, Buffer.from('"}')]);
    decodeJsonHeader(bytes, bytes.length - 2 - text.length, bytes.length - 2, view, layouts);
  } catch (error) {
    return (error as Error).message;
  }
  const { code, flag, language, opaque, remark, version } = view;
  const escaped = view.count < 0 ? [] : [...view.escaped.subarray(0, view.count)];
  return { code, flag, language, opaque, remark, version, escaped, ext: view.toObject() };
}

test('a header that is like an earlier one says what it would say by itself, also where a byte of it is damaged', () => {
  const layouts = new HeaderLayouts();
  const view = new HeaderView();
  let known = 0;
  for (let i = 0; i < 20_000; i++) {
    const text = Buffer.from(send());
    for (let damage = random.int(4) - 2; damage > 0; damage--) {
      const byte = random.int(2) === 0 ? '"\\,:{}\u0001 u0'.charCodeAt(random.int(11)) : random.int(256);
      text[random.int(text.length)] = byte;
    }
    assert.deepEqual(contents(text, view, layouts), contents(text, new HeaderView()), text.toString());
    if (view.layout !== undefined) known++;
  }
  assert.ok(known > 5_000, `${known} were known`);
});

test('what was found out about a layout is forgotten when one more of its bytes may differ', () => {
  const layouts = new HeaderLayouts();
  const view = new HeaderView();
  const decode = (e: string): void => void contents(Buffer.from(header(1234, { b: 'T', e })), view, layouts);
  decode('10');
  assert.equal(view.layout, undefined);
  decode('10');
  const layout = view.layout!;
  layout.notes = {};
  assert.deepEqual([layout.varies(0), layout.varies(1)], [false, false]);
  decode('12');
  assert.equal(view.layout, undefined);
  assert.equal(layout.notes, undefined);
  decode('15');
  assert.equal(view.layout, layout);
  assert.deepEqual([layout.varies(0), layout.varies(1)], [false, true]);
  assert.equal(view.get('e'), '15');
});

test('headers of one length and different shapes are all known', () => {
  const layouts = new HeaderLayouts();
  const view = new HeaderView();
  const texts = [header(1, { b: 'T9', e: '10' }), header(1, { b: 'T10', e: '9' })];
  const known = [...texts, ...texts].map(
    (text) => contents(Buffer.from(text), view, layouts) && view.layout !== undefined,
  );
  assert.deepEqual(known, [false, false, true, true]);
});

test('an interned name is the text of its field, however many names there are', () => {
  const view = new HeaderView();
  const layouts = new HeaderLayouts();
  const odd = ['', '订单', 'a"b', 'x'.repeat(300)];
  for (let i = 1; i < 30_000; i++) {
    const topic = odd[i % 100] ?? `T${random.int(12_000)}`;
    const bytes = Buffer.from(header(i, { topic }));
    decodeJsonHeader(bytes, 0, bytes.length, view, layouts);
    assert.equal(view.name('topic'), topic);
  }
  assert.throws(() => view.name('consumerGroup'), /<consumerGroup> is null/);
});
