// Copies what is not in the log from the master: topics, groups, and the progress of consumers, delay levels and timer.
//
// Progress describes messages, so it must not arrive before them. The slave fetches the progress, then asks where the
// master's log ends, and keeps both until its own log is durable up to there. Otherwise it would skip messages after a
// failover. RocketMQ: SlaveSynchronize takes the progress at once.

import { errorText, GantryError, type JsonObject } from '../../common/index.ts';
import { parseJson, RequestCode } from '../../remoting/index.ts';
import { isLightQueue } from '../../store/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { saveInTurn } from '../config-manager.ts';
import { TopicConfig } from '../topic/topic-config.ts';
import { GROUPS, type PagedTable, PeerBroker, type Progress, TOPICS } from './peer-broker.ts';
import { Rounds } from './rounds.ts';

export type SynchronizeParts = Pick<
  BrokerContext,
  | 'config'
  | 'peerClock'
  | 'logger'
  | 'store'
  | 'reach'
  | 'topics'
  | 'mappings'
  | 'groups'
  | 'requestModes'
  | 'offsets'
  | 'schedule'
  | 'timer'
>;

/** Ms between two looks whether the log has reached the progress that waits. */
const LOOK_MS = 50;

export class SlaveSynchronize {
  readonly masterAddr: string;
  /** Whether the master has answered in the last round. */
  isReachable = false;
  readonly #parts: SynchronizeParts;
  readonly #master: PeerBroker;
  readonly #isFollowing: () => boolean;
  readonly #fetching: Rounds;
  readonly #taking: Rounds;
  readonly #versions = new Map<PagedTable, string>();
  #requestModes = '';
  #waiting: { readonly progress: Progress; readonly logEnd: number } | undefined;
  /** Topics with messages here that the master's table has left out; true until the master was asked about them. */
  #strays = new Map<string, boolean>();

