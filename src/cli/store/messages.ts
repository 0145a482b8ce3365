// Runs `gantry store cat`, `tail` and `grep`.

import { setTimeout as sleep } from 'node:timers/promises';
import { decompressBody } from '../../client/index.ts';
import { bytesText, errorText } from '../../common/index.ts';
import { bodyContaining, type StoredMessage, SysFlag } from '../../message/index.ts';
import { MessageFinder, type Selection, type StoreDirectory } from '../../offline/index.ts';
import { CommandFailure, Progress, print, usage } from '../../server/terminal/index.ts';
import { type Format, messageFormat, recordText } from './message-text.ts';
import { openStore, type StoreOptions } from './open.ts';
import { FaultNotes, LineWriter } from './output.ts';

const FOLLOW_MS = 250;
/** `tail` holds its messages in memory, so their number is limited. */
const MAX_TAIL_MESSAGES = 100_000;

interface Options extends StoreOptions, Selection, Format {
  count?: number;
}

export async function cat(directory: string, options: Options & { at?: number }): Promise<void> {
  const store = await openStore(directory, options);
  const printer = new MessagePrinter(store, options);
  const finder = printer.finder(store);
  const { at } = options;
  const messages = at === undefined ? finder.all() : finder.at(at);
  if (messages === undefined) {
    if (options.hex && at! >= store.log.start && at! < store.log.limit) print(recordText(store, at!, options));
    throw new CommandFailure(`no intact record begins at offset ${at}`);
  }
  await printer.print(messages, options.count);
  printer.end();
}

export async function grep(
  directory: string,
  text: string,
  options: Options & { regexp?: boolean; ignoreCase?: boolean },
): Promise<void> {
  // A pattern that backtracks too much is handed to V8's linear-time engine by this flag, if that engine can run it.
  if (options.regexp) {
    (await import('node:v8')).setFlagsFromString('--enable-experimental-regexp-engine-on-excessive-backtracks');
  }
  let body: (body: Buffer) => boolean;
  try {
    body = bodyContaining(text, options);
  } catch (error) {
    usage(errorText(error));
  }
  await cat(directory, { ...options, body });
}

export async function tail(directory: string, options: Options & { count: number; follow?: boolean }): Promise<void> {
  if (options.count > MAX_TAIL_MESSAGES) usage(`--count is at most ${MAX_TAIL_MESSAGES}; use cat --since for more`);
  const store = await openStore(directory, options);
  const printer = new MessagePrinter(store, options);
  let finder = printer.finder(store);
  await printer.print(finder.last(options.count));
  let follows = options.follow === true;
  const stop = (): void => {
    follows = false;
  };
  if (follows) process.once('SIGINT', stop).once('SIGTERM', stop);
  for (let from = finder.position; follows && !printer.lines.isClosed; from = Math.max(from, finder.position)) {
    await sleep(FOLLOW_MS);
    finder = printer.finder(store.reread(), true);
    await printer.print(finder.all(from));
  }
  printer.end();
}

class MessagePrinter {
  readonly lines = new LineWriter();
  readonly #faults = new FaultNotes();
  readonly #bar = new Progress('searching', bytesText);
  readonly #options: Options;
  readonly #format: ReturnType<typeof messageFormat>;
  #store: StoreDirectory;
  #count = 0;
  /** Why some bodies could not be unpacked. */
  #packed: string | undefined;
  #showedPacked = false;

  constructor(store: StoreDirectory, options: Options) {
    this.#store = store;
    this.#options = options;
    this.#format = messageFormat(options);
  }

  finder(store: StoreDirectory, isFollowing = false): MessageFinder {
    this.#store = store;
    const progress = (done: number, total: number): void => {
      // The next match may be far away, so earlier ones are shown now.
      if (this.lines.hasLines) void this.lines.flush();
      else if (!isFollowing) this.#bar.update(done, total);
    };
    const wanted = isFollowing ? { ...this.#options, scan: true } : this.#options;
    const onPacked = (reason: string): void => {
      this.#packed = reason;
    };
    return new MessageFinder(store, wanted, {
      onFault: this.#faults.add,
      decompress: decompressBody,
      onPacked,
      progress,
    });
  }

  async print(messages: Iterable<StoredMessage>, most?: number): Promise<void> {
    const lineOf = (message: StoredMessage): string | Uint8Array => {
      if (!this.lines.hasLines) this.#bar.end();
      this.#showedPacked ||= (message.sysFlag & SysFlag.COMPRESSED) !== 0;
      return this.#format(message, this.#store);
    };
    this.#count += await this.lines.writeAll(messages, lineOf, most);
    this.#bar.end();
  }

  end(): void {
    if (this.#count === 0) process.stderr.write('No message was found.\n');
    if (this.#packed !== undefined && (this.#showedPacked || this.#options.body)) {
      process.stderr.write(`note: some bodies were taken as they are stored: ${this.#packed}\n`);
    }
    const { since, until, scan } = this.#options;
    const assumed = scan || (since ?? until) === undefined ? 0 : this.#store.times.assumedBytes;
    if (assumed > 0) {
      process.stderr.write(
        `note: ${bytesText(assumed)} of the log were searched as if store times never step back; --scan reads all of it\n`,
      );
    }
    this.#faults.end(this.#store);
  }
}
