// Seeded choices and damage, for the fuzzers of this folder.

import { SeededRandom } from '../../src/common/index.ts';

/** Bytes at which a length or a varint changes its meaning. */
const EDGES = [0, 1, 0x0f, 0x1f, 0x3f, 0x7f, 0x80, 0xff];

export class Dice extends SeededRandom {
  oneIn(count: number): boolean {
    return this.int(count) === 0;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.int(items.length)]!;
  }

  times<T>(bound: number, make: () => T): T[] {
    return Array.from({ length: this.int(bound) }, make);
  }

  bytes(length: number): Buffer {
    return Buffer.alloc(length, Buffer.from([...this.times(30, () => this.int(256)), this.int(256)]));
  }

  /** Returns a copy with one to three bytes changed, or pieces added, repeated or cut out. */
  damaged(bytes: Buffer): Buffer {
    let result = Buffer.from(bytes);
    for (let count = 1 + this.int(3); count > 0; count--) {
      const at = this.int(result.length + 1);
      const before = result.subarray(0, at);
      const after = result.subarray(at);
      const kind = this.int(6);
      if (kind === 0) result[at]! ^= 1 << this.int(8);
      else if (kind === 1) result[at] = this.pick(EDGES);
      else if (kind === 2) result[at]! += this.pick([-1, 1]);
      else if (kind === 3) result = Buffer.concat([before, this.bytes(1 + this.int(12)), after]);
      else if (kind === 4) result = Buffer.concat([before, after.subarray(0, this.int(40)), after]);
      else result = Buffer.concat([before, after.subarray(this.oneIn(4) ? after.length : this.int(12))]);
    }
    return result;
  }
}
