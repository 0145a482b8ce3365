// Typed arrays with one element for each open key of a queue.

type Column = Float64Array | Uint32Array | Uint16Array | Uint8Array;

/** A queue that never had a key shares these. */
export const NO_F64: Float64Array = new Float64Array(0);
export const NO_U32: Uint32Array = new Uint32Array(0);
export const NO_U16: Uint16Array = new Uint16Array(0);
export const NO_U8: Uint8Array = new Uint8Array(0);

/** The steps are large, to leave little garbage. The fourth, 10,240, is just above MAX_OPEN_KEYS. */
export function nextLength(length: number): number {
  return length === 0 ? 20 : 8 * length;
}

export function grown<T extends Column>(column: T): T {
  const longer = new (column.constructor as new (length: number) => T)(nextLength(column.length));
  longer.set(column);
  return longer;
}
