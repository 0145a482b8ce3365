// This is a file of numbered batches: u32 checksum, u32 length, then the batch with its number in the field `sequence`.

import { checksum } from '../database/index.ts';
import type { FileHandle } from '../file-system.ts';

const HEAD = 8;

export function framed(batch: Buffer, sequence: number): Buffer {
  const frame = Buffer.concat([Buffer.alloc(HEAD), batch]);
  frame.writeUInt32LE(batch.length, 4);
  frame.writeUInt32LE(sequence, HEAD);
  frame.writeUInt32LE(checksum(frame.subarray(4)));
  return frame;
}

/** Yields the batches before the first torn one. */
export function* wholeBatches(content: Uint8Array | undefined): Generator<{ batch: Buffer; sequence: number }> {
  for (let rest = Buffer.from(content ?? []); rest.length > HEAD;) {
    const end = HEAD + rest.readUInt32LE(4);
    if (end > rest.length || checksum(rest.subarray(4, end)) !== rest.readUInt32LE()) return;
    yield { batch: rest.subarray(HEAD, end), sequence: rest.readUInt32LE(HEAD) };
    rest = rest.subarray(end);
  }
}

export class BatchFile {
  readonly handle: FileHandle;
  #end: number;

  constructor(handle: FileHandle) {
    this.handle = handle;
    this.#end = handle.size();
  }

  append(batch: Buffer, sequence: number): void {
    const frame = framed(batch, sequence);
    this.handle.writeSync(frame, 0, frame.length, this.#end);
    this.#end += frame.length;
  }
}
