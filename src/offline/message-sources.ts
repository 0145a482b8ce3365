// Says where an import takes its messages from: a file of JSON lines, or another store.

import { encodingOfMark, errorText, GantryError, type JsonObject, MARK_BYTES } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { isCounted, type StoredMessage } from '../message/index.ts';
import { isInternalTopic } from '../protocol/index.ts';
import { hiddenEnds } from './consumer-offsets.ts';
import { type CopiedMessage, messageFromJson } from './message-json.ts';
import { type FinderOptions, MessageFinder, type Selection } from './select.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { readAt } from './verify/index.ts';

const BLOCK_BYTES = 256 * 1024;
export const MAX_LINE_CHARS: number = 64 * 1024 * 1024;

export interface MessageSource {
  /** Called twice: first all messages are checked, then they are written. */
  each(visit: (message: CopiedMessage) => void): void;
  /** The settings for topics that the target does not have. */
  readonly topics?: ReadonlyMap<string, JsonObject>;
}

/**
 * Yields the messages that consumers can get. A broker's internal topics are left out unless one is asked for: without
 * their progress, another broker would deliver all delayed messages again.
 */
export function* exportedMessages(
  store: StoreDirectory,
  wanted: Selection,
  options: FinderOptions,
): Generator<StoredMessage> {
  const firstShown = hiddenEnds(store);
  for (const message of new MessageFinder(store, { ...wanted, scan: true }, options).all()) {
    const { topic, sysFlag, physicalOffset } = message;
    if (!isCounted(sysFlag) || physicalOffset < store.marks.deleted.endOf(topic)) continue;
    if (message.queueOffset < firstShown(topic, message.queueId)) continue;
    if (topic === wanted.topic || (!isInternalTopic(topic) && store.hasTopic(topic))) yield message;
  }
}

export function storeSource(store: StoreDirectory, wanted: Selection, options: FinderOptions): MessageSource {
  // A running broker keeps writing between the two passes, so the second pass must stop where the first one ended.
  let last: number | undefined;
  return {
    topics: store.topics,
    each(visit) {
      const limit = last ?? Number.POSITIVE_INFINITY;
      for (const message of exportedMessages(store, wanted, options)) {
        if (message.physicalOffset > limit) break;
        last = message.physicalOffset;
        visit(message);
      }
    },
  };
}

export function linesSource(fs: FileSystem, path: string, now: number, progress?: Progress): MessageSource {
  return {
    each(visit) {
      let number = 1;
      try {
        for (const line of linesOf(fs, path, progress)) {
          if (line.trim() !== '') visit(messageFromJson(line.trim(), now));
          number++;
        }
      } catch (error) {
        throw new GantryError('MESSAGE', `${path}: line ${number}: ${errorText(error)}`, { cause: error });
      }
    },
  };
}

function* linesOf(fs: FileSystem, path: string, progress?: Progress): Generator<string> {
  const size = fs.stat(path)?.size ?? 0;
  const encoding = encodingOfMark(readAt(fs, path, 0, new Uint8Array(Math.min(size, MARK_BYTES)))) ?? 'utf-8';
  // UTF-8 is decoded line by line, so that an error names the right line.
  const wide = encoding === 'utf-8' ? undefined : new TextDecoder(encoding, { fatal: true });
  const utf8 = new TextDecoder('utf-8', { fatal: true });
  const decode = (line: string): string => (wide ? line : utf8.decode(Buffer.from(line, 'latin1')));
  let rest = '';
  let endedWithCr = false;
  for (let at = 0; at < size; at += BLOCK_BYTES) {
    progress?.(at, size);
    const block = readAt(fs, path, at, Buffer.alloc(Math.min(BLOCK_BYTES, size - at)));
    const text = wide?.decode(block, { stream: true }) ?? block.toString('latin1');
    const lines = text.slice(endedWithCr && text.startsWith('\n') ? 1 : 0).split(/\r\n?|\n/);
    endedWithCr = text.endsWith('\r');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) yield decode(line);
    if (rest.length > MAX_LINE_CHARS) throw new GantryError('MESSAGE', 'it is longer than 64 MiB');
  }
  yield decode(rest);
}
