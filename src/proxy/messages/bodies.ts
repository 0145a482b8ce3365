// Decompresses bodies. gRPC clients support only gzip; remoting clients use zlib, LZ4 or zstd.
//
// A body that a gRPC client has labelled as GZIP keeps that label, and its bytes are not checked.

import { decompressBody } from '../../client/index.ts';
import { GantryError } from '../../common/index.ts';
import { type StoredMessage, SysFlag } from '../../message/index.ts';

/** A zlib stream usually begins with this byte. Its first two bytes, read as one number, are a multiple of 31. */
const ZLIB_FIRST_BYTE = 0x78;

/**
 * Returns whether a gRPC client has labelled the body as GZIP. The record of such a message says only that the body is
 * compressed, and names no method. Old remoting clients name no method either, and use zlib. So a body that looks like
 * zlib is assumed to come from such a client. As in RocketMQ, any other body is treated as GZIP, whatever its bytes
 * are.
 */
export function isGzipped(message: StoredMessage): boolean {
  const { body, sysFlag } = message;
  if ((sysFlag & SysFlag.COMPRESSED) === 0) return false;
  if (body[0] === 0x1f && body[1] === 0x8b) return true;
  if ((sysFlag & SysFlag.COMPRESSION_MASK) !== 0) return false;
  if (body[0] === ZLIB_FIRST_BYTE && (body[0] * 256 + body[1]!) % 31 === 0) return false;
  // A zlib stream with a smaller window begins with other bytes, which are also common in text. Only an attempt to
  // decompress the body can tell whether it is such a stream.
  return typeof plainBody(message) === 'string';
}

/** Returns the decompressed body, or a text that says why there is none. */
export function plainBody({ body, sysFlag }: StoredMessage, maxBytes?: number): Uint8Array | string {
  try {
    return decompressBody(body, sysFlag, maxBytes);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    return error.message;
  }
}
