// Writes long output to a TLS socket piece by piece.
//
// Node encrypts a whole write into one buffer, and the connection keeps that buffer for as long as it is open. So every
// client that has once got a message of 4 MB would cost 4 MB, which no budget counts.

import type { TLSSocket } from 'node:tls';

/** A shorter write goes whole, since each piece costs a turn of the event loop. */
const MAX_WHOLE_BYTES = 256 * 1024;
const PIECE_BYTES = 64 * 1024;

/** This is the encoding with which streams pass bytes on. Node's types lack it. */
const RAW = 'buffer' as BufferEncoding;

type Done = (error?: Error | null) => void;

export function writeInPieces(socket: TLSSocket): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev!.bind(socket);
  const inPieces = (chunks: Array<{ chunk: Buffer | string; encoding: BufferEncoding }>, done: Done): void => {
    const rest = chunks.map(({ chunk, encoding }) =>
      typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk,
    );
    let index = 0;
    const next: Done = (error) => {
      if (error || index === rest.length) return done(error);
      const bytes = rest[index]!;
      if (bytes.length <= PIECE_BYTES) index++;
      else rest[index] = bytes.subarray(PIECE_BYTES);
      write(bytes.subarray(0, PIECE_BYTES), RAW, next);
    };
    next();
  };
  socket._write = (chunk, encoding, done) => {
    if (chunk.length <= MAX_WHOLE_BYTES) write(chunk, encoding, done);
    else inPieces([{ chunk, encoding }], done);
  };
  socket._writev = (chunks, done) => {
    if (chunks.reduce((sum, { chunk }) => sum + chunk.length, 0) <= MAX_WHOLE_BYTES) writev(chunks, done);
    else inPieces(chunks, done);
  };
}
