// Gives a master the part of its own log that has left its disk, for a slave that still lacks it.
//
// A slave appends these bytes to its log, so they must be of the same history as the master's disk. The bucket may hold
// another one: that of an earlier master, of a later one, or of another store. So only a manifest that this master has
// written is used. Before it wrote its first one, it compared the two logs and replaced what differed. If it could not
// compare them, it put a gap between them (bucket/backup/take-over.ts).
//
// - The slave waits while the bucket is unavailable, or until a new master has taken the backup over. The master's log
//   names the cause.
// - The bucket must deliver faster than producers send, and answer each GET of 8 MiB within the slave's
//   `haHousekeepingInterval` (20 s).
// - Bytes that were corrupt before their upload reach the slave, which checks only each record's structure and physical
//   offset.
//
// A slave with an empty store does not need the bucket, because it begins with a file that is on the master's disk.

import type { Uploader } from '../../../../bucket/backup/index.ts';
import type { BucketLog, Manifest } from '../../../../bucket/index.ts';
import type { ReadOlder } from '../../../../cluster/replication/ha/index.ts';
import { errorText, type Findings, GantryError } from '../../../../common/index.ts';

export interface OlderLogDependencies {
  readonly uploader: Pick<Uploader, 'manifest' | 'status'>;
  readonly findings: Findings;
  /** Returns the physical offset at which the log on disk begins. */
  localMinimum(): number;
  /** Returns the reader of the log in the bucket, or undefined if the bucket has no manifest. */
  log(): Promise<BucketLog | undefined>;
}

/** The master holds this much for each such slave. A longer log object takes several GETs. */
const MAX_READ_BYTES = 8 * 1024 * 1024;
/** Limits the reads under way. A slave connects again if the bucket hangs, and each connection begins another read. */
const MAX_READS = 8;
/** A slave that still waits asks again within this time, even if each of its reads hangs until it times out. */
const FINDING_MS = 90_000;
const FINDING = { id: 'cold-read-failed', subject: 'slave' };

export function olderLog(deps: OlderLogDependencies): ReadOlder {
  let reads = 0;
  return async (offset) => {
    // The uploader is stopped for a moment while a master is elected, hands over or stops. The slave must not conclude
    // that its bytes are gone, and the bucket is not at fault.
    if (deps.uploader.status.state === 'standby') throw new GantryError('BUCKET', 'this master is changing its role');
    if (reads >= MAX_READS) throw new GantryError('BUCKET', `the bucket has not answered ${MAX_READS} earlier reads`);
    reads++;
    try {
      const bytes = await readOlderBytes(deps, offset);
      deps.findings.clear(FINDING.id, FINDING.subject);
      return bytes;
    } catch (error) {
      // The slave sees only that its connection ends, so the master must name the cause.
      deps.findings.raise({
        ...FINDING,
        severity: 'error',
        text:
          `A slave needs the CommitLog from offset ${offset} on. That part exists only in ` +
          `the backup bucket, and cannot be read: ${errorText(error)}.`,
        advice: 'The slave catches up by itself once the bucket can be read. "gantry backup verify" checks the bucket.',
        forMs: FINDING_MS,
      });
      throw error;
    } finally {
      reads--;
    }
  };
}

async function readOlderBytes(deps: OlderLogDependencies, offset: number): Promise<Uint8Array | undefined> {
  const log = await deps.log();
  requireOwn(deps, log);
  if (!leadsTo(log.manifest, offset, deps.localMinimum())) return undefined;
  let end = offset + 1;
  for await (const object of log.logObjects(offset, offset + 1)) end = Math.min(object.end, offset + MAX_READ_BYTES);
  const bytes = await log.read(offset, end);
  // The reader may have switched to a newer manifest meanwhile.
  requireOwn(deps, log);
  return bytes;
}

/** @throws GantryError BUCKET */
function requireOwn({ uploader }: OlderLogDependencies, log: BucketLog | undefined): asserts log is BucketLog {
  if (log !== undefined && log.manifest.writer === uploader.manifest?.writer) return;
  const { url, problem } = uploader.status;
  throw new GantryError(
    'BUCKET',
    `this master does not write the backup in ${url}${problem ? `: ${problem}` : ' yet'}`,
  );
}

/**
 * Returns whether the bucket has all of the log from `offset` to the disk's first byte. An empty gap counts too, even
 * right before that byte, because it separates two histories.
 */
function leadsTo({ start, end, gaps }: Manifest, offset: number, localMinimum: number): boolean {
  return start <= offset && end >= localMinimum && gaps.every(([from, to]) => to <= offset || from > localMinimum);
}
