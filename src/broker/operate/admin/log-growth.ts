// Measures how a store grows, for `gantry capacity`. Everything comes from the files, so a restart loses nothing.

import { within } from '../../../common/index.ts';
import { ENTRY_HEAD_BYTES } from '../../../message/index.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';

export interface LogGrowth {
  /** The bytes of queues and index for each byte of the log. */
  readonly derivedRatio: number;
  /** The fastest growth of the log over an hour or more. It is absent if the log is younger, or the disk is too slow. */
  readonly peak?: Peak | undefined;
}

interface Peak {
  /** In bytes. */
  readonly perMs: number;
  readonly fromMs: number;
  readonly toMs: number;
}

type Sample = { readonly offset: number; readonly atMs: number };
type Context = Pick<BrokerContext, 'clock' | 'store'>;

const MIN_PEAK_MS = 3_600_000;
/** The first record of at most this many files is read. */
const MAX_SAMPLES = 256;
const READ_MS = 2000;

export async function logGrowth(context: Context): Promise<LogGrowth> {
  const samples = await within(context.clock, READ_MS, readSamples(context), []);
  let peak: Peak | undefined;
  for (const from of samples) {
    const to = samples.find(({ atMs, offset }) => offset > from.offset && atMs - from.atMs >= MIN_PEAK_MS);
    if (to === undefined) continue;
    const perMs = (to.offset - from.offset) / (to.atMs - from.atMs);
    if (perMs > (peak?.perMs ?? 0)) peak = { perMs, fromMs: from.atMs, toMs: to.atMs };
  }
  return { derivedRatio: context.store.statistics.derivedRatio(), peak };
}

async function readSamples({ clock, store }: Context): Promise<Sample[]> {
  const { minimum, wrote } = store.watermarks;
  const end = { offset: wrote, atMs: clock.now() };
  const step = store.config.mappedFileSizeCommitLog * Math.ceil(store.statistics.logFiles / MAX_SAMPLES);
  const read = (offset: number) => messageAt(store, offset).catch(() => undefined);
  const samples: Sample[] = [];
  for (let offset = minimum; offset < wrote; offset += step) {
    const first = (await read(offset)) ?? (store.ledger && (await read(offset + ENTRY_HEAD_BYTES)));
    if (first !== undefined) samples.push({ offset, atMs: first.storeTimestamp });
  }
  return [...samples, end];
}
