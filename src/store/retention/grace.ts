// A lower limit of retention takes effect only after a grace period, so that a typing mistake can be undone. On the
// disk that applies to gantryLocalReservedBytes, which is saved in `gantry/retention.json`, so that an edit of the
// settings before a restart gets the period too. The hours of the disk act at once, as fileReservedTime does in
// RocketMQ.

import { bytesText, type Findings, HOUR_MS, timeText } from '../../common/index.ts';
import { type DiskDependencies, StateFile } from '../../io/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';

const FINDING = { id: 'retention-shortened', subject: 'disk' };
/** Stands for gantryLocalReservedBytes=0, so that a lower number always keeps less. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER;

/**
 * A limit that is in force, and a lower one that waits for the end of its grace period. `gantry/retention.json` has one
 * as `bytes`, and its other fields are ignored.
 */
export interface Limit {
  readonly value: number;
  readonly lowered?: { readonly value: number; readonly sinceMs: number };
}

export function nextLimit(old: Limit | undefined, wanted: number, nowMs: number, graceMs: number): Limit {
  const sinceMs = old?.lowered?.value === wanted ? old.lowered.sinceMs : nowMs;
  const waits = old !== undefined && wanted < old.value && nowMs < sinceMs + graceMs;
  return waits ? { value: old.value, lowered: { value: wanted, sinceMs } } : { value: wanted };
}

export type DiskLimits = Pick<MessageStoreConfig, 'gantryLocalReservedBytes'>;

interface DiskGraceDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly config: MessageStoreConfig;
}

export class DiskGrace {
  readonly #deps: DiskGraceDependencies;
  #bytes: Limit | undefined;
  /** The content of the file. It lags behind `#bytes` while the file can't be written. */
  #text = '';

  constructor(deps: DiskGraceDependencies) {
    this.#deps = deps;
  }

  /** The limits that are in force. They are the settings themselves until `follow` is called. */
  get limits(): DiskLimits {
    const { config } = this.#deps;
    const bytes = config.gantryRetentionGraceHours > 0 ? this.#bytes : undefined;
    return {
      gantryLocalReservedBytes:
        config.gantryLocalReservedBytes && Math.max(config.gantryLocalReservedBytes, bytes?.value ?? 0),
    };
  }

  /** Begins and ends grace periods as the settings demand. @throws GantryError IO, DISK_FULL */
  follow(): void {
    const { clock, config, fs, logger, findings } = this.#deps;
    const file = new StateFile(fs, `${config.storePathRootDir}/gantry/retention.json`, 'if missing or corrupt');
    const graceMs = config.gantryRetentionGraceHours * HOUR_MS;
    // Without a readable file, the settings apply at once, as in a store that RocketMQ has left.
    const corrupt = (problem: string): void => logger.warn(`${problem}, so a lower retention may apply at once`);
    const old = this.#bytes === undefined ? file.load(parse, corrupt) : { bytes: this.#bytes };
    if (this.#bytes === undefined) this.#text = JSON.stringify(old ?? {});
    const bytes = nextLimit(old?.bytes, config.gantryLocalReservedBytes || NO_LIMIT, clock.now(), graceMs);
    this.#bytes = bytes;
    if (bytes.lowered === undefined) findings.clear(FINDING.id, FINDING.subject);
    else {
      const { value, sinceMs } = bytes.lowered;
      findings.raise({
        ...FINDING,
        severity: 'note',
        text:
          `From ${timeText(sinceMs + graceMs)} on, gantryLocalReservedBytes=${value} ` +
          `deletes all but the newest ${bytesText(value)} of the CommitLog.`,
        advice:
          'To keep the older messages, set the old value again. To free the space now, run "gantry maintain expire-log".',
      });
    }
    const text = JSON.stringify({ bytes });
    if (text !== this.#text) file.save(text);
    this.#text = text;
  }
}

function parse(text: string): { bytes: Limit } {
  const saved = JSON.parse(text);
  if (!Number.isInteger(saved.bytes.value)) throw new Error('a limit is no whole number');
  return saved;
}
