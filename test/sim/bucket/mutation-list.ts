// Rules of the upload and of the cold tier, broken on purpose. `npm run mutations -- --only bucket` shows that each is
// noticed.

import type { Mutation } from '../mutation-list.ts';

const WRITER = 'bucket/backup/writer.js';
const LOG = 'bucket/backup/pending-log.js';
const TABLES = 'bucket/backup/pending-tables.js';
const TAKE_OVER = 'bucket/backup/take-over.js';
const SWEEPER = 'bucket/backup/sweeper.js';
const TIER = 'bucket/cold-tier.js';
const VIEW = 'bucket/cold-view.js';
const CATALOG = 'bucket/cold/catalog.js';
const FORKS = 'bucket/cold/forks.js';
const LOOK_UPS = 'bucket/cold/look-ups.js';
const EXPIRY = 'bucket/repack/expiry.js';
const SWEEP = 'bucket/repack/sweep.js';

function fault(name: string, file: string, find: string, replace: string, from = 0): Mutation {
  return { name: `bucket: ${name}`, histories: '--bucket', from, changes: [{ file, find, replace }] };
}

function coldFault(name: string, file: string, find: string, replace: string, from = 0): Mutation {
  return { ...fault(name, file, find, replace, from), name: `bucket, cold tier: ${name}`, histories: '--cold' };
}

export const BUCKET_MUTATIONS: readonly Mutation[] = [
  fault(
    'a late listing is believed',
    'bucket/target/adapted-bucket.js',
    'this.#listings.list(prefix, options)',
    'this.#server.list(prefix, options)',
  ),
  coldFault(
    'a late PUT replaces a catalog',
    'bucket/target/adapted-bucket.js',
    'byBallots ? this.#putByBallots(key, body)',
    'byBallots ? this.#server.put(key, body)',
  ),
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
  fault(
    'refer to tables of a manifest that has failed',
    WRITER,
    'this.#isInDoubt = true;\n        await',
    'layout.stored(); await',
  ),
  fault('a manifest counts without a look for a successor', WRITER, 'latest > this.id', 'false'),
  fault('no second look after the claim', TAKE_OVER, 'const found = await', 'const found = first ?? await'),
  fault('a deposed master takes the prefix back', TAKE_OVER, 'term < head.term && !isOwn', 'false'),
  fault('a stranger takes the prefix', TAKE_OVER, '!isProven && !isEmpty', 'false'),
  fault('an old copy forks the log', TAKE_OVER, 'sharedEnd < head.end && term <= head.term', 'false'),
  fault(
    'logs of equal length count as equal',
    'bucket/backup/compare-logs.js',
    'crc32(bytes) !== logObject.lastCrc',
    'false',
  ),
  fault('keep the progress of the other history', TAKE_OVER, 'manifest.progressAt > end', 'false'),
  fault('say nothing of a gap', LOG, 'if (this.log.length === 0)', 'if (this.log.length > 0) {} else if (true)'),
  fault('remove a piece that begins below the start', SWEEPER, 'if (end > start)', 'if (end > start + 1000)'),
  fault('remove the manifest that holds a table', SWEEPER, '(!isFull && writer === thinnedWriter)', 'isFull'),

  coldFault('a file leaves before it is indexed', TIER, 'end <= range.to ? 0', 'start <= range.to ? 0'),
  coldFault(
    'a reader skips while the catalog is unknown',
    VIEW,
    "if (known === 'unknown')",
    "if (known === 'unknown') return undefined; else if (false)",
  ),
  coldFault(
    'a reader skips what is not indexed yet',
    VIEW,
    'catalog.log.to < this.#deps.store.watermarks.minimum;',
    'false;',
  ),
  coldFault('a slave trusts the index of another log', VIEW, 'Math.min(to, this.#matchedTo)', 'to'),
  coldFault('an id is looked up in an outdated catalog', TIER, 'offset >= log.manifest.start', 'true'),
  coldFault('old catalogs stay', CATALOG, 'numbers.slice(0, -KEPT_CATALOGS)', '[]'),
  coldFault('the sections of a deleted topic stay', CATALOG, 'packed.untilMs <= nowMs', 'false'),
  coldFault('a new chain uses the numbers of an old one', CATALOG, 'Math.max(this.nextPack, chain.end)', '0'),
  coldFault('a sweep takes one section too many', CATALOG, 'below: first }', 'below: first + 1 }'),
  coldFault('the index ignores a fork', FORKS, 'at < catalog.log.to ?', 'false ?'),
  coldFault('queues keep their ends after a fork', FORKS, 'directory?.runOf(queue).end ?? 0', 'queue.end'),
  // Random histories hardly ever fork within repacked messages, so cold-bugs.test.ts checks that those before it stay.
  coldFault('an id does not find a repacked message', LOOK_UPS, 'position >= catalog.log.from', 'true'),
  coldFault('a key does not find a repacked message', LOOK_UPS, '[catalog.log, packs]', '[catalog.log]'),
  coldFault('a key finds messages of a deleted topic', LOOK_UPS, 'unit >= first && unit < first + count', 'true'),
  coldFault(
    'a reader skips while the bucket is empty',
    VIEW,
    'mayBeOurs || (hasHadBackup && lacksFiles)',
    'false',
    101,
  ),
  coldFault(
    'a rebuilt section forgets where its queues were',
    'bucket/cold/rebuild.js',
    'directory?.runOf(queue).end ??',
    'queue.end ??',
  ),
  coldFault('the log expires early', EXPIRY, 'newest > deps.nowMs - deps.reservedMs', 'false'),
  coldFault('a topic that is kept longer is not repacked', EXPIRY, 'newest > deps.nowMs - deps.keepMs(topic)', 'false'),
  coldFault(
    'a repacked section expires with its oldest message',
    EXPIRY,
    '({ head }) => head.newest > since',
    '({ head }) => head.oldest > since',
  ),
  coldFault('sections of failed attempts stay', SWEEP, 'if (!used.has(folder))', 'if (false)'),
];
