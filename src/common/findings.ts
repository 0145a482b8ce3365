// A standing finding is a bad state that a part of a server knows about, and that a check from outside would miss.
//
// A finding is logged when it is raised and when it is cleared. In between it is listed in the broker's snapshot, from
// where `gantry doctor`, the metrics and the dashboard take it. Its beginning and end are also events (events.ts).

import type { Clock } from './clock.ts';
import type { NewEvent } from './events.ts';
import type { Logger } from './logger.ts';

export interface StandingFinding {
  /** Names the kind of trouble, such as `table-not-copied`. runbooks.ts lists them all. */
  readonly id: string;
  /**
   * Names what it is about, such as a table, group or peer. There is at most one finding for each pair of id and
   * subject.
   */
  readonly subject?: string;
  /** The history finds the finding by these names. A subject of the form `topic@group` needs neither. */
  readonly topic?: string | undefined;
  readonly group?: string | undefined;
  /** An error stops messages now, and a warning delays or endangers them. With only notes a server is healthy. */
  readonly severity: 'error' | 'warning' | 'note';
  /** What is wrong and why, in whole sentences. */
  readonly text: string;
  /** Names the command or setting that helps, in whole sentences. */
  readonly advice: string;
  /** The finding ends by itself this long after it was last raised. Without this, it remains until it is cleared. */
  readonly forMs?: number;
}

/** Each kind of finding keeps at most this many subjects, because many subjects are names that clients choose. */
export const MAX_SUBJECTS = 100;
/** This many events are kept while nobody takes them, as during the start of a broker. */
const MAX_EARLY_EVENTS = 1000;
const LEVELS = { error: 'error', warning: 'warn', note: 'info' } as const;

/** Where a part reports its findings. */
export interface Findings {
  /** Raising a finding again updates it, and logs it again only if its severity has changed. */
  raise(finding: StandingFinding): void;
  /** Does nothing if the finding is not currently raised, so it can be called after every success. */
  clear(id: string, subject?: string): void;
  /** Removes a finding without logging that it is over. It is for a part that stops while the trouble remains. */
  withdraw(id: string, subject?: string): void;
  list(): StandingFinding[];
}

/** Keeps the current findings of one server, and passes its events on to its history. */
export class StandingFindings implements Findings {
  readonly #byId = new Map<string, Map<string, { finding: StandingFinding; endsAtMs: number }>>();
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #early: NewEvent[] = [];
  #history: ((event: NewEvent) => void) | undefined;

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Hands all events to `history`, beginning with those that were recorded before. */
  sendEventsTo(history: (event: NewEvent) => void): void {
    this.#history = history;
    for (const event of this.#early.splice(0)) history(event);
  }

  record(event: NewEvent): void {
    if (this.#history !== undefined) this.#history(event);
    else if (this.#early.length < MAX_EARLY_EVENTS) this.#early.push(event);
  }

  raise(finding: StandingFinding): void {
    const { id, subject = '', forMs = Number.POSITIVE_INFINITY } = finding;
    const now = this.#clock.monotonic();
    const subjects = this.#byId.get(id) ?? this.#byId.set(id, new Map()).get(id)!;
    const before = subjects.get(subject);
    if (before === undefined && subjects.size >= MAX_SUBJECTS) {
      this.#dropEnded();
      if (subjects.size >= MAX_SUBJECTS) return;
    }
    subjects.set(subject, { finding, endsAtMs: now + forMs });
    if (before !== undefined && before.endsAtMs > now && before.finding.severity === finding.severity) return;
    logFinding(this.#logger, finding);
    this.#recordChange('finding-began', finding);
  }

  clear(id: string, subject = ''): void {
    const subjects = this.#byId.get(id);
    const standing = subjects?.get(subject);
    if (subjects === undefined || standing === undefined) return;
    subjects.delete(subject);
    this.#logger.info(`Resolved: ${standing.finding.text}`, { finding: id });
    this.#recordChange('finding-ended', standing.finding);
  }

  /** Notes are left out, since a server that has only notes is healthy. */
  #recordChange(kind: NewEvent['kind'], { id, severity, subject = '', text, ...names }: StandingFinding): void {
    if (severity === 'note') return;
    const [, topic = names.topic, group = names.group] = /^([^@\s,]+)@([^@\s,]+)$/.exec(subject) ?? [];
    this.record({ kind, finding: id, text, topic, group });
  }

  /** Raises these findings, and clears all others. */
  replace(findings: readonly StandingFinding[]): void {
    const kept = new Set(findings.map(({ id, subject = '' }) => `${id} ${subject}`));
    for (const { id, subject = '' } of this.list()) if (!kept.has(`${id} ${subject}`)) this.clear(id, subject);
    for (const finding of findings) this.raise(finding);
  }

  withdraw(id: string, subject = ''): void {
    this.#byId.get(id)?.delete(subject);
  }

  list(): StandingFinding[] {
    this.#dropEnded();
    return [...this.#byId.values()].flatMap((subjects) => [...subjects.values()].map(({ finding }) => finding));
  }

  #dropEnded(): void {
    const now = this.#clock.monotonic();
    for (const [id, subjects] of this.#byId) {
      for (const [subject, { endsAtMs }] of subjects) if (endsAtMs <= now) this.clear(id, subject);
    }
  }
}

/** For a client or a tool, which nobody asks for its findings. Each is logged whenever it is raised, and not kept. */
export function loggedFindings(logger: Logger): Findings {
  return { raise: (finding) => logFinding(logger, finding), clear() {}, withdraw() {}, list: () => [] };
}

function logFinding(logger: Logger, { id, severity, text, advice }: StandingFinding): void {
  logger[LEVELS[severity]](`${text} ${advice}`, { finding: id });
}
