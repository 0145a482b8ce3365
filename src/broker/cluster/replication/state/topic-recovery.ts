// Reconciles the table of topics with the queues, where neither the change feed nor the journal has the facts: for
// topics that a send has created just before a failover, and for deletions, by a master that journals neither.
//
// A new master creates a topic that its log has and its table lacks, since a send may have created it just before the
// failover. But a delayed message or a commit can also reach a topic after its deletion. So the master searches the
// recent records for a send, and leaves the topic deleted if there is none, even if the deletion is older than the log.
// If records are unreadable or not yet confirmed, it creates the topic, because a needless topic does less harm than
// hidden messages.
//
// A former master may have deleted a topic just before it failed, so that no other replica learned of the deletion.
// When it returns as a slave, it finds that the new master has an earlier deletion of that topic, or none. It then
// undoes its own deletion, by rebuilding the topic's queues from its log. It may not become master until it has also
// copied the ends of the queues, which its log no longer shows for expired messages.

import { type Clock, errorText, type Logger, nextTurn } from '../../../../common/index.ts';
import { PropertyName, type StoredMessage, SysFlag } from '../../../../message/index.ts';
import { isRetryOrDeadLetterTopic, isWaitingTopic } from '../../../../protocol/index.ts';
import { isLightQueue, type MessageStore } from '../../../../store/index.ts';
import { forEachInTurns } from '../../../base/in-turns.ts';
import { messageAt, messagesOf, selectLater } from '../../../base/store-reads.ts';
import type { ConsumerOffsetManager } from '../../../state/offset/consumer-offset-manager.ts';
import { TopicConfig } from '../../../state/topic/topic-config.ts';
import type { TopicConfigManager } from '../../../state/topic/topic-config-manager.ts';
import type { PeerBroker } from '../role/peer-broker.ts';
import type { CopyNote } from './copy-note.ts';
import type { Pass } from './state-reader.ts';

interface Dependencies {
  readonly clock: Clock;
  readonly config: { readonly brokerName: string };
  readonly logger: Logger;
  readonly note: CopyNote;
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
  readonly offsets: ConsumerOffsetManager;
}

interface Unlisted {
  readonly name: string;
  readonly queueId: number;
  readonly lastEnd: number;
}

/** While the table doesn't change, the position is saved at most this often. */
const NOTE_MS = 5000;
const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;
/** A waiting message has one of these properties once the broker has stored it again. */
const RENEWED = ['TIMER_ROLL_TIMES', 'TIMER_ROLL_LABEL', 'TRANSACTION_CHECK_TIMES', 'TRAN_PREPARED_QUEUE_OFFSET'];

