// Writes the output of the store commands. Names of files and topics come from the disk, so all text is made safe.

import type { Fault, StoreDirectory } from '../../offline/index.ts';
import { CommandFailure, paint, print, type Style, safeText } from '../../server/terminal/index.ts';

const CHUNK_BYTES = 64 * 1024;

export const DRY_RUN = 'Nothing was changed. Add --yes to do this.';

export function faultText({ file, byte, row, reason }: Omit<Fault, 'of'>): string {
  return `${file}: ${row ?? `byte ${byte}`}: ${reason}`;
}

export function printEach(label: string, texts: readonly string[], style?: Style): void {
  for (const text of texts) print(`${paint(style, `${label}:`)} ${safeText(text)}`);
}

export function printJournal(journal: string): void {
  printEach('journal', [`${journal} keeps the old files; gantry store undo brings them back`]);
}

export function settingLines(settings: object): string[] {
  return Object.entries(settings).map(([key, value]) => `${key}=${value}`);
}

export function printSettings(heading: string, settings: object): void {
  print([heading, ...settingLines(settings)].join('\n  '));
}

export function failOnFaults(count: number): void {
  if (count > 0) throw new CommandFailure(count === 1 ? 'one fault' : `${count} faults`);
}

/** Reports faults on stderr while the command continues its work. */
export class FaultNotes {
  readonly #seen = new Set<string>();

  readonly add = (fault: Fault): void => {
    const text = safeText(faultText(fault));
    if (!this.#seen.has(text)) process.stderr.write(`corrupt: ${text}\n`);
    this.#seen.add(text);
  };

  /** @throws CommandFailure if there was a fault. */
  end(...stores: StoreDirectory[]): void {
    for (const store of stores) [...store.unreadable, ...store.log.faults].forEach(this.add);
    failOnFaults(this.#seen.size);
  }
}

/** Writes many lines in large pieces, and no faster than they are read. */
export class LineWriter {
  /** Whether the reader has exited, as `head` does when it has enough. */
  isClosed = false;
  readonly #stream: NodeJS.WritableStream;
  #parts: Uint8Array[] = [];
  #bytes = 0;

  constructor(stream: NodeJS.WritableStream = process.stdout) {
    this.#stream = stream;
  }

  /** Returns the number of items that were consumed. */
  async writeAll<T>(
    items: Iterable<T>,
    lineOf: (item: T) => string | Uint8Array,
    most: number = Number.POSITIVE_INFINITY,
  ): Promise<number> {
    const lineBreak = Buffer.from('\n');
    let count = 0;
    for (const item of items) {
      const line = lineOf(item);
      this.#parts.push(typeof line === 'string' ? Buffer.from(line) : line, lineBreak);
      this.#bytes += line.length + 1;
      if (this.#bytes >= CHUNK_BYTES) {
        this.#bytes = 0;
        await this.flush();
      }
      if (++count >= most || this.isClosed) break;
    }
    await this.flush();
    return count;
  }

  get hasLines(): boolean {
    return this.#parts.length > 0;
  }

  async flush(): Promise<void> {
    if (!this.hasLines) return;
    const chunk = Buffer.concat(this.#parts);
    this.#parts = [];
    if (await new Promise((resolve) => this.#stream.write(chunk, resolve))) this.isClosed = true;
  }
}
