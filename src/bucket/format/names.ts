// The names of the objects in a bucket (docs/formats/bucket.md). Each name holds the id of its writer, so no broker can
// overwrite what another has stored. Numbers have a fixed width, so a listing is in numeric order.

export const EPOCHS = 'epochs/';
export const MANIFESTS = 'manifests/';
export const LOG_OBJECTS = 'log/';
export const PAGES = 'index/';
export const COMPACTED = 'compacted/';
export const KEPT = 'kept/';

const MAX_COUNT = 9_999_999_999;
const MAX_TOKEN = 99_999_999;
export const WRITER: RegExp = /^\d{10}-\d{8}$/;

function digits(value: number, width: number): string {
  return String(value).padStart(width, '0');
}

/**
 * Returns the id of a writer: its epoch, and a random token that decides between two writers that took the same epoch.
 * Of two ids, the one that sorts later wins.
 */
export function writerId(epoch: number, randomFraction: number): string {
  return `${digits(epoch, 10)}-${digits(Math.floor(randomFraction * MAX_TOKEN), 8)}`;
}

export function epochOf(writer: string): number {
  return Number(writer.slice(0, 10));
}

/** Returns the writer that an object in `epochs/` names, or undefined if the object is not a writer's epoch marker. */
export function writerOfMarker(key: string): string | undefined {
  const writer = key.slice(EPOCHS.length);
  return WRITER.test(writer) ? writer : undefined;
}

export interface ManifestName {
  readonly writer: string;
  /** Counts the manifests of one writer. */
  readonly sequence: number;
  readonly timeMs: number;
  /** A full manifest holds all its tables itself. The others refer to earlier manifests for unchanged tables. */
  readonly isFull: boolean;
}

/** The numbers count down, so the first name of a listing is that of the newest manifest. */
export function manifestKey({ writer, sequence, timeMs, isFull }: ManifestName): string {
  const backwards = writerBackwards(writer);
  return `${MANIFESTS}${backwards}-${digits(MAX_COUNT - sequence, 10)}-${timeMs}${isFull ? '-full' : ''}`;
}

export function parseManifestKey(key: string): ManifestName | undefined {
  const found = /^manifests\/(\d{10}-\d{8})-(\d{10})-(\d{1,15})(-full)?$/.exec(key);
  if (found === null) return undefined;
  const [, backwards, sequence, timeMs, full] = found;
  return {
    writer: writerBackwards(backwards!),
    sequence: MAX_COUNT - Number(sequence),
    timeMs: Number(timeMs),
    isFull: full !== undefined,
  };
}

function writerBackwards(writer: string): string {
  return writer.replace(/\d/g, (digit) => String(9 - Number(digit)));
}

export interface Range {
  /** These are physical offsets. */
  readonly start: number;
  readonly end: number;
  readonly writer: string;
}

/** The log objects of one file of the log share a folder. */
export function logObjectFolder(fileStart: number): string {
  return `${LOG_OBJECTS}${digits(fileStart, 20)}/`;
}

export function logObjectKey({ start, end, writer }: Range, fileSize: number): string {
  return `${logObjectFolder(start - (start % fileSize))}${digits(start, 20)}-${end - start}-${writer}`;
}

export function pageKey({ start, end, writer, level }: Range & { readonly level: number }): string {
  return `${PAGES}${digits(end, 20)}-${end - start}-${level}-${writer}`;
}

/** Returns the folder for one attempt to copy the compaction logs. The folders of later attempts sort later. */
export function compactedFolder(covers: number, writer: string, attempt: number): string {
  return `${COMPACTED}${writer}-${digits(attempt, 10)}-${covers}`;
}

/** Returns the folder for one attempt to copy a kept file. A late removal of an earlier copy can't harm this one. */
export function keptFolder(writer: string, attempt: number, name: string): string {
  return `${KEPT}${writer}-${digits(attempt, 10)}-${name}`;
}

/** Returns undefined if `folder` is not that of a kept file. */
export function writerOfKeptFolder(folder: string): string | undefined {
  return /^kept\/(\d{10}-\d{8})-[\da-f-]+$/.exec(folder)?.[1];
}

/** Returns what the name of a log object or page says, or undefined if the key names neither. */
export function rangeOfKey(key: string): (Range & { readonly level: number }) | undefined {
  const [, start, length, writer] = /^log\/\d{20}\/(\d{20})-(\d+)-(.*)/.exec(key) ?? [];
  if (writer !== undefined) return { level: 0, start: Number(start), end: Number(start) + Number(length), writer };
  const page = /^index\/(\d{20})-(\d+)-(\d+)-(.*)/.exec(key);
  if (page === null) return undefined;
  return { level: Number(page[3]), start: Number(page[1]) - Number(page[2]), end: Number(page[1]), writer: page[4]! };
}

/** Returns the physical offset at which a log object or page ends, or undefined if the key names neither. */
export function endOfKey(key: string): number | undefined {
  return rangeOfKey(key)?.end;
}
