// Turns messages of the protocol into bytes and back, with the protobuf library.

import protobuf from 'protobufjs';
import { bufferOf, type Clock, TimeSlice } from '../../common/index.ts';
import { PACKAGE } from './definition.ts';
import { SCHEMA } from './schema.ts';

/** Encodes and decodes one kind of message. */
export interface Codec<T> {
  /** @throws if the bytes are not a valid message of this type. */
  decode(bytes: Uint8Array): T;
  encode(message: T): Uint8Array;
}

const KEPT_WRITER_BYTES = 16 * 1024;

/** Reads 64-bit fields as JavaScript numbers, which are large enough to hold offsets and times exactly. */
class NumberReader extends protobuf.BufferReader {
  override int64(): protobuf.Long {
    // The library gives a number or a Long, depending on how the program has configured it.
    const value = super.int64() as protobuf.Long | number;
    return (typeof value === 'number' ? value : value.high * 2 ** 32 + (value.low >>> 0)) as never;
  }
}

/**
 * Has the library compile the code for the settings that every client begins with. It would otherwise do that in the turn
 * of the first request, which a crowd of clients has filled already.
 */
export async function prepareCodecs(clock: Clock): Promise<void> {
  const slice = new TimeSlice(clock);
  const types = new Set([SCHEMA.lookupType(`${PACKAGE}.Settings`)]);
  for (const type of types) {
    for (const { resolvedType } of type.setup().fieldsArray) {
      if (resolvedType instanceof protobuf.Type) types.add(resolvedType);
    }
    if (slice.step()) await slice.next();
  }
}

/** Returns the codec of a message by its name in the definition. */
export function codecOf<T>(name: string, packageName: string = PACKAGE): Codec<T> {
  const type = SCHEMA.lookupType(`${packageName}.${name}`);
  // A new writer would grow its buffer several times for each message.
  let spare: protobuf.Writer | undefined;
  return {
    decode: (bytes) => type.decode(new NumberReader(bufferOf(bytes))) as unknown as T,
    encode: (message) => {
      const writer = spare ?? new protobuf.BufferWriter();
      spare = undefined;
      const bytes = type.encode(message as Record<string, unknown>, writer).finish();
      if (bytes.length <= KEPT_WRITER_BYTES) spare = writer.reset();
      return bytes;
    },
  };
}
