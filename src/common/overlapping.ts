/**
 * Calls `work` for the items in their order, with up to `width` calls under way. After a failure no further call begins.
 * @throws the error of the earliest item that has failed, once all calls have ended
 */
export async function overlapping<T>(
  items: readonly T[],
  width: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  let failure: { at: number; error: unknown } | undefined;
  const lane = async (): Promise<void> => {
    while (next < items.length && failure === undefined) {
      const at = next++;
      try {
        await work(items[at]!);
      } catch (error) {
        fail(at, error);
      }
    }
  };
  const fail = (at: number, error: unknown): void => {
    if (failure === undefined || at < failure.at) failure = { at, error };
  };
  await Promise.all(Array.from({ length: Math.min(width, items.length) }, lane));
  if (failure !== undefined) throw failure.error;
}
