// Defines the answer to "What happened to this message?". Times are in ms since the Unix epoch.

/** What has happened to the messages with one key or id. */
export interface MessageTrace {
  /** The messages that were found, the oldest first. */
  messages: MessageFate[];
  /**
   * What a broker could not find out. If there are notes, `messages` may be incomplete. A note has `isUnsearched` if its
   * broker was not searched at all.
   */
  notes: Array<{ brokerName: string; text: string; isUnsearched?: true }>;
}

/** What has happened to one message. */
export interface MessageFate {
  /** The topic that it was sent to. */
  topic: string;
  /** The id that the producer gave it. */
  msgId: string;
  /**
   * Consumers can get only a `visible` message. A `transaction-parked` one got no answer to its checks, and is not
   * checked any more.
   */
  state:
    | 'visible'
    | 'scheduled'
    | 'transaction-open'
    | 'transaction-parked'
    | 'rolled-back'
    | 'recalled'
    | 'expired'
    | 'unknown';
  /** When a `scheduled` message is due, or when the message became `visible`, `recalled` or `transaction-parked`. */
  atMs?: number | undefined;
  /** How often the broker has asked the producer about the transaction. */
  checks?: number | undefined;
  /** Why the state is `unknown`. */
  reason?: string | undefined;
  /** The state in English. The wording may change. */
  text: string;
  /** The broker that has the record from which the state is known. */
  brokerName: string;
  /** The offset id of the record from which the state is known. */
  offsetMsgId: string;
  /** The time line: one event for each stored copy of the message, the oldest first. */
  events: FateEvent[];
  /** One entry for each group that reads the topic, sorted by name. */
  groups: GroupFate[];
}

/** The storing of one copy of a message. */
export interface FateEvent {
  /** When it happened, in ms since 1970. */
  atMs: number;
  /** What happened to the message. */
  kind: 'scheduled' | 'prepared' | 'checked' | 'parked' | 'recalled' | 'visible' | 'failed' | 'retry' | 'dead-letter';
  /** The broker that has stored this copy. */
  brokerName: string;
  /** The group of a `failed`, `retry` or `dead-letter` event. */
  group?: string | undefined;
}

/** What one group has done with a message. */
export interface GroupFate {
  /** The name of the consumer group. */
  group: string;
  /**
   * Only `passed` means that all is well: the group has gone past the message, and no failure of its last delivery is
   * known. `before-start` means that the group began to read the topic at a later message.
   */
  state:
    | 'waiting'
    | 'in-flight'
    | 'retrying'
    | 'dead-letter'
    | 'filtered'
    | 'skipped-by-reset'
    | 'before-start'
    | 'passed'
    | 'unknown';
  /**
   * When a popped `in-flight` message becomes visible again, when a retry is due, when the message became a dead letter,
   * or when the group was reset or began.
   */
  atMs?: number | undefined;
  /** The number of the retry that the state is about, or 0 for the first delivery. */
  retry: number;
  /** The number of unfinished messages before a `waiting` one in its queue. */
  ahead?: number | undefined;
  /** The id of the client that has an `in-flight` message. A broker forgets it when it restarts. */
  client?: string | undefined;
  /** The expression that a `filtered` message did not match. */
  filter?: string | undefined;
  /** What the group's handler threw at the last failed delivery, if its client has told the broker. */
  lastError?: string | undefined;
  /** Who has dropped the job with `gantry jobs drop`. Its state is then `skipped-by-reset`, and `atMs` says when. */
  droppedBy?: string | undefined;
  /** The command that sends the group's dead letters again. It is missing if this letter has been replayed already. */
  replay?: string | undefined;
  /** Why the state is `unknown`, or why a `waiting` message is not delivered. */
  reason?: string | undefined;
  /** The state in English. The wording may change. */
  text: string;
}

/** What one copy of a message shows about a group. `sinceMs` is when that copy was stored, or last popped. */
export type GroupFinding = Omit<GroupFate, 'text'> & { sinceMs: number };

/** What one broker knows of a message. A group can have several findings. */
export type MessageFinding = Omit<MessageFate, 'groups' | 'text'> & { groups: GroupFinding[] };

/** The answer of one broker to GANTRY_TRACE_MESSAGE. */
export interface BrokerTrace {
  brokerName: string;
  messages: MessageFinding[];
  notes: string[];
  isUnsearched?: true;
}

/** A trace reads at most this many records of one key or id from each topic of a broker. */
export const MAX_TRACED_RECORDS = 256;

export function cutTraceNote(records: number): string {
  return (
    `The broker has more than ${records} records with this key or id, and only the newest were searched. ` +
    'To trace an older message, give its id; "gantry find" with a larger --count lists the ids.'
  );
}

/** Returns the answer for a broker that was not searched at all. */
export function unsearched(brokerName: string, note: string): BrokerTrace {
  return { brokerName, messages: [], notes: [note], isUnsearched: true };
}
