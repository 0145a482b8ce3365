// Our own readers of sends and acknowledgements must agree with the protobuf library on damaged requests: on whether
// they can be read, and on what they say.

import assert from 'node:assert/strict';
import protobuf from 'protobufjs';
import { codecOf } from '../../src/proxy/protocol/codec.ts';
import { PACKAGE } from '../../src/proxy/protocol/definition.ts';
import { readAckRequest, readSendRequest } from '../../src/proxy/protocol/hot-requests.ts';
import { SCHEMA } from '../../src/proxy/protocol/schema.ts';
import { Text } from '../../src/proxy/protocol/text.ts';
import { WireReader } from '../../src/proxy/protocol/wire-reader.ts';
import type { Dice } from './dice.ts';

const TEXTS = ['', 'a', 'orders', 'größer', '🚀', 'x'.repeat(130)];
const NUMBERS = [0, 1, -1, 127, 128, 2 ** 31 - 1, -(2 ** 31)];
/** The faults that WireReader reports. Any other error would be a mistake of its own. */
const OWN_FAULT = /before the end of its message$|^a text is not valid UTF-8$/;

type Tree = Record<string, unknown>;

/** A message with random values in most of its fields. */
function randomMessage(dice: Dice, type: protobuf.Type): Tree {
  const valueFor = ({ resolvedType, type: kind }: protobuf.Field): unknown => {
    if (resolvedType instanceof protobuf.Type) return randomMessage(dice, resolvedType);
    if (kind === 'string') return dice.pick(TEXTS);
    if (kind === 'bytes') return dice.bytes(dice.int(20));
    return kind === 'int64' ? dice.pick(NUMBERS) * dice.pick([1, 2 ** 20]) : dice.pick(NUMBERS);
  };
  const message: Tree = {};
  for (const field of type.fieldsArray.filter(() => !dice.oneIn(4))) {
    if (field.map) message[field.name] = Object.fromEntries(dice.times(3, () => [dice.pick(TEXTS), valueFor(field)]));
    else message[field.name] = field.repeated ? dice.times(4, () => valueFor(field)) : valueFor(field);
  }
  return message;
}

/** Compares each field that we read. Ours has the system properties in the message itself, and defaults for nulls. */
function assertSame(ours: unknown, theirs: unknown, path: string): void {
  if (ours instanceof Text) assert.equal(String(ours), theirs ?? '', path);
  else if (ours instanceof Uint8Array) assert.deepEqual([...ours], [...(theirs as Uint8Array)], path);
  else if (ours instanceof Map || ours === undefined) {
    const pairs = [...(ours?.values() ?? [])].map(({ name, value }) => [String(name), String(value)]);
    assert.deepEqual(Object.fromEntries(pairs), { ...(theirs as Tree) }, path);
  } else if (Array.isArray(ours)) {
    assert.equal(ours.length, (theirs as unknown[] | undefined)?.length ?? 0, path);
    for (const [i, item] of ours.entries()) assertSame(item, (theirs as unknown[])[i], `${path}[${i}]`);
  } else if (typeof ours === 'object' && ours !== null) {
    const tree = theirs as Tree;
    const system = tree['systemProperties'] as Tree | null | undefined;
    for (const [name, value] of Object.entries(ours)) {
      const wanted = name === 'hasSystemProperties' ? Boolean(system) : name in tree ? tree[name] : system?.[name];
      assertSame(value, wanted, `${path}.${name}`);
    }
  } else assert.equal(ours, theirs ?? (typeof ours === 'number' ? 0 : null), path);
}

function attempt<T>(read: () => T): T | Error {
  try {
    return read();
  } catch (error) {
    return error as Error;
  }
}

const READERS = [
  { name: 'SendMessageRequest', read: readSendRequest },
  { name: 'AckMessageRequest', read: readAckRequest },
].map(({ name, read }) => ({ name, read, codec: codecOf<Tree>(name) }));

/** Returns whether the damaged request was refused. */
export function fuzzProtobuf(dice: Dice): boolean {
  const { codec, name, read } = dice.pick(READERS);
  const type = SCHEMA.resolveAll().lookupType(`${PACKAGE}.${name}`);
  const compare = (bytes: Buffer): boolean => {
    const chunk = Buffer.concat([dice.bytes(3), bytes, dice.bytes(3)]);
    const ours = attempt(() => read(new WireReader(chunk, 3, 3 + bytes.length)));
    const theirs = attempt(() => codec.decode(bytes));
    const verdicts = `${bytes.toString('hex')}: we say ${ours}, the library says ${theirs}`;
    assert.equal(ours instanceof Error, theirs instanceof Error, verdicts);
    if (ours instanceof Error) assert.match(ours.message, OWN_FAULT);
    else assertSame(ours, theirs, `${bytes.toString('hex')}: ${name}`);
    return ours instanceof Error;
  };
  // Two messages in a row are one message, with their fields merged.
  const bytes = Buffer.concat([0, 1].map(() => Buffer.from(codec.encode(randomMessage(dice, type)))));
  assert.equal(compare(bytes), false);
  return compare(dice.damaged(bytes));
}
