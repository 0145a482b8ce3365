// Remembers how transactions have ended, after a rollback, a check, a restart or a failover. Two ends
// can contradict each other, since a check may come while the local transaction still runs and find nothing yet.
//
//   first end                then                      result
//   a check's rollback       a client's commit         the message is delivered, as in RocketMQ
//   any other rollback       a commit                  the commit is refused
//   a commit                 a rollback                the commit stands
//
// To apply these rules, the broker remembers the last 20,000 transactions that were checked or rolled back since its
// start. An operator's rollback is saved in a table, because the log doesn't say who ended a transaction.
//
// That table, config/gantryRollbacks.json, maps "UNIQ_KEY bornTimestamp bornHost bodyCRC" to `atMs`.

import { type Clock, countOf, type Findings, type Logger } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { isCopy, nameOf } from './half-message.ts';

/** At most this many outcomes are kept in memory, and this many rollbacks by operators on disk. */
const MAX_OUTCOMES = 20_000;
const MAX_ROLLBACKS = 1000;
const FINDING_MS = 600_000;

/** `repeat` means that send de-duplication has found the message in its topic. */
export type Decider = 'producer' | 'check' | 'operator' | 'repeat';

export interface Outcome {
  readonly commit: boolean;
  /** It is undefined for a commit that only the index tells of. */
  readonly by: Decider | undefined;
}

const DECIDERS = {
  producer: 'its producer',
  check: 'the answer to a check',
  operator: 'an operator',
  repeat: 'de-duplication',
} as const;

export class Outcomes {
  /**
   * The rollbacks by operators, which refuse later commits. They are saved, because no record of the log says who ended a
   * transaction. Their events can't serve for that: an operator's answer waits until every copy has this table, but
   * nothing waits for an event, and events of other kinds push it out.
   */
  readonly rollbacks: EntryTable;
  /** The number of contradictions since the start. */
  contradictions = 0;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #findings: Findings;
  /** The outcomes by `identityOf`, the oldest first. Each has the physical offset of the half message that ended. */
  readonly #recent = new Map<string, Outcome & { readonly physicalOffset: number }>();

  constructor(deps: ConfigDependencies) {
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#findings = deps.findings;
    this.rollbacks = new EntryTable(deps, 'gantryRollbacks.json');
  }

  /**
   * A message that is sent again with the same born timestamp has the identity of the first, but begins a transaction
   * of its own. The rollback of the first is then forgotten, so that it does not end the copies of the second either.
   */
  of(half: StoredMessage): Outcome | undefined {
    const identity = identityOf(half);
    if (this.rollbacks.entry(identity)) return { commit: false, by: 'operator' };
    const outcome = this.#recent.get(identity);
    const isSentAgain = outcome?.commit === false && half.physicalOffset > outcome.physicalOffset && !isCopy(half);
    if (!isSentAgain) return outcome;
    this.#recent.delete(identity);
    return undefined;
  }

  /** Records an outcome; undefined forgets it. */
  set(half: StoredMessage, outcome: Outcome | undefined): void {
    const identity = identityOf(half);
    if (outcome === undefined) this.#recent.delete(identity);
    else if (outcome.by === 'operator' && !outcome.commit) {
      this.rollbacks.set(identity, { atMs: this.#clock.now() });
      const keys = [...this.rollbacks.keys()];
      if (keys.length > MAX_ROLLBACKS) this.rollbacks.set(keys[0]!, undefined);
    } else {
      if (this.#recent.size >= MAX_OUTCOMES) this.#recent.delete(this.#recent.keys().next().value!);
      this.#recent.set(identity, { ...outcome, physicalOffset: half.physicalOffset });
    }
  }

  /** Is called when the log is truncated, which may have removed committed messages. */
  forgetCommits(): void {
    for (const [identity, { commit }] of this.#recent) if (commit) this.#recent.delete(identity);
  }

  /** Logs and counts two ends of one transaction that disagree. */
  contradicted(half: StoredMessage, first: Outcome, second: Outcome, isDelivered: boolean): void {
    // A repeat often meets a unique key in the producer's database, and is then rightly rolled back.
    if (first.by === 'repeat') return;
    const result = isDelivered ? 'The message is delivered.' : 'The message is not delivered.';
    const text = `${nameOf(half)} was ${textOf(first)}, and then ${textOf(second)}. ${result}`;
    this.#logger.warn(text);
    this.#findings.raise({
      id: 'transaction-contradicted',
      severity: 'warning',
      text:
        `${countOf(++this.contradictions, 'transaction')} got both a commit and ` +
        "a rollback. The broker's log names each of them.",
      advice:
        "Make the producer's transaction checker answer UNKNOW while the local transaction may still be " +
        'running, or raise transactionTimeOut above the duration of that transaction.',
      forMs: FINDING_MS,
    });
  }
}

function textOf({ commit, by }: Outcome): string {
  return `${commit ? 'committed' : 'rolled back'}${by === undefined ? '' : ` by ${DECIDERS[by]}`}`;
}

/** Returns a key that is the same for all copies of a half message and for the committed message. */
export function identityOf(message: StoredMessage): string {
  return `${message.messageId} ${message.bornTimestamp} ${message.bornHost} ${message.bodyCrc}`;
}
