// Serves the messages that a Java broker has moved into its tiered store, until they expire
// (docs/reference/compatibility.md).
//
// In the tier, a record's physical offset is its position in its queue's own log. RocketMQ hands that number out, but
// Gantry doesn't: if a consumer sent the message back, the number would refer to a different record in the broker's
// log. The queues of the tier get ranges of offsets from 2^52 on instead, far beyond the end of any log, and `recordAt`
// finds them there.

import {
  countOf,
  errorText,
  type FailStop,
  type Findings,
  GantryError,
  HOUR_MS,
  isRecord,
  type JsonObject,
  newMap,
  reportBroken,
  type Timer,
  toJson,
  viewOf,
} from '../../common/index.ts';
import { type DiskDependencies, findSaved, StateFile } from '../../io/index.ts';
import {
  type GetRequest,
  hasKey,
  type KeyQuery,
  type MessageStore,
  type OlderMessages,
  type OlderRun,
  storeTimeIn,
} from '../../store/index.ts';
import { FlatQueue, queueOffsetOf } from './flat-queue.ts';
import { candidatesIn, type IndexFile, openIndexFiles } from './tier-index.ts';
import {
  lackingFiles,
  listOf,
  readTierList,
  type Segment,
  type TierList,
  type TierSettings,
  tierFolder,
  tierListPath,
} from './tier-list.ts';

const TIER_PLACES_FROM = 2 ** 52;
const EXPIRY_MS = 60_000;
/** The index records times only to the second. */
const INDEX_ROUNDING_MS = 1000;
/** A look-up by key reads at most this many records. */
const MAX_CANDIDATES = 1024;

export interface JavaTierDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly config: TierSettings;
  readonly store: Pick<MessageStore, 'config' | 'older' | 'watchLog'>;
  /** Returns the attribute reserve.time of a topic, if it has one. */
  readonly reserveHours: (topic: string) => number | undefined;
}

export class JavaTier implements OlderMessages {
  readonly #deps: JavaTierDependencies;
  #list!: TierList;
  readonly #all: FlatQueue[] = [];
  readonly #topics = new Map<string, Map<number, FlatQueue>>();
  #index: readonly IndexFile[] = [];
  /** The topics that were deleted under Gantry, with the ids that they have in the tier. */
  readonly #deleted = new Map<string, number>();
  /** The topics that are deleted here, but that the master's tier served when its list was last adopted. */
  #deletedAlone: readonly string[] = [];
  readonly #note: StateFile;
  #timer: Timer | undefined;
  #countedAtMs = Number.NEGATIVE_INFINITY;

  private constructor(deps: JavaTierDependencies) {
    const { fs, config, logger, store } = deps;
    const root = store.config.storePathRootDir;
    this.#deps = deps;
    this.#note = new StateFile(fs, `${root}/gantry/java-tier.json`, 'if missing');
    findSaved(fs, logger, this.#note.path, (note) => this.#readNote(note));
    this.#serve(readTierList(fs, root, config));
  }

  #readNote({ deleted }: JsonObject): undefined {
    for (const [topic, id] of deleted as Array<[string, number]>) this.#deleted.set(topic, id);
  }

