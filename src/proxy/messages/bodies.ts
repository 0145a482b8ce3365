// Decompresses bodies. gRPC clients support only gzip; remoting clients use zlib, LZ4 or zstd.

import { decompressBody } from '../../client/index.ts';
import { GantryError } from '../../common/index.ts';
import { type StoredMessage, SysFlag } from '../../message/index.ts';

/** Returns whether the body is one that a gRPC client sent compressed. */
export function isGzipped({ body, sysFlag }: StoredMessage): boolean {
  return (sysFlag & SysFlag.COMPRESSED) !== 0 && body[0] === 0x1f && body[1] === 0x8b;
}

/** Returns the decompressed body, or a text that says why there is none. */
export function plainBody({ body, sysFlag }: StoredMessage): Uint8Array | string {
  try {
    return decompressBody(body, sysFlag);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    return error.message;
  }
}
