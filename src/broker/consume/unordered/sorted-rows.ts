// A table of rows in the order of their keys, for millions of rows. A row is a fixed count of numbers, of which the first
// is its key, and one value. The rows lie in the arrays of small chunks, so a row needs no object of its own, and a
// change moves only the rows of one chunk.

const MAX_CHUNK_ROWS = 64;
/** Two neighbouring chunks are joined if together they have at most this many rows. */
const MAX_JOINED_ROWS = 48;

interface Chunk<V> {
  numbers: number[];
  values: V[];
}

/** Gets a row, whose numbers begin at `numbers[at]`. It must neither keep that array nor change the table. */
export type RowReader<V, Result> = (numbers: readonly number[], at: number, value: V) => Result;

export class SortedRows<V> {
  readonly #width: number;
  /** No chunk is empty. */
  readonly #chunks: Array<Chunk<V>> = [];
  #size = 0;

  /** `width` is the count of numbers in a row, including its key. */
  constructor(width = 1) {
    this.#width = width;
  }

  get size(): number {
    return this.#size;
  }

  get(key: number): V | undefined {
    if (this.#size === 0) return undefined;
    const chunk = this.#chunks[this.#chunkOf(key)]!;
    const row = this.#rowFrom(chunk, key);
    return row < chunk.values.length && chunk.numbers[row * this.#width] === key ? chunk.values[row] : undefined;
  }

  /** Adds or replaces a row. `others` are its numbers after the key. */
  set(key: number, value: V, others?: readonly number[]): void {
    const width = this.#width;
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index] ?? this.#addChunk(0, [], []);
    const { numbers, values } = chunk;
    const row = this.#rowFrom(chunk, key);
    if (row === values.length || numbers[row * width] !== key) {
      if (values.length === MAX_CHUNK_ROWS) {
        this.#split(index, key, value, others);
        return;
      }
      for (let i = 0; i < width; i++) numbers.push(0);
      values.push(value);
      for (let i = numbers.length - 1; i >= (row + 1) * width; i--) numbers[i] = numbers[i - width]!;
      for (let i = values.length - 1; i > row; i--) values[i] = values[i - 1]!;
      this.#size++;
    }
    numbers[row * width] = key;
    for (let i = 1; i < width; i++) numbers[row * width + i] = others![i - 1]!;
    values[row] = value;
  }

  /** Adds a row that belongs into a full chunk. Rows that are added in ascending order leave their chunks full. */
  #split(index: number, key: number, value: V, others: readonly number[] | undefined): void {
    const chunk = this.#chunks[index]!;
    const { numbers, values } = chunk;
    const isLast = index === this.#chunks.length - 1 && this.#rowFrom(chunk, key) === MAX_CHUNK_ROWS;
    const kept = isLast ? MAX_CHUNK_ROWS - 1 : MAX_CHUNK_ROWS / 2;
    // A slice has none of the spare room that `push` has reserved.
    chunk.numbers = numbers.slice(0, kept * this.#width);
    chunk.values = values.slice(0, kept);
    this.#addChunk(index + 1, numbers.slice(kept * this.#width), values.slice(kept));
    this.set(key, value, others);
  }

  #addChunk(index: number, numbers: number[], values: V[]): Chunk<V> {
    const chunk = { numbers, values };
    if (index === this.#chunks.length) this.#chunks.push(chunk);
    else this.#chunks.splice(index, 0, chunk);
    return chunk;
  }

  delete(key: number): void {
    const width = this.#width;
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return;
    const { numbers, values } = chunk;
    const row = this.#rowFrom(chunk, key);
    if (numbers[row * width] !== key) return;
    if (row === 0 && width === 1) {
      // Most jobs end in the order of their offsets, and `shift` is much faster than a loop.
      numbers.shift();
      values.shift();
    } else {
      numbers.splice(row * width, width);
      values.splice(row, 1);
    }
    this.#size--;
    if (values.length === 0) this.#chunks.splice(index, 1);
    else if (!this.#joinWithNext(index - 1)) this.#joinWithNext(index);
  }

  #joinWithNext(index: number): boolean {
    if (index < 0 || index + 1 >= this.#chunks.length) return false;
    const chunk = this.#chunks[index]!;
    const next = this.#chunks[index + 1]!;
    if (chunk.values.length + next.values.length > MAX_JOINED_ROWS) return false;
    chunk.numbers = chunk.numbers.concat(next.numbers);
    chunk.values = chunk.values.concat(next.values);
    this.#chunks.splice(index + 1, 1);
    return true;
  }

  /** Reads the rows in order, from the first whose key is at least `from`, for as long as `read` returns true. */
  scan(from: number, read: RowReader<V, boolean>): void {
    const first = this.#chunkOf(from);
    for (let index = first; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!;
      const { numbers, values } = chunk;
      for (let row = index === first ? this.#rowFrom(chunk, from) : 0; row < values.length; row++) {
        if (!read(numbers, row * this.#width, values[row]!)) return;
      }
    }
  }

  /**
   * Yields what `read` returns for each row from the key `from` on, unless that is undefined. The table may change
   * between two steps, and a row that has just been removed may then still be yielded. The keys must be integers.
   */
  *map<Result>(from: number, read: RowReader<V, Result | undefined>): Generator<Result> {
    for (let next = from, rows = MAX_CHUNK_ROWS; rows === MAX_CHUNK_ROWS;) {
      const results: Result[] = [];
      rows = 0;
      this.scan(next, (numbers, at, value) => {
        const result = read(numbers, at, value);
        if (result !== undefined) results.push(result);
        next = numbers[at]! + 1;
        return ++rows < MAX_CHUNK_ROWS;
      });
      yield* results;
    }
  }

  /** Returns the index of the last chunk that begins at or before a key, or else 0. */
  #chunkOf(key: number): number {
    const chunks = this.#chunks;
    let low = 0;
    let high = chunks.length - 1;
    // Most rows are added at the end, and removed at the beginning.
    if (high <= 0 || key < chunks[1]!.numbers[0]!) return 0;
    if (key >= chunks[high]!.numbers[0]!) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (chunks[middle]!.numbers[0]! <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Returns the index of a chunk's first row whose key is at least `key`, or else the number of its rows. */
  #rowFrom({ numbers, values }: Chunk<V>, key: number): number {
    let low = 0;
    let high = values.length;
    if (high === 0 || key <= numbers[0]!) return 0;
    if (key > numbers[numbers.length - this.#width]!) return high;
    // The offsets of a pop follow each other, so the distance from the first key is a good guess.
    const guess = key - numbers[0]!;
    if (guess < high && numbers[guess * this.#width] === key) return guess;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (numbers[middle * this.#width]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
