/**
 * Calls `attempt` until it returns true. An attempt that returns false has begun a read from disk, and calls `ready`
 * when that read is done. If all data is in memory, the first attempt succeeds.
 */
export async function repeated(attempt: (ready: (error?: Error) => void) => boolean): Promise<void> {
  for (;;) {
    let told: ((error?: Error) => void) | undefined;
    const ready = new Promise<void>((resolve, reject) => {
      told = (error) => (error === undefined ? resolve() : reject(error));
    });
    if (attempt((error) => told!(error))) return;
    await ready;
  }
}
