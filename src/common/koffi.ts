import { createRequire } from 'node:module';

/**
 * The stack size for asynchronous C calls. A deep call into RocksDB could overrun koffi's default of 128 KiB. On most
 * systems, a thread gets at least this much.
 */
const ASYNC_STACK_BYTES = 1 << 20;

/** Loads the optional package koffi, which calls C functions. @throws if it is not installed. */
export function loadKoffi(): unknown {
  const koffi = createRequire(import.meta.url)('koffi') as { config(settings: object): void };
  try {
    koffi.config({ async_stack_size: ASYNC_STACK_BYTES });
  } catch {
    // koffi refuses to change its settings once it has loaded a library.
  }
  return koffi;
}
