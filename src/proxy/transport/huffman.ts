// The Huffman code of header texts (RFC 7541, appendix B). It is canonical: the codes follow from their lengths.

/** Bits of the code of each byte. */
const LENGTHS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26,
];

/**
 * The decoding tree. Each node has entries for bit 0 and bit 1: the next node, -1 - byte for a leaf, or 0 if invalid.
 */
const TREE: Int16Array = buildTree();

function buildTree(): Int16Array {
  const tree = new Int16Array(1024);
  const order = [...LENGTHS.keys()].sort((a, b) => LENGTHS[a]! - LENGTHS[b]! || a - b);
  let nodes = 1;
  let code = 0;
  let last = 0;
  for (const byte of order) {
    const length = LENGTHS[byte]!;
    code *= 2 ** (length - last);
    last = length;
    let node = 0;
    for (let bit = length - 1; bit > 0; bit--) {
      const at = 2 * node + ((code >>> bit) & 1);
      if (tree[at] === 0) tree[at] = nodes++;
      node = tree[at]!;
    }
    tree[2 * node + (code & 1)] = -1 - byte;
    code++;
  }
  return tree;
}

let scratch = Buffer.alloc(1024);

/** Decodes `source[start, end)`; undefined if it is invalid. */
export function decodeHuffman(source: Uint8Array, start: number, end: number): string | undefined {
  // The shortest codes have 5 bits.
  if (scratch.length < 2 * (end - start)) scratch = Buffer.alloc(2 * (end - start));
  let length = 0;
  let node = 0;
  /** Bits since the last decoded byte, as long as all are 1. Valid padding is fewer than 8 such bits. */
  let ones = 0;
  for (let at = start; at < end; at++) {
    const byte = source[at]!;
    for (let bit = 7; bit >= 0; bit--) {
      const isOne = (byte >>> bit) & 1;
      const next = TREE[2 * node + isOne]!;
      if (next > 0) {
        node = next;
        ones = isOne === 1 ? ones + 1 : 8;
      } else if (next < 0) {
        scratch[length++] = -1 - next;
        node = 0;
        ones = 0;
      } else return undefined;
    }
  }
  return ones < 8 ? scratch.toString('latin1', 0, length) : undefined;
}
