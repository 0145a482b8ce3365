// Watches the sources of a move until they are consumed. Brokers take sends for a read-only topic from whoever still
// has the old route, so the ends of the queues are watched too.

import { sumBy } from '../../../common/index.ts';
import type { Remainder } from '../../../protocol/index.ts';
import { awaited, masterOf, remainsText } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { endAt } from './brokers.ts';
import type { Parties } from './definitions.ts';
import { type Reader, readersAt, remainsOf } from './readers.ts';

/** A source has stopped growing after this time without a message, or after --grace if that is shorter. */
const QUIET_MS = 5000;

export interface SourceStatus {
  readonly readers: readonly Reader[];
  readonly remains: readonly Remainder[];
  /** It is undefined when the sources are consumed. */
  readonly waitsFor: string | undefined;
  /**
   * True if, for the whole of --grace, no group with a backlog has been consuming. A shorter pause may be just a
   * restart.
   */
  readonly isStalled: boolean;
}

/**
 * Returns the function that takes one look. `routesEndMs` is the monotonic time by which clients have the new route.
 */
export function watchSources(
  cluster: MoveAccess,
  { record, sources, topic }: Parties,
  graceMs: number,
  routesEndMs: number,
): () => Promise<SourceStatus> {
  let firstEnd: number | undefined;
  let lastEnd: number | undefined;
  let grownMs = Number.NEGATIVE_INFINITY;
  let lastActiveMs = cluster.clock.monotonic();
  return async () => {
    const nowMs = cluster.clock.monotonic();
    const found = await Promise.all(
      sources.map(async (source) => {
        const address = await masterOf(cluster, source.brokerName);
        return {
          readers: await readersAt(cluster, { ...source, address }, topic),
          end: await endAt(cluster, address, topic),
        };
      }),
    );
    const end = sumBy(found, (one) => one.end);
    const readers = found.flatMap((one) => one.readers);
    if (end !== (lastEnd ?? end)) grownMs = nowMs;
    firstEnd ??= end;
    lastEnd = end;
    const remains = remainsOf(readers);
    if (nowMs - grownMs <= Math.min(QUIET_MS, graceMs)) {
      remains.push({
        kind: 'topic',
        name: topic,
        count: end - firstEnd,
        text: 'new on the source, which still grows',
        isStuck: false,
      });
    }
    const rows = awaited(remains, record);
    const isStuck = rows.length > 0 && rows.every((row) => row.isStuck);
    if (!isStuck) lastActiveMs = nowMs;
    const waitsFor = remainsText(remains, Math.ceil(routesEndMs - nowMs), record);
    return { readers, remains, waitsFor, isStalled: isStuck && nowMs - lastActiveMs >= graceMs };
  };
}
