// Flushes all column families as one step. Flushing one after another would let a crash leave them at different
// batches.

import {
  bind,
  type CApi,
  type CFunction,
  failure,
  type Koffi,
  newSlot,
  type Pointer,
  pointerArray,
  type SharedObject,
} from './c-api.ts';

/** A call that is ready to run, on the event loop or in a thread. */
export interface PreparedCall {
  fn: CFunction;
  args: unknown[];
  check(result: unknown): void;
}

export type FlushAll = (path: string, db: Pointer, handles: Pointer[]) => PreparedCall;

export function bindFlushAll(api: CApi, koffi: Koffi, file: SharedObject): FlushAll {
  const options = api.c.flushoptions_create();
  try {
    const fn = bind(file, 'rocksdb_flush_cfs', 'void ptr ptr mem int err');
    return (path, db, handles) => {
      const error = newSlot();
      return {
        fn,
        args: [db, options, pointerArray(handles), handles.length, error],
        check: () => api.check(path, error),
      };
    };
  } catch {
    return bindMethod(api, koffi, file, options);
  }
}

/** The linker's name for `Status DBImpl::Flush(const FlushOptions&, const std::vector<ColumnFamilyHandle*>&)`. */
const METHOD = '_ZN7rocksdb6DBImpl5FlushERKNS_12FlushOptionsERKSt6vectorIPNS_18ColumnFamilyHandleESaIS6_EE';

/**
 * Older libraries, such as Debian 12's, have this only as a C++ method. The memory layouts of those old versions are
 * fixed, so we can rely on them: a handle of the C API begins with the pointer to its object, and a vector is three
 * pointers.
 */
function bindMethod(api: CApi, koffi: Koffi, file: SharedObject, options: Pointer): FlushAll {
  // C++ returns a Status through memory. C does so only for a struct of more than 16 bytes, hence the padding.
  const status = koffi.struct({ code: 'uint8_t', text: 'uintptr_t', padding: 'uintptr_t' });
  const fn = file.func(METHOD, status, ['uintptr_t', 'uintptr_t', 'void *']);
  return (path, db, handles) => {
    const vector = pointerArray([0, 0, 0, ...handles.map((handle) => api.pointerAt(handle))]);
    vector[0] = koffi.address(vector.buffer) + 24n;
    vector.fill(vector[0] + BigInt(8 * handles.length), 1, 3);
    const check = ({ code, text }: { code: number; text: Pointer }): void => {
      if (code === 0) return;
      const reason = text === 0 ? `status ${code}` : api.textAt(text);
      api.c.free(text);
      throw failure(path, `a flush failed: ${reason}`);
    };
    return { fn, args: [api.pointerAt(db), options, vector], check };
  };
}
