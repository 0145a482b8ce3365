// Reads the small JSON files that RocketMQ keeps and people edit, and the `.bak` beside each.

import { isUtf8 } from 'node:buffer';
import {
  decodeText,
  errorText,
  FieldError,
  GantryError,
  isJsonObject,
  type JsonObject,
  type Kept,
  keptOf,
  type Logger,
  lineAt,
  listText,
  type PrettyDocument,
  parseJson,
  unknownFields,
} from '../common/index.ts';
import type { FileSystem } from './file-system.ts';
import { readWhole, saveDurably } from './whole-file.ts';

/** Loads a file's content, and may return a document to save in its place. @throws if the content is invalid. */
export type TakeJson = (json: JsonObject) => PrettyDocument | undefined;

export interface Loaded {
  readonly source: 'file' | 'backup' | 'none';
  /** Holds the parts of the file that were not loaded, and must be preserved. */
  readonly kept?: Kept | undefined;
}

/**
 * Reads a file. If it is missing, empty or invalid, warns and reads its `.bak`. The bad file is renamed to `.damaged`,
 * so that the next save doesn't make it the backup.
 * @throws GantryError CONFIG_FILE when files exist but none can be understood; it names them, and nothing has changed
 * @throws GantryError IO if the system refuses to read a file, which may still be intact
 */
export function loadSaved(fs: FileSystem, logger: Logger, path: string, take: TakeJson): Loaded {
  const found = findSaved(fs, logger, path, take);
  if (found.source !== 'backup') return found;
  const damaged = fs.stat(path);
  if (damaged?.size === 0) fs.remove(path);
  else if (damaged !== undefined) fs.rename(path, `${path}.damaged`);
  // The backup stays as it is: with no file in place, a save does not touch it.
  saveDurably(fs, path, readWhole(fs, `${path}.bak`)!);
  return found;
}

/** Works like `loadSaved`, but changes nothing on disk. */
export function findSaved(fs: FileSystem, logger: Logger, path: string, take: TakeJson): Loaded {
  const main = read(fs, logger, path, take);
  if (typeof main === 'object') return { source: 'file', ...main };
  const backup = read(fs, logger, `${path}.bak`, take);
  if (typeof backup === 'object') {
    logger.warn(`${path} ${main}: ${path}.bak is used instead`, { file: path });
    return { source: 'backup', ...backup };
  }
  if (main === ABSENT && backup === ABSENT) return { source: 'none' };
  throw new GantryError(
    'CONFIG_FILE',
    `${path} ${main} and ${path}.bak ${backup}: nothing is started from an empty table. ` +
      'Restore one of the two from a copy, or remove both to begin with defaults',
  );
}

const ABSENT = 'does not exist';
/** One log line names at most this many unknown fields. */
const NAMED = 3;

/** Returns a file's preserved parts, or the reason why it is unreadable. */
function read(fs: FileSystem, logger: Logger, path: string, take: TakeJson): Pick<Loaded, 'kept'> | string {
  const bytes = readWhole(fs, path);
  if (bytes === undefined) return ABSENT;
  if (bytes.length === 0) return 'is empty';
  try {
    const notes: string[] = [];
    const kept = takeText(textOf(bytes), take, notes);
    const unknown = kept === undefined ? [] : [...unknownFields(kept)];
    if (unknown.length > 0) notes.push(`${listText(unknown, NAMED)}: unknown here, and kept as it is`);
    for (const note of notes) logger.warn(`${path} ${note}`, { file: path });
    return { kept };
  } catch (error) {
    return `cannot be understood (${errorText(error)})`;
  }
}

function takeText(text: string, take: TakeJson, notes: string[]): Kept | undefined {
  const json = parseJson(text, {
    exactLongs: true,
    repeated: (field, line) => notes.push(`line ${line}: "${field}" stands there again, and this one counts`),
  });
  if (!isJsonObject(json)) {
    throw new GantryError('CONFIG_FILE', 'it holds no JSON object');
  }
  try {
    const document = take(json);
    return document === undefined ? undefined : keptOf(json, document);
  } catch (error) {
    const line = error instanceof FieldError ? error.lineIn(text, json) : undefined;
    if (line === undefined) throw error;
    throw new GantryError('CONFIG_FILE', `line ${line}: ${errorText(error)}`, { cause: error });
  }
}

function textOf(bytes: Uint8Array): string {
  const text = decodeText(bytes);
  // The decoder replaces what it cannot read, but valid text may contain that character too.
  const bad = text.indexOf('\ufffd');
  if (bad >= 0 && !isUtf8(bytes))
    throw new GantryError('CONFIG_FILE', `line ${lineAt(text, bad)}: it is no UTF-8 text`);
  // A power failure may leave zeros after the written text.
  return text.replace(/\0+$/, '');
}