  #saveNote(): void {
    this.#note.save(JSON.stringify({ version: 1, deleted: [...this.#deleted] }));
  }

  #serve(list: TierList): void {
    const { fs, store } = this.#deps;
    const compacted = list.index.map(({ path }) => ({ path, isCompacted: true }));
    this.#list = list;
    this.#index = [...compacted, ...openIndexFiles(fs, store.config.storePathRootDir)];
    const reading = {
      fs,
      pace: (bytes: number) => store.older.pace(bytes),
      onDamage: (what: string) => this.#damaged(what),
    };
    for (const listed of this.#list.queues) {
      const queue = new FlatQueue(reading, listed, this.#all.at(-1)?.placesTo ?? TIER_PLACES_FROM);
      this.#all.push(queue);
      if (this.#deleted.get(listed.topic) === this.#idOf(listed.topic)) continue;
      this.#topics.getOrInsertComputed(listed.topic, newMap).set(listed.queueId, queue);
    }
  }

  /** Adds the tier to the store's sources of older messages. @throws GantryError CONFIG_FILE, IO. */
  static async open(deps: JavaTierDependencies): Promise<JavaTier> {
    const { clock, failStop, store } = deps;
    const tier = new JavaTier(deps);
    await tier.#expire();
    store.older.add(tier);
    store.watchLog({ topicDeleted: (topic) => tier.#forget(topic), deletionUndone: (topic) => tier.#restore(topic) });
    tier.#timer = clock.every(EXPIRY_MS, () => void tier.#expire().catch((error) => reportBroken(failStop, error)));
    return tier;
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Returns what `adopt` takes, or undefined if this store has no list. */
  get copy(): object | undefined {
    return this.#list.json && { list: this.#list.json, deleted: [...this.#deleted] };
  }

  /**
   * Takes the master's list if this store has none, as on a new replica. A store that has its own list keeps it,
   * because each Java broker may have written a tier of its own. The master's deletions apply to either list, since its
   * store forgets them once their part of the log has expired.
   * @throws FieldError, GantryError IO, DISK_FULL
   */
  async adopt(copy: JsonObject): Promise<void> {
    const { config, fs, findings, store } = this.#deps;
    if (!isRecord(copy['list'])) return;
    const list = listOf(fs, copy['list'] as JsonObject, config);
    if (this.#list.json !== undefined) {
      const theirs = new Map(copy['deleted'] as Array<[string, number]>);
      this.#deletedAlone = [...this.#deleted.keys()].filter((topic) => list.topics.has(topic) && !theirs.has(topic));
      // The ids are those of the master's list. A topic with another id there was written by Java after the deletion.
      for (const [topic, id] of theirs) if (id === this.#idOf(topic, list)) this.#forget(topic);
      return;
    }
    this.#readNote(copy);
    // The deletions go first, so that no crash leaves a list without them.
    this.#saveNote();
    new StateFile(fs, tierListPath(store.config.storePathRootDir), 'if missing').save(toJson(list.json));
    this.#serve(list);
    for (const id of ['java-tier', 'java-tier-unreadable']) findings.clear(id, 'list');
    await this.#expire();
  }

  firstOffset(topic: string, queueId: number): number | undefined {
    const queue = this.#topics.get(topic)?.get(queueId);
    return queue !== undefined && queue.first < queue.end ? queue.first : undefined;
  }

  async read({ topic, queueId, offset, maxMessages, maxBytes, filter }: Readonly<GetRequest>): Promise<OlderRun> {
    const queue = this.#topics.get(topic)?.get(queueId);
    if (queue === undefined) return { records: [], next: Number.POSITIVE_INFINITY };
    // The store applies the filter later, so a reader with a filter needs more records than it has asked for.
    const isFiltered = !filter.all || filter.record !== undefined;
    return await this.#told(
      isFiltered ? queue.read(offset, Infinity, Infinity) : queue.read(offset, maxMessages, maxBytes),
    );
  }

  async firstSince(topic: string, queueId: number, time: number): Promise<number | undefined> {
    const queue = this.#topics.get(topic)?.get(queueId);
    return queue && (await this.#told(queue.firstSince(time)));
  }

  async recordAt(offset: number): Promise<Uint8Array | undefined> {
    const queue = this.#all.find(({ placesFrom, placesTo }) => offset >= placesFrom && offset < placesTo);
    if (queue === undefined || !this.#topics.has(queue.listed.topic)) return undefined;
    return await this.#told(queue.recordAt(offset - queue.placesFrom));
  }

  async query({ topic, key, type, begin, end, maxCount }: KeyQuery): Promise<Uint8Array[]> {
    const { config, fs, store } = this.#deps;
    const queues = this.#topics.get(topic);
    // The tier's index has no tags.
    if (queues === undefined || type === 'T' || [...queues.values()].every((queue) => queue.first >= queue.end)) {
      return [];
    }
    const candidates = [];
    for (const file of this.#index) {
      const found = await this.#told(
        candidatesIn(fs, file, config.tieredStoreIndexFileMaxHashSlotNum, `${topic}#${key}`),
      );
      for (const one of found) {
        const isInTime = one.time > begin - INDEX_ROUNDING_MS && one.time < end + INDEX_ROUNDING_MS;
        if (isInTime && one.topicId === this.#idOf(topic)) candidates.push(one);
      }
    }
    candidates.sort((a, b) => b.time - a.time || b.position - a.position);
    const records = new Map<string, Uint8Array>();
    for (const { queueId, position } of candidates.slice(0, MAX_CANDIDATES)) {
      if (records.size >= maxCount) break;
      const bytes = await this.#told(queues.get(queueId)?.recordAt(position) ?? Promise.resolve(undefined));
      if (bytes === undefined || !hasKey(bytes, topic, key, type)) continue;
      const offset = queueOffsetOf(bytes);
      const time = storeTimeIn(viewOf(bytes), 0);
      // The tier also has messages that are still in the log, where the store has found them already.
      if (time >= begin && time <= end && offset < store.older.localMin(topic, queueId)) {
        records.set(`${queueId} ${offset}`, bytes);
      }
    }
    return [...records.values()].reverse();
  }

  /** Hides what has expired, and tells `doctor` what is left. */
  async #expire(): Promise<void> {
    const { clock, config, findings, reserveHours } = this.#deps;
    if (this.#list.json === undefined) return this.#lacksList();
    let messages = 0;
    let lastExpiry = 0;
    let failure: unknown;
    for (const [topic, queues] of this.#topics) {
      const own = reserveHours(topic) ?? this.#list.topics.get(topic)?.reserveHours ?? -1;
      const reserved = own > 0 ? own : config.tieredStoreFileReservedTime;
      const hours = config.tieredStoreDeleteFileEnable ? reserved : Infinity;
      for (const queue of queues.values()) {
        await queue.expireBefore(clock.now() - hours * HOUR_MS).catch((error: unknown) => {
          if (!(error instanceof GantryError)) throw error;
          failure ??= error;
        });
        messages += queue.end - queue.first;
        if (queue.first < queue.end) {
          lastExpiry = Math.max(lastExpiry, queue.listed.log.at(-1)!.endTime + hours * HOUR_MS);
        }
      }
    }
    if (failure !== undefined) this.#unreadable(failure);
    const until = lastExpiry < 8.64e15 ? `, the last of which expires at ${new Date(lastExpiry).toISOString()}` : '';
    findings.raise({
      id: 'java-tier',
      severity: 'note',
      text:
        messages > 0
          ? 'The tiered storage that a Java broker wrote still serves ' +
            `${countOf(messages, 'message')}${until}. New messages do not go into it.`
          : 'The tiered storage that a Java broker wrote has no messages left. New messages do not go into it.',
      advice:
        messages > 0
          ? 'To keep new messages for longer, set gantryBucket or gantryKeepConsumedHours.'
          : 'Remove messageStorePlugIn from the settings, and delete the files under tieredStoreFilePath.',
    });
    if (messages === 0) findings.clear('java-tier-unreadable');
  }

  /** Without the list, nothing is known about the tier's files. So nobody may be advised to remove them. */
  #lacksList(): void {
    const { config, fs, findings, store } = this.#deps;
    const folder = `${tierFolder(config)}/${config.brokerName}`;
    const path = tierListPath(store.config.storePathRootDir);
    const hasFiles = fs.stat(folder) !== undefined;
    findings.raise({
      id: hasFiles ? 'java-tier-unreadable' : 'java-tier',
      subject: 'list',
      severity: hasFiles ? 'error' : 'note',
      text:
        `This store lacks ${path}, which lists the files of a Java broker's tiered ` +
        `storage. Consumers skip any messages in ${folder}.`,
      advice:
        'Copy that file from the store of the Java broker that wrote the tiered storage, and ' +
        'restart. If that store has no such file, unset messageStorePlugIn.',
    });
  }

  /** A topic that is created again begins at offset 0, and must not get the messages of the deleted topic. */
  #forget(topic: string): void {
    if (!this.#topics.delete(topic)) return;
    this.#deleted.set(topic, this.#idOf(topic));
    this.#saveNote();
  }

  /** The master's store may have forgotten an earlier deletion of the topic, so the master's tier must agree too. */
  #restore(topic: string): void {
    if (!this.#deletedAlone.includes(topic)) return;
    this.#deleted.delete(topic);
    for (const queue of this.#all) {
      if (queue.listed.topic === topic)
        this.#topics.getOrInsertComputed(topic, newMap).set(queue.listed.queueId, queue);
    }
    this.#saveNote();
  }

  #idOf(topic: string, list = this.#list): number {
    return list.topics.get(topic)?.id ?? -1;
  }

  /** Returns the result of `work`. If it fails, the failure is also reported to `doctor`. */
  #told<T>(work: Promise<T>): Promise<T> {
    return work.catch((error: unknown) => {
      this.#unreadable(error);
      throw error;
    });
  }

  #unreadable(error: unknown): void {
    const { clock, fs, findings } = this.#deps;
    // Consumers retry several times a second, and the count costs a system call for each file.
    if (clock.monotonic() - this.#countedAtMs < EXPIRY_MS / 2) return;
    this.#countedAtMs = clock.monotonic();
    const served = this.#all.filter(({ first, end, listed }) => first < end && this.#topics.has(listed.topic));
    const lacking = lackingFiles(
      fs,
      served.flatMap(({ listed }): Segment[] => [...listed.log, ...listed.units]),
    );
    findings.raise({
      id: 'java-tier-unreadable',
      severity: 'error',
      text:
        'The tiered storage that a Java broker wrote ' +
        `${lacking ?? `cannot be read: ${errorText(error)}`}. Consumers of its ` +
        'messages wait.',
      advice:
        'Check tieredStoreFilePath and brokerClusterName, and make sure that the disk is ' +
        'mounted. "gantry reset" lets a group skip the unreadable messages.',
      forMs: 2 * EXPIRY_MS,
    });
  }

  #damaged(what: string): void {
    this.#deps.findings.raise({
      id: 'java-tier-damaged',
      subject: what,
      severity: 'warning',
      text: `A message in the tiered storage that a Java broker wrote is corrupt, and consumers skip it: ${what}.`,
      advice: 'If you have a backup of that file, restore it.',
      forMs: HOUR_MS,
    });
  }
}
