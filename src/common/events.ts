// Defines the events that a broker remembers for `gantry events` (docs/operate/monitoring.md). Any part reports one
// with the `recordEvent` that it is given, and the broker keeps them in its history (src/broker/state/history).

/** Messages that a group, or everybody, will never get. A loss is a finding until somebody acknowledges it. */
export const LOSS_KINDS = [
  'expired-unread',
  'deleted-for-space',
  'deleted-externally',
  'skipped',
  'parked',
  'discarded',
  'possibly-lost',
] as const;

export type LossKind = (typeof LOSS_KINDS)[number];

const OTHER_KINDS = [
  'reset',
  'jumped',
  'subscribed',
  'dead-lettered',
  'cancelled',
  'resumed',
  'committed',
  'rolled-back',
  'silenced',
  'change',
  'finding-began',
  'finding-ended',
  'role',
  'crash',
] as const;

export type EventKind = LossKind | (typeof OTHER_KINDS)[number];

export const EVENT_KINDS: readonly EventKind[] = [...LOSS_KINDS, ...OTHER_KINDS];

/** The queue offsets from `from` up to, but not including, `to`. */
export interface OffsetRange {
  readonly queueId: number;
  readonly from: number;
  readonly to: number;
}

export interface NewEvent {
  readonly kind: EventKind;
  /** What has happened, in whole sentences. For a loss it is only the cause, because losses are added up. */
  readonly text: string;
  readonly topic?: string | undefined;
  readonly group?: string | undefined;
  /** The number of messages, if it is known. */
  readonly count?: number | undefined;
  /** The messages, by place or by id. A history keeps the first few of each list. */
  readonly ranges?: readonly OffsetRange[] | undefined;
  readonly msgIds?: readonly string[] | undefined;
  /** Who has asked for it: `user@host`, or only the host without authentication. */
  readonly by?: string | undefined;
  /** The id of the finding that began or ended. */
  readonly finding?: string | undefined;
}

export interface RecordedEvent extends NewEvent {
  readonly id: string;
  /** The address of the broker that has recorded it. */
  readonly address: string;
  readonly atMs: number;
  /** When the last loss was added to this event. It is absent if there was only one. */
  readonly lastMs?: number | undefined;
  /** Rises with each update. Of two copies of an event, the one with the higher version holds. */
  readonly version: number;
  /** The parked transactions among `msgIds` that are being checked again. */
  readonly resumedIds?: readonly string[] | undefined;
  /** The acknowledgement of a loss, or the end of a silence. */
  readonly closed?: { readonly atMs: number; readonly by: string } | undefined;
}

export function isLoss({ kind }: Pick<NewEvent, 'kind'>): boolean {
  return (LOSS_KINDS as readonly string[]).includes(kind);
}

/** Adds an event to the history of a broker. It logs nothing, and never throws. */
export type RecordEvent = (event: NewEvent) => void;

/** For a store that is opened without a broker. */
export const noHistory: RecordEvent = () => {};

/** Records messages that a service of the broker had to give up. `logged` is the line of the log that says why. */
export function recordDiscarded(recordEvent: RecordEvent, logged: string, which: Partial<NewEvent> = {}): void {
  recordEvent({ kind: 'discarded', count: 1, text: `The log says of the first: ${logged}.`, ...which });
}