export class TopicRecovery {
  readonly #deps: Dependencies;
  /** The table has every topic with a record below this physical offset, unless the master has dropped the topic. */
  #knownTo: number | undefined;
  /** The version of the table when deletions were last looked for. */
  #checkedAt = -1;
  #notedAtMs = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Notes the position for the next start too, once the table is `saved`. It must advance even while the table doesn't
   * change, because delayed messages and commits still arrive in a deleted topic, and would make it look new.
   * A master without a journal leaves deleted topics behind, which a start must not restore.
   */
  async definitionsCopied({ journal, logEndBefore, parts }: Pass, saved: Promise<void>): Promise<void> {
    const { clock, note } = this.#deps;
    const [, part] = [...parts].find(([{ name }]) => name === 'topics') ?? [];
    if (part !== undefined) this.#knownTo = logEndBefore;
    await saved;
    const isRecent = Math.abs(clock.now() - this.#notedAtMs) < NOTE_MS;
    if (part === undefined || (isRecent && part.keys.length === 0)) return;
    this.#notedAtMs = clock.now();
    note.change({ topicsKnownTo: journal === undefined ? undefined : logEndBefore });
    // A failure is logged, and the next save repeats it.
    await note.saved().catch(() => {});
  }

  /**
   * Creates, on a new master, the topics whose messages have arrived since the table was last copied, or since the
   * record of the journal at `replayedFrom`, which may have removed them from the table.
   */
  async restoreTopics(replayedFrom: number = Number.POSITIVE_INFINITY): Promise<void> {
    const { config, logger, note, store, topics } = this.#deps;
    const knownTo = Math.min(this.#knownTo ?? note.noted.topicsKnownTo ?? replayedFrom, replayedFrom);
    this.#knownTo = undefined;
    note.change({ topicsKnownTo: undefined });
    note.persistIfChanged();
    if (knownTo === Number.POSITIVE_INFINITY) return;
    for (const { name, queueId, lastEnd } of await this.#unlisted(true)) {
      // In doubt the topic is restored, since acknowledged messages would otherwise be out of reach.
      if (lastEnd <= knownTo || (await this.#staysDeleted(name, knownTo).catch(() => false))) continue;
      logger.warn(
        `topic ${name} has messages, but its settings were not copied in time: check them on ${config.brokerName}`,
      );
      const topic = new TopicConfig(name, { readQueueNums: queueId + 1, writeQueueNums: queueId + 1 });
      const attributes = new Map(store.replication.hasBatchQueues(name) ? [['+queue.type', 'BatchCQ']] : []);
      topics.update([{ topic, attributes }]).catch((error: unknown) => logger.error(errorText(error)));
    }
  }

  /**
   * Tells whether a topic was deleted, and no producer has sent to it since then and since `knownTo`. Only a send
   * creates a topic. The delivery of a message that has waited for its time or its commit does not.
   */
  async #staysDeleted(name: string, knownTo: number): Promise<boolean> {
    const { store } = this.#deps;
    // Retries and dead letters keep the properties of their originals, so they can look like deliveries.
    if (isRetryOrDeadLetterTopic(name) || store.replication.queues.awaitingDispatch(name).length > 0) return false;
    const bornBefore = await this.#latestBirth(name);
    const isSend = (message: StoredMessage): boolean =>
      isSendTo(name, message) || (message.topic === name && message.bornTimestamp >= bornBefore);
    const queues = [...store.queues()];
    const from = Math.max(knownTo, store.deletedBelow(name));
    // A send to the topic itself is the likeliest, and the quickest to find.
    const own = queues.filter(({ topic }) => topic === name);
    for (const { topic, queueId } of [...own, ...queues.filter(({ topic }) => isWaitingTopic(topic))]) {
      if (await this.#mayHave(topic, queueId, from, isSend)) return false;
    }
    return true;
  }

  /**
   * Returns the time before which a message must have been born to count as a delivery. A client can send the properties
   * of a delivery again, so they are not enough without a deletion on record. The store forgets a deletion only when it
   * is older than the log, and so is every message that has waited since.
   */
  async #latestBirth(name: string): Promise<number> {
    const { store } = this.#deps;
    if (store.deletedBelow(name) > 0) return Number.POSITIVE_INFINITY;
    const { minimum } = store.watermarks;
    const first = minimum > 0 ? await messageAt(store, store.ledger?.firstRecord ?? minimum) : undefined;
    return first?.storeTimestamp ?? Number.NEGATIVE_INFINITY;
  }

  /** Searches a queue from its end back to the physical offset `from`. A message that can't be read counts as a match. */
  async #mayHave(
    topic: string,
    queueId: number,
    from: number,
    matches: (message: StoredMessage) => boolean,
  ): Promise<boolean> {
    const { clock, store } = this.#deps;
    const min = store.replication.queues.minOffsetOf(topic, queueId);
    let end: number = store.maxOffsetInQueue(topic, queueId);
    // Most queues have nothing that new, so the search begins with a single message.
    for (let count = 1; end > min; count = Math.min(2 * count, READ_MESSAGES)) {
      const start = Math.max(min, end - count);
      let isDone = false;
      for (let at = start; at < end;) {
        const result = await selectLater(store, topic, queueId, at, end - at, READ_BYTES);
        const messages = await messagesOf(store, result);
        const newer = messages.filter(({ physicalOffset }) => physicalOffset >= from);
        if (messages.length === 0 || newer.some(matches)) return true;
        isDone ||= newer.length < messages.length;
        at = result.nextBeginOffset;
      }
      if (isDone) break;
      end = start;
      await nextTurn(clock);
    }
    return false;
  }

  /**
   * Deletes the topics that are missing from the master's table, and whose queue is empty there. If such a topic is
   * created again, its offsets begin at 0.
   */
  async inferDeletions(master: PeerBroker): Promise<void> {
    const { offsets, store, topics } = this.#deps;
    const { version } = topics;
    if (version === this.#checkedAt) return;
    for (const { name: topic, queueId, lastEnd } of await this.#unlisted(false)) {
      if (lastEnd > (this.#knownTo ?? lastEnd)) return;
      const { ext } = await master.ask('GET_MAX_OFFSET', { topic, queueId });
      if (ext['offset'] !== '0') continue;
      await store.deleteTopics([topic]);
      offsets.removeTopic(topic);
    }
    this.#checkedAt = version;
  }

  /** Returns the users' topics that have messages here and are not in the table, with their highest non-empty queue. */
  async #unlisted(withUnconfirmed: boolean): Promise<Unlisted[]> {
    const { clock, store, topics } = this.#deps;
    const found: Unlisted[] = [];
    await forEachInTurns(clock, store.replication.queues.topics(), (name) => {
      if (topics.has(name) || isLightQueue(name) || topics.systemTopics.isSystem(name)) return;
      const ends = store.replication.queues.endsOf(name);
      const waiting = withUnconfirmed ? store.replication.queues.awaitingDispatch(name) : [];
      const queueId = Math.max(ends.at(-1)?.queueId ?? -1, ...waiting);
      const lastEnd = waiting.length > 0 ? store.watermarks.wrote : Math.max(...ends.map((end) => end.maxPhysicalEnd));
      if (queueId >= 0) found.push({ name, queueId, lastEnd });
    });
    return found;
  }
}

/** Tells whether a record in the topic `name`, or in one where messages wait, was stored by a send to `name`. */
function isSendTo(name: string, { properties, sysFlag, topic }: StoredMessage): boolean {
  const isBoundFor = properties.get(PropertyName.REAL_TOPIC) === name;
  if (topic !== name) return isBoundFor && !RENEWED.some((property) => properties.has(property));
  return !isBoundFor && !properties.has(PropertyName.TIMER_OUT_MS) && (sysFlag & SysFlag.TRANSACTION_COMMIT) === 0;
}
