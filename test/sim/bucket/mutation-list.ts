// Rules of the upload, broken on purpose. `npm run mutations -- --only bucket` shows that each is noticed.

import type { Mutation } from '../mutation-list.ts';

const WRITER = 'bucket/upload/writer.js';
const LOG = 'bucket/upload/log-draft.js';
const TABLES = 'bucket/upload/table-draft.js';
const TAKE_OVER = 'bucket/upload/take-over.js';
const SWEEPER = 'bucket/upload/sweeper.js';

function fault(name: string, file: string, find: string, replace: string, from = 0): Mutation {
  return { name: `bucket: ${name}`, histories: '--bucket', from, changes: [{ file, find, replace }] };
}

export const BUCKET_MUTATIONS: readonly Mutation[] = [
  fault('upload what is not confirmed', LOG, 'store.watermarks.confirmed);', 'store.watermarks.wrote);'),
  fault('name bytes that are not synced', WRITER, 'store.watermarks.flushed < log.end', 'false'),
  fault(
    'a piece counts although one before it failed',
    LOG,
    'if (failure === undefined)\n',
    'if (own === undefined)\n',
  ),
  fault('progress goes ahead of the log', TABLES, 'copy.logEnd <= end', 'true'),
  fault('changed tables alone make no manifest', WRITER, '!this.#tables.isStored(tables)', 'false'),
  fault('a round without a change makes a manifest', WRITER, '!isSame ||', 'true ||'),
  fault('refer to tables of a manifest that has failed', WRITER, 'this.#isInDoubt = true;', 'layout.stored();'),
  fault('a manifest counts without a look for a successor', WRITER, 'latest > this.id', 'false'),
  fault('no second look after the claim', TAKE_OVER, 'const found = await', 'const found = first ?? await'),
  fault('a deposed master takes the prefix back', TAKE_OVER, 'term < head.term && !isOwn', 'false'),
  fault('a stranger takes the prefix', TAKE_OVER, '!isProven && !isEmpty', 'false'),
  fault('an old copy forks the log', TAKE_OVER, 'sharedEnd < head.end && term <= head.term', 'false'),
  fault(
    'logs of equal length count as equal',
    'bucket/upload/compare-logs.js',
    'crc32(bytes) !== piece.lastCrc',
    'false',
  ),
  fault('keep the progress of the other history', TAKE_OVER, 'manifest.progressAt > end', 'false'),
  fault('say nothing of a gap', LOG, 'if (this.log.length === 0)', 'if (this.log.length > 0) {} else if (true)'),
  fault('remove a piece that begins below the start', SWEEPER, 'if (end > start)', 'if (end > start + 1000)'),
  fault('remove the manifest that holds a table', SWEEPER, '(!isFull && writer === thinnedWriter)', 'isFull'),
];
