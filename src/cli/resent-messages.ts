// Reads the lines of `gantry topics cat --json` for `gantry produce --messages` (docs/operate/store.md).
//
// The input is read twice, so that all lines are checked before one is sent, and memory stays the same for any length. Input
// that is not a file is copied to a temporary one meanwhile.

import { isUtf8 } from 'node:buffer';
import { createReadStream, fstatSync } from 'node:fs';
import { type FileHandle, mkdtempDisposable, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeMessage, type Message, type MessageQueue } from '../client/index.ts';
import { bytesText, errorText, GantryError } from '../common/index.ts';
import { isSystemProperty, PropertyName, type StoredMessage, unpacked } from '../message/index.ts';
import { MAX_LINE_CHARS, messageFromJson } from '../offline/index.ts';
import { CommandFailure, inputLines, Progress } from '../server/terminal/index.ts';
import { MAX_LINE_BYTES } from './produce-input.ts';

export interface ResentMessage {
  readonly line: number;
  readonly message: Message;
  /** The queue in which the message was. */
  readonly queueId: number;
}

/** The id only has to be as long as a real one. */
const SOME_ID = '0'.repeat(32);
const UNCOMPRESSED = { maxMessageSize: MAX_LINE_BYTES, compressOverBytes: Number.POSITIVE_INFINITY };
const STDIN = 0;

export class ResentMessages implements AsyncDisposable {
  readonly #topic: string;
  readonly #fromLine: number;
  #copy: FileHandle | undefined;
  #bytes = 0;

  /** The lines before `fromLine` are left out. */
  constructor(topic: string, fromLine: number) {
    this.#topic = topic;
    this.#fromLine = fromLine;
  }

  /** Reads all of standard input, and returns the number of its messages. @throws CommandFailure at the first bad line */
  async check(): Promise<number> {
    const input = fstatSync(STDIN);
    if (!input.isFile()) {
      // The file loses its name at once, so it goes with the process however that ends.
      await using folder = await mkdtempDisposable(join(tmpdir(), 'gantry-'));
      this.#copy = await open(join(folder.path, 'messages'), 'wx+', 0o600);
    }
    const bar = new Progress('checking', bytesText);
    let count = 0;
    try {
      for await (const { line, message } of this.#messagesIn(this.#firstPass(bar, input.size))) {
        await encodeMessage(message, SOME_ID, UNCOMPRESSED).catch((error: unknown) => refuse(line, error));
        count++;
      }
    } finally {
      bar.end();
    }
    return count;
  }

  async *#firstPass(bar: Progress, size: number): AsyncGenerator<Buffer> {
    for await (const chunk of process.stdin) {
      await this.#copy?.writeFile(chunk);
      this.#bytes += chunk.length;
      bar.update(this.#bytes, Math.max(size, this.#bytes));
      yield chunk;
    }
  }

  /** Yields the messages that `check` has counted. */
  async *all(): AsyncGenerator<ResentMessage> {
    if (this.#bytes === 0) return;
    // Another program may have read the beginning of standard input.
    const start = this.#copy === undefined ? fstatSync(STDIN).size - this.#bytes : 0;
    const range = { start, end: start + this.#bytes - 1, autoClose: false };
    yield* this.#messagesIn(this.#copy?.createReadStream(range) ?? createReadStream('', { ...range, fd: STDIN }));
  }

  async *#messagesIn(stream: AsyncIterable<Uint8Array>): AsyncGenerator<ResentMessage> {
    let line = 1;
    try {
      for await (const bytes of inputLines(stream, MAX_LINE_CHARS)) {
        const text = line < this.#fromLine ? '' : bytes.toString().trim();
        if (text !== '' && !isUtf8(bytes)) throw new GantryError('MESSAGE', 'it is not UTF-8; save the file as UTF-8');
        const stored = text === '' ? [] : unpacked(messageFromJson(text, 0, this.#topic) as StoredMessage);
        for (const one of stored) yield { line, message: messageOf(this.#topic, one), queueId: one.queueId };
        line++;
      }
    } catch (error) {
      refuse(line, error);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#copy?.close();
  }
}

function refuse(line: number, error: unknown): never {
  throw new CommandFailure(`line ${line}: ${errorText(error)}`);
}

/** Keeps what the application has set. The ids, a delay and the traces of earlier deliveries stay behind. */
function messageOf(topic: string, { body, flag, properties }: StoredMessage): Message {
  if (properties.has(PropertyName.LITE_TOPIC)) {
    throw new GantryError('MESSAGE', 'it is of a lite topic, to which this command cannot send');
  }
  const own = Object.fromEntries([...properties].filter(([name]) => !isSystemProperty(name)));
  const message: Message = { topic, body, flag, properties: own };
  const [tags, keys, shardingKey, priority] = (['TAGS', 'KEYS', 'SHARDING_KEY', 'PRIORITY'] as const).map((name) =>
    properties.get(PropertyName[name]),
  );
  if (tags) message.tags = tags;
  if (keys) message.keys = keys;
  if (shardingKey) message.shardingKey = shardingKey;
  if (priority) message.priority = Number(priority);
  return message;
}

/**
 * Returns a function that chooses the same queue for all messages of a former queue, so that they keep their order. The
 * former queues are spread over the brokers. On a single broker, they keep their ids.
 */
export function queueChooser(queues: readonly MessageQueue[]): (formerId: number) => MessageQueue {
  const byBroker = [...Map.groupBy(queues, ({ brokerName }) => brokerName).values()];
  return (formerId) => {
    const own = byBroker[formerId % byBroker.length]!;
    return own[formerId % own.length]!;
  };
}
