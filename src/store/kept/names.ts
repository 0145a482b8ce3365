// Names the files in `<root>/kept` (docs/formats/kept-files.md). A name stands for one content, so it also identifies
// a kept file among replicas and in a backup.

import { type FileSystem, makeDirectoryDurably, replaceWhole } from '../../io/index.ts';

/** What the name of a kept file says. */
export interface KeptName {
  readonly name: string;
  /** Its records come from the physical offsets [start, end). */
  readonly start: number;
  readonly end: number;
  /** The length of the file in bytes. */
  readonly size: number;
}

export const INDEX_SUFFIX = '.index';
const NAME = /^(\d{20})-(\d{20})-(\d{10})-[0-9a-f]{8}$/;

/**
 * Gantry 0.12.0 checks no format number, and would run without the kept messages. But it reads the journal with the
 * highest number before it opens a store, and fails if that is a folder.
 */
export const FORMAT_MARK = 'gantry/journal/999999999';
const FORMAT_TEXT =
  'This store has format 13: the folder "kept" holds messages that Gantry 0.12.0 cannot read.\n' +
  'Before you go back, run "gantry store append-kept" with a later version. It also removes this note.\n';

export function keptFolderOf(root: string): string {
  return `${root}/kept`;
}

export function keptNameOf(start: number, end: number, size: number, crc: number): KeptName {
  const digits = (value: number, length: number): string => String(value).padStart(length, '0');
  const name = `${digits(start, 20)}-${digits(end, 20)}-${digits(size, 10)}-${crc.toString(16).padStart(8, '0')}`;
  return { name, start, end, size };
}

/** Returns undefined for a text that names no kept file. */
export function parseKeptName(name: string): KeptName | undefined {
  const [start, end, size] = NAME.exec(name)?.slice(1).map(Number) ?? [];
  return size === undefined || start! >= end! ? undefined : { name, start: start!, end: end!, size };
}

export function overlaps(a: Pick<KeptName, 'start' | 'end'>, b: Pick<KeptName, 'start' | 'end'>): boolean {
  return a.start < b.end && b.start < a.end;
}

/**
 * Lists the kept files of a store, the oldest first. A file that has left only its index is listed too. A crash may
 * leave two files for one range, and then the longer one counts, since a rewrite only leaves records out.
 */
export function listKeptFiles(fs: FileSystem, root: string): KeptName[] {
  const names = fs.list(keptFolderOf(root)).map((name) => name.replace(/\.index$/, ''));
  const all = [...new Set(names)].flatMap((name) => parseKeptName(name) ?? []);
  const files: KeptName[] = [];
  for (const file of all.sort((a, b) => a.start - b.start || b.size - a.size)) {
    if (file.start >= (files.at(-1)?.end ?? 0)) files.push(file);
  }
  return files;
}

/** Call this before a store gets a kept file. It also makes their folder. @throws GantryError IO, DISK_FULL */
export function markKeptFormat(fs: FileSystem, root: string): void {
  const folder = `${root}/${FORMAT_MARK}/journal.jsonl`;
  makeDirectoryDurably(fs, folder);
  if (fs.stat(`${folder}/format-13.txt`) === undefined) replaceWhole(fs, `${folder}/format-13.txt`, FORMAT_TEXT);
  makeDirectoryDurably(fs, keptFolderOf(root));
}

/** Call this when the last kept file is durably gone. @throws GantryError IO */
export function unmarkKeptFormat(fs: FileSystem, root: string): void {
  if (fs.stat(`${root}/${FORMAT_MARK}`) === undefined) return;
  fs.removeTree(`${root}/${FORMAT_MARK}`);
  fs.syncDirectory(`${root}/gantry/journal`);
}
