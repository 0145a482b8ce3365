// Collects the warnings about a configuration file: one for each kind of problem, with its line numbers.

import { listText, newList } from '../index.ts';

const KINDS = {
  unknown: 'unknown settings, ignored',
  outdated: 'old settings, ignored by RocketMQ 5 too',
  missing: 'not supported yet, ignored',
  unneeded: 'only RocketMQ needs them, ignored',
  repeated: 'given more than once, the last one counts',
  empty: 'without a value, the default counts',
  remark: 'remarks after a value, which RocketMQ does not understand: put them on lines of their own',
  partOfValue: 'the text after # belongs to the value: put remarks on lines of their own',
  quotes: 'the quotation marks belong to the value: leave them out if they should not',
  letters: 'the file is not UTF-8, so these values may be misread: save it as UTF-8',
  semicolon: 'a semicolon is taken as a part of the path: put commas between the folders of the log',
  home: '~ is taken as the home folder, which RocketMQ does not do: write the whole path before you go back to it',
  backslash: 'a single backslash is left out of the value: write two',
} as const;

/**
 * At most this many problems of one kind are listed, and the rest are only counted. There can be many if the file
 * belongs to another product.
 */
const MAX_LISTED = 20;

export class FileNotes {
  readonly #items = new Map<keyof typeof KINDS, string[]>();

  add(kind: keyof typeof KINDS, item: string): void {
    this.#items.getOrInsertComputed(kind, newList).push(item);
  }

  /** Lists all problems of one kind, formatted for a warning; undefined if there are none. */
  list(kind: keyof typeof KINDS): string | undefined {
    const items = this.#items.get(kind);
    return items && listText(items, MAX_LISTED);
  }

  warnings(path: string): string[] {
    const kinds = Object.keys(KINDS) as Array<keyof typeof KINDS>;
    return kinds.filter((kind) => this.#items.has(kind)).map((kind) => `${path}: ${KINDS[kind]}: ${this.list(kind)}`);
  }
}

/** Settings that appear in many published files but that RocketMQ 5 ignores. They are outdated or never existed. */
export const OUTDATED: ReadonlySet<string> = new Set([
  'mapedFileSizeCommitLog',
  'mapedFileSizeConsumeQueue',
  'storePathConsumeQueue',
  'storePathIndex',
  'storePathConfig',
  'storeCheckpoint',
  'storePathCheckpoint',
  'abortFile',
  'storePathAbort',
  'checkTransactionMessageEnable',
  'fastListenPort',
]);
