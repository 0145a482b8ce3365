// Decodes the Huffman code of header texts (RFC 7541, appendix B). The code is canonical, so the codes follow from
// their lengths.
//
// Decoding walks down a tree, one step for each bit, until it reaches a leaf, which is a byte. To save steps, STEPS
// holds the result of four steps from each node. Each half of an input byte then takes one look-up:
//
//   STEPS[node << 4 | four bits]  =  next node << 9  |  256 if a byte is complete  |  that byte
//
// The loop has no branch for a complete byte. It always stores the low byte of the step, and moves on only if that byte
// is complete.

/** The length of each byte's code, in bits. */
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

/** Returns the code of each byte, as a text of 0 and 1. */
export function huffmanCodes(): string[] {
  const codes: string[] = [];
  let code = 0;
  let last = 0;
  for (const byte of [...LENGTHS.keys()].sort((a, b) => LENGTHS[a]! - LENGTHS[b]! || a - b)) {
    code *= 2 ** (LENGTHS[byte]! - last);
    last = LENGTHS[byte]!;
    codes[byte] = (code++).toString(2).padStart(last, '0');
  }
  return codes;
}

/**
 * The decoding tree has 256 nodes. This extra node stands for an invalid code, and every step from it leads back to it.
 */
const INVALID = 256;
/** Each node has entries for bit 0 and bit 1: the next node, or -1 - byte for a leaf. */
const TREE: Int16Array = buildTree();
/** For each node and four bits: the next node << 9 | 256 if they complete a byte | that byte. */
const STEPS: Int32Array = new Int32Array(16 * (INVALID + 1)).map((_, i) => stepOf(i >> 4, i & 15));
/** This has a 1 for each node at which a text may end. Valid padding is fewer than 8 bits, all of them 1. */
const MAY_END = new Uint8Array(INVALID + 1);
for (let ones = 0, node = 0; ones < 8; ones++, node = TREE[2 * node + 1]!) MAY_END[node] = 1;

function buildTree(): Int16Array {
  const tree = new Int16Array(2 * (INVALID + 1)).fill(INVALID);
  let nodes = 1;
  huffmanCodes().forEach((code, byte) => {
    let at = Number(code[0]);
    for (let i = 1; i < code.length; i++) {
      if (tree[at] === INVALID) tree[at] = nodes++;
      at = 2 * tree[at]! + Number(code[i]);
    }
    tree[at] = -1 - byte;
  });
  return tree;
}

/** Returns an entry of STEPS. The shortest codes have five bits, so four bits complete at most one byte. */
function stepOf(from: number, bits: number): number {
  let node = from;
  let completed = 0;
  for (let bit = 3; bit >= 0; bit--) {
    node = TREE[2 * node + ((bits >> bit) & 1)]!;
    if (node >= 0) continue;
    completed = 256 | (-1 - node);
    node = 0;
  }
  return (node << 9) | completed;
}

/**
 * Decodes `source[start, end)` into `target`, which needs twice as much room. Returns the decoded length, or -1 if the
 * input is invalid.
 */
export function decodeHuffman(source: Uint8Array, start: number, end: number, target: Uint8Array): number {
  let length = 0;
  let step = 0;
  for (let at = start; at < end; at++) {
    const byte = source[at]!;
    step = STEPS[((step >> 9) << 4) | (byte >> 4)]!;
    target[length] = step;
    length += (step >> 8) & 1;
    step = STEPS[((step >> 9) << 4) | (byte & 15)]!;
    target[length] = step;
    length += (step >> 8) & 1;
  }
  return MAY_END[step >> 9] === 1 ? length : -1;
}
