// Messages of the protocol to bytes and back. The only file that knows the protobuf library.

import protobuf from 'protobufjs';
import { DEFINITION } from './definition.ts';

/** One kind of message. */
export interface Codec<T> {
  /** @throws if the bytes are not a valid message of this type. */
  decode(bytes: Uint8Array): T;
  encode(message: T): Uint8Array;
}

const PACKAGE = 'apache.rocketmq.v2';
const KEPT_WRITER_BYTES = 16 * 1024;

/** 64-bit fields become numbers: offsets and times are exact in them. */
protobuf.util.Long = undefined as never;
protobuf.configure();

const root = protobuf.parse(DEFINITION, new protobuf.Root()).root;

/** The codec of a message by its name in the definition. */
export function codecOf<T>(name: string): Codec<T> {
  const type = root.lookupType(`${PACKAGE}.${name}`);
  // A new writer would grow its buffer several times for each message.
  let spare: protobuf.Writer | undefined;
  return {
    decode: (bytes) => type.decode(bytes) as unknown as T,
    encode: (message) => {
      const writer = spare ?? protobuf.Writer.create();
      spare = undefined;
      const bytes = type.encode(message as Record<string, unknown>, writer).finish();
      if (bytes.length <= KEPT_WRITER_BYTES) spare = writer.reset();
      return bytes;
    },
  };
}