  constructor(parts: SynchronizeParts, masterAddr: string, isFollowing: () => boolean) {
    const { config, logger, peerClock: clock, reach } = parts;
    this.masterAddr = masterAddr;
    this.#parts = parts;
    this.#master = new PeerBroker(reach.invoke, masterAddr);
    this.#isFollowing = isFollowing;
    this.#fetching = new Rounds({
      clock,
      logger,
      failure: `cannot copy the tables of the master ${masterAddr}`,
      work: () => this.#fetch(),
      pauseMs: () => config.gantrySlaveSyncInterval,
    });
    this.#taking = new Rounds({
      clock,
      logger,
      failure: `cannot take the offsets of the master ${masterAddr}`,
      work: () => this.#takeProgress(),
      pauseMs: () => (this.#waiting === undefined ? config.gantrySlaveSyncInterval : LOOK_MS),
    });
  }

  get hasTopics(): boolean {
    return this.#versions.has(TOPICS);
  }

  run(): Promise<void> {
    return this.#fetching.run();
  }

  stop(): void {
    this.#fetching.stop();
    this.#taking.stop();
  }

  /** For a new master: creates the topics whose messages have arrived since the table was last copied. */
  restoreTopics(): void {
    const { config, logger, store, topics } = this.#parts;
    for (const [name, queueId] of this.#storedTopics()) {
      if (topics.has(name) || this.#strays.has(name)) continue;
      logger.warn(
        `topic ${name} has messages, but its settings were not copied in time: check them on ${config.brokerName}`,
      );
      const topic = new TopicConfig(name, { readQueueNums: queueId + 1, writeQueueNums: queueId + 1 });
      const attributes = new Map(store.replication.hasBatchQueues(name) ? [['+queue.type', 'BatchCQ']] : []);
      topics.update([{ topic, attributes }]).catch((error: unknown) => logger.error(errorText(error)));
    }
  }

  async #fetch(): Promise<void> {
    const { groups, mappings, requestModes, store, topics } = this.#parts;
    const { dispatched } = store.watermarks;
    const masterEnd = await this.#master.logEnd().catch((error: unknown) => {
      this.isReachable = false;
      throw error;
    });
    this.isReachable = true;
    // A master that has lost its disk must not wipe out the only copy of the tables.
    if (masterEnd < dispatched) throw new GantryError('RESPONSE', 'its log ends before the log of this slave');
    if (this.#waiting !== undefined && this.#waiting.logEnd > masterEnd) this.#waiting = undefined;
    await this.#copyTopics();
    await this.#copyGroups();
    await this.#copyRequestModes();
    await saveInTurn([topics, mappings, groups, requestModes]);
    // Newer progress would only move the goal, and a slave that always lags would never take any.
    if (this.#waiting === undefined) {
      const progress = await this.#master.progress();
      this.#waiting = { progress, logEnd: await this.#master.logEnd() };
    }
    await this.#taking.run();
    if (this.#isFollowing() && store.watermarks.dispatched >= masterEnd) await this.#deleteStrays();
  }

  async #copyTopics(): Promise<void> {
    const { mappings, store, topics } = this.#parts;
    const version = await this.#master.versionOf(TOPICS);
    if (version === this.#versions.get(TOPICS)) return;
    const stored = [...this.#storedTopics().keys()];
    const table = await this.#master.whole(TOPICS);
    if (this.#fetching.stopped) return;
    topics.replace(table);
    store.replication.correctQueueKinds();
    mappings.replace({
      dataVersion: table['mappingDataVersion'] ?? null,
      topicQueueMappingInfoMap: table['topicQueueMappingDetailMap'] ?? null,
    });
    this.#strays = new Map(stored.filter((topic) => !topics.has(topic)).map((topic) => [topic, true]));
    this.#versions.set(TOPICS, version);
  }

  async #copyGroups(): Promise<void> {
    const version = await this.#master.versionOf(GROUPS);
    if (version === this.#versions.get(GROUPS)) return;
    const table = await this.#master.whole(GROUPS);
    if (this.#fetching.stopped) return;
    this.#parts.groups.replace(table);
    this.#versions.set(GROUPS, version);
  }

  async #copyRequestModes(): Promise<void> {
    const body = await this.#master.optional(RequestCode.GET_ALL_MESSAGE_REQUEST_MODE);
    const text = body && Buffer.from(body).toString();
    if (text === undefined || text === this.#requestModes || this.#fetching.stopped) return;
    this.#parts.requestModes.replace(parseJson(text) as JsonObject);
    this.#requestModes = text;
  }

  async #takeProgress(): Promise<void> {
    const { offsets, schedule, store, timer } = this.#parts;
    if (this.#waiting === undefined) return;
    const { progress, logEnd } = this.#waiting;
    const isHere = (): boolean => this.#isFollowing() && store.watermarks.dispatched >= logEnd;
    if (!isHere()) return;
    this.#waiting = undefined;
    if (store.watermarks.flushed < logEnd) await store.flushLog();
    if (this.#taking.stopped || !isHere()) return;
    offsets.adopt(progress.offsets, store, 'all');
    schedule.offsets.adopt(progress.delays, 'all');
    if (progress.timer !== undefined) timer.adopt(progress.timer.checkpoint, progress.timer.metrics, 'all');
  }

  /** Deletes the queues that the master has deleted. If their topic is created again, its offsets begin at 0. */
  async #deleteStrays(): Promise<void> {
    const { offsets, store } = this.#parts;
    if (![...this.#strays.values()].includes(true)) return;
    for (const [topic, queueId] of this.#storedTopics()) {
      if (this.#strays.get(topic) !== true) continue;
      const { ext } = await this.#master.ask(RequestCode.GET_MAX_OFFSET, { topic, queueId });
      if (this.#fetching.stopped) return;
      if (ext['offset'] !== '0') continue;
      await store.deleteTopics([topic]);
      offsets.removeTopic(topic);
      this.#strays.delete(topic);
    }
    for (const topic of this.#strays.keys()) this.#strays.set(topic, false);
  }

  /** The users' topics that have messages here, each with the highest id of such a queue. */
  #storedTopics(): Map<string, number> {
    const { store, topics } = this.#parts;
    const found = new Map<string, number>();
    for (const { topic, queueId } of store.queues()) {
      if (isLightQueue(topic) || topics.systemTopics.isSystem(topic)) continue;
      if (store.maxOffsetInQueue(topic, queueId, false) > 0) found.set(topic, Math.max(queueId, found.get(topic) ?? 0));
    }
    return found;
  }
}
