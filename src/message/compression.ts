// Producers compress large bodies and consumers decompress them. Brokers store the bytes as they come.
// The bits 0x700 of the sysFlag say which kind of compression was used.

import { promisify } from 'node:util';
import * as zlib from 'node:zlib';
import { checkArgument, errorText, GantryError, is } from '../common/index.ts';
import { SysFlag } from './layout.ts';
import { decodeLz4Frame } from './lz4-frame.ts';

const deflate = promisify(zlib.deflate);

/** As in RocketMQ, bodies are compressed at this level. */
const LEVEL = 5;
/** Smaller bodies are compressed faster on the event loop than in the thread pool. */
export const ASYNC_COMPRESSION_BYTES = 65_536;
/** This limits the memory for a body that inflates enormously. By default, a compressed body has at most 4 MiB. */
const MAX_INFLATED_BYTES = 256 * 1024 * 1024;

/** The sysFlag bits for bodies from `compressBody`. */
export const COMPRESSED_ZLIB: number = SysFlag.COMPRESSED | SysFlag.COMPRESSION_ZLIB;

export async function compressBody(body: Uint8Array): Promise<Uint8Array> {
  if (body.length < ASYNC_COMPRESSION_BYTES) return zlib.deflateSync(body, { level: LEVEL });
  return await deflate(body, { level: LEVEL });
}

/**
 * Decompresses a stored body. Bodies that are not compressed come back as they are.
 * @throws GantryError MESSAGE for unknown kinds and for damaged bytes.
 */
export function decompressBody(body: Uint8Array, sysFlag: number, maxBytes: number = MAX_INFLATED_BYTES): Uint8Array {
  checkArgument('body', body, is.bytes);
  checkArgument('sysFlag', sysFlag, is.finite);
  if ((sysFlag & SysFlag.COMPRESSED) === 0 || body.length === 0) return body;
  const kind = sysFlag & SysFlag.COMPRESSION_MASK;
  try {
    switch (kind) {
      // Old producers write no kind. They use only zlib.
      case 0:
      case SysFlag.COMPRESSION_ZLIB:
        return zlib.inflateSync(body, { maxOutputLength: maxBytes });
      case SysFlag.COMPRESSION_ZSTD:
        return zlib.zstdDecompressSync(body, { maxOutputLength: maxBytes });
      case SysFlag.COMPRESSION_LZ4:
        return decodeLz4Frame(body, maxBytes);
      default:
        break;
    }
  } catch (error) {
    throw new GantryError('MESSAGE', `the body cannot be decompressed: ${errorText(error)}`, { cause: error });
  }
  throw new GantryError('MESSAGE', `the body is compressed in an unknown way (sysFlag 0x${sysFlag.toString(16)})`);
}
