// The backup compresses large tables on Node's thread pool. A simulation never returns to the real event loop, so it
// would wait for that result for ever.

import { syncBuiltinESMExports } from 'node:module';
import zlib, { type ZlibOptions } from 'node:zlib';

type Done = (error: unknown, result?: Buffer) => void;

function inline(work: (bytes: Uint8Array, options: ZlibOptions) => Buffer) {
  return (bytes: Uint8Array, options: ZlibOptions, done: Done): void => {
    Promise.resolve()
      .then(() => work(bytes, options))
      .then((result) => done(null, result), done);
  };
}

/** Makes zlib's asynchronous functions work on this thread, until the returned function is called. */
export function compressWithoutThreads(): () => void {
  const { deflateRaw, deflateRawSync, inflateRaw, inflateRawSync } = zlib;
  const use = (functions: object): void => {
    Object.assign(zlib, functions);
    syncBuiltinESMExports();
  };
  use({ deflateRaw: inline(deflateRawSync), inflateRaw: inline(inflateRawSync) });
  return () => use({ deflateRaw, inflateRaw });
}
