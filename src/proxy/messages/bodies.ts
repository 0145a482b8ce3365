// Body compression. gRPC clients support only gzip; remoting clients use zlib, LZ4 or zstd.

import { ReceivedMessage } from '../../client/index.ts';
import { type StoredMessage, SysFlag } from '../../message/index.ts';

/** Whether the body is one that a gRPC client sent compressed. */
export function isGzipped({ body, sysFlag }: StoredMessage): boolean {
  return (sysFlag & SysFlag.COMPRESSED) !== 0 && body[0] === 0x1f && body[1] === 0x8b;
}

/** Returns the decompressed body, or the stored bytes if decompression fails. */
export function plainBody(stored: StoredMessage): Uint8Array {
  if ((stored.sysFlag & SysFlag.COMPRESSED) === 0) return stored.body;
  try {
    return new ReceivedMessage(stored, { queue: { topic: stored.topic, brokerName: '', queueId: stored.queueId } })
      .body;
  } catch {
    return stored.body;
  }
}
