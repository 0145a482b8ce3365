import { createRequire } from 'node:module';

/**
 * On most systems a thread gets at least this much stack. A deep call into RocksDB could overrun koffi's own 128 KiB.
 */
const ASYNC_STACK_BYTES = 1 << 20;

/** Loads the optional package koffi, which calls C functions. @throws if it is not installed. */
export function loadKoffi(): unknown {
  const koffi = createRequire(import.meta.url)('koffi') as { config(settings: object): void };
  try {
    koffi.config({ async_stack_size: ASYNC_STACK_BYTES });
  } catch {
    // Its settings are fixed once it has loaded a library.
  }
  return koffi;
}
