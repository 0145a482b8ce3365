// Typed arrays with one element for each open key of a queue.

type Column = Float64Array | Uint32Array | Uint16Array | Uint8Array;

/** A queue that never had a key shares these. */
export const NO_F64: Float64Array = new Float64Array(0);
export const NO_U32: Uint32Array = new Uint32Array(0);
export const NO_U16: Uint16Array = new Uint16Array(0);
export const NO_U8: Uint8Array = new Uint8Array(0);

const MIN_ROWS = 20;
const MAX_FACTOR = 16;

/**
 * Returns how many rows a full table gets, if at most `moreKeys` are in sight. Outgrown columns stay in memory until the
 * next full garbage collection. So a backlog is met with few, large steps, which are counted back from its size to make
 * the last one the largest.
 */
export function nextRows(rows: number, moreKeys: number): number {
  if (rows === 0) return MIN_ROWS;
  const least = Math.ceil(1.5 * rows);
  let wanted = rows + moreKeys;
  while (wanted > MAX_FACTOR * least) wanted = Math.ceil(wanted / MAX_FACTOR);
  return Math.max(least, wanted);
}

export function grown<T extends Column>(column: T, rows: number): T {
  const longer = new (column.constructor as new (length: number) => T)(rows);
  longer.set(column);
  return longer;
}
