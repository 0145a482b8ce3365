// A lower limit of retention takes effect only after a grace period, so that a typing mistake can be undone. The disk's
// limits are saved in `gantry/retention.json`, so an edit of the settings before a restart gets that period too.

import { bytesText, clearFinding, raiseFinding, timeText } from '../../common/index.ts';
import { type DiskDependencies, StateFile } from '../../io/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';

const HOUR_MS = 3_600_000;
const FINDING = { id: 'retention-shortened', subject: 'disk' };
/** Stands for gantryLocalReservedBytes=0, so that a lower number always keeps less. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER;

/** A limit that is in force, and a lower one that waits for the end of its grace period. */
export interface Limit {
  readonly value: number;
  readonly lowered?: { readonly value: number; readonly sinceMs: number };
}

export function nextLimit(old: Limit | undefined, wanted: number, nowMs: number, graceMs: number): Limit {
  const sinceMs = old?.lowered?.value === wanted ? old.lowered.sinceMs : nowMs;
  const waits = old !== undefined && wanted < old.value && nowMs < sinceMs + graceMs;
  return waits ? { value: old.value, lowered: { value: wanted, sinceMs } } : { value: wanted };
}

export type DiskLimits = Pick<MessageStoreConfig, 'fileReservedTime' | 'gantryLocalReservedBytes'>;
type Saved = { hours?: Limit; bytes?: Limit };

interface DiskGraceDependencies extends DiskDependencies {
  readonly config: MessageStoreConfig;
}

export class DiskGrace {
  readonly #deps: DiskGraceDependencies;
  #saved: Saved | undefined;
  /** The content of the file. It lags behind `#saved` while the file can't be written. */
  #text = '';

  constructor(deps: DiskGraceDependencies) {
    this.#deps = deps;
  }

  /** The limits that are in force. They are the settings themselves until `follow` is called. */
  get limits(): DiskLimits {
    const { config } = this.#deps;
    const { hours, bytes } = (config.gantryRetentionGraceHours > 0 && this.#saved) || {};
    return {
      fileReservedTime: Math.max(config.fileReservedTime, hours?.value ?? 0),
      gantryLocalReservedBytes:
        config.gantryLocalReservedBytes && Math.max(config.gantryLocalReservedBytes, bytes?.value ?? 0),
    };
  }

  /** Begins and ends grace periods as the settings demand. @throws GantryError IO, DISK_FULL */
  follow(): void {
    const { clock, config, fs, logger } = this.#deps;
    const file = new StateFile(fs, `${config.storePathRootDir}/gantry/retention.json`, 'if missing or corrupt');
    const graceMs = config.gantryRetentionGraceHours * HOUR_MS;
    // Without a readable file, the settings apply at once, as in a store that RocketMQ has left.
    const corrupt = (problem: string): void => logger.warn(`${problem}, so a lower retention may apply at once`);
    const old = this.#saved ?? file.load(parse, corrupt) ?? {};
    if (this.#saved === undefined) this.#text = JSON.stringify(old);
    const hours = nextLimit(old.hours, config.fileReservedTime, clock.now(), graceMs);
    const bytes = nextLimit(old.bytes, config.gantryLocalReservedBytes || NO_LIMIT, clock.now(), graceMs);
    this.#saved = { hours, bytes };
    const lines = [hours, bytes].flatMap((limit) => {
      if (limit.lowered === undefined) return [];
      const { value, sinceMs } = limit.lowered;
      const what =
        limit === hours
          ? `fileReservedTime=${value} replaces ${limit.value}, and deletes the messages from before ${timeText(sinceMs + graceMs - value * HOUR_MS)}`
          : `gantryLocalReservedBytes=${value} deletes all but the newest ${bytesText(value)} of the log`;
      return `From ${timeText(sinceMs + graceMs)} on, ${what}.`;
    });
    const advice = 'To keep them, set the old value again. To free the space now, run "gantry maintain expire-log".';
    if (lines.length === 0) clearFinding(logger, FINDING.id, FINDING.subject);
    else raiseFinding(logger, { ...FINDING, severity: 'note', text: lines.join(' '), advice });
    const text = JSON.stringify(this.#saved);
    if (text !== this.#text) file.save(text);
    this.#text = text;
  }
}

function parse(text: string): Saved {
  const { hours, bytes } = JSON.parse(text);
  if (!Number.isInteger(hours.value) || !Number.isInteger(bytes.value)) throw new Error('a limit is no whole number');
  return { hours, bytes };
}
