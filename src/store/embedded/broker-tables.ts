// Records what a `Store` has promised in the tables that a broker reads, so that a broker on the same directory serves
// its topics and keeps their messages as long as the `Store` would. It also reads what a broker has purged.

import { errorText, GantryError, type JsonObject, nextTurn, type PrettyValue, prettyJson } from '../../common/index.ts';
import { type DiskDependencies, findSaved, makeDirectoryDurably, saveDurably } from '../../io/index.ts';
import {
  CONSUMED_SETTING,
  FOR_EVER_HOURS,
  HIDING_MARKS,
  isInternalTopic,
  isLightQueue,
  limitHours,
} from '../../protocol/index.ts';
import { defaultStoreConfig, type MessageStore, savedBrokerName } from '../index.ts';
import {
  entriesOf,
  importTables,
  layoutOf,
  markedEnds,
  PURGES_FILE,
  readTable,
  SavedPurges,
  type TableSettings,
  topicEntries,
  usesLightFile,
  versionOf,
  writeTable,
} from '../tables/index.ts';
import { HiddenMessages } from './hidden-messages.ts';

const SETTINGS_FILE = 'gantrySettings.json';
const RETENTION = [
  'fileReservedTime',
  CONSUMED_SETTING,
  'cleanFileForciblyEnable',
  'gantryLocalReservedBytes',
] as const;

export class BrokerTables {
  readonly #store: MessageStore;
  readonly #deps: DiskDependencies;
  readonly #root: string;
  readonly #settings: TableSettings;
  #json: JsonObject;
  /** The number of queues that the saved table has for each topic. */
  readonly #saved = new Map<string, number>();
  /** The highest queue of each topic that the next save adds. */
  readonly #wanted = new Map<string, number>();
  #lastSave: Promise<unknown> = Promise.resolve();
  #nextSave: Promise<void> | undefined;

  /** @throws GantryError CONFIG_FILE if the table of topics can't be read. */
  constructor(store: MessageStore, deps: DiskDependencies) {
    this.#store = store;
    this.#deps = deps;
    this.#root = store.config.storePathRootDir;
    // A `Store` doesn't know the broker's other settings that choose a layout.
    const layout = layoutOf(store.config) === 'v1' ? 'v1' : undefined;
    this.#settings = { layout, hasLightFile: usesLightFile(store.config) };
    this.#json = readTable(deps, this.#root, 'topics', this.#settings)?.json ?? {};
    this.#noteSaved(entriesOf(this.#json, 'topicConfigTable'));
  }

  /** Applies what a broker has hidden to the store. @throws GantryError CONFIG_FILE if its tables can't be read. */
  hideMarked(): HiddenMessages {
    const offsets = entriesOf(
      readTable(this.#deps, this.#root, 'consumerOffsets', this.#settings)?.json,
      'offsetTable',
    );
    const purges = new SavedPurges(this.#read(PURGES_FILE), offsets);
    return new HiddenMessages(this.#store, markedEnds(offsets, HIDING_MARKS), purges);
  }

  #read(name: string): JsonObject {
    let file: JsonObject = {};
    findSaved(this.#deps.fs, this.#deps.logger, `${this.#root}/config/${name}`, (found) => {
      file = found;
      return undefined;
    });
    return file;
  }

  /** Resolves when no save is running any more. */
  get settled(): Promise<unknown> {
    return this.#lastSave;
  }

  /**
   * Records the retention, and the queues of an earlier release or of a run that crashed. A directory that a broker
   * has created keeps that broker's retention and topics. @throws GantryError CONFIG_FILE, IO, DISK_FULL
   */
  async recordAtStart(): Promise<void> {
    const { fs } = this.#deps;
    const file = this.#read(SETTINGS_FILE);
    const table = entriesOf(file, 'table');
    // Every broker puts topics of its own into the table.
    const isOwn = savedBrokerName(fs, this.#root) === undefined && !this.#saved.keys().some(isInternalTopic);
    if (this.#updateRetention(table, isOwn)) {
      makeDirectoryDurably(fs, `${this.#root}/config`);
      saveDurably(fs, `${this.#root}/config/${SETTINGS_FILE}`, prettyJson({ ...file, table } as PrettyValue));
    }
    if (!isOwn) return;
    const queues = this.#store.queues().filter(({ topic }) => !isInternalTopic(topic) && !isLightQueue(topic));
    await Promise.all(queues.map(({ topic, queueId }) => this.list(topic, queueId)));
  }

  /**
   * Makes the entries that a broker's start takes for stored changes of its settings, which its file overrules
   * (setting-kind.ts). An entry loses `isOfLibrary` when an operator changes the setting. Returns whether any changed.
   *
   * "No limit" is stored as the highest fileReservedTime. That lifts a limit which a broker has taken from an earlier
   * entry, and it is all that a release without gantryKeepConsumedHours reads.
   */
  #updateRetention(table: Map<string, JsonObject>, isOwn: boolean): boolean {
    let hasChanged = false;
    for (const key of RETENTION) {
      const isLimit = key === 'fileReservedTime';
      const value = String(isLimit ? Math.min(limitHours(this.#store), FOR_EVER_HOURS) : this.#store.config[key]);
      const original = String(defaultStoreConfig('')[key]);
      const entry = table.get(key);
      const isNew = entry === undefined && isOwn && (isLimit || this.#store.isGiven(key));
      if (!isNew && (entry?.['isOfLibrary'] !== true || entry['value'] === value)) continue;
      const first = { original, atStart: original, wasGiven: false, savedFor: '', isKept: true, isOfLibrary: true };
      table.set(key, { ...first, ...entry, value, atMs: this.#deps.clock.now() });
      hasChanged = true;
    }
    return hasChanged;
  }

  /**
   * Returns undefined if the saved table has this queue. Otherwise it resolves once that is so. The queues of one turn
   * of the event loop share a save.
   */
  list(topic: string, queueId: number): Promise<void> | undefined {
    if (queueId < (this.#saved.get(topic) ?? 0)) return undefined;
    this.#wanted.set(topic, Math.max(queueId, this.#wanted.get(topic) ?? 0));
    if (this.#nextSave === undefined) {
      this.#nextSave = this.#lastSave.then(() => nextTurn(this.#deps.clock)).then(() => this.#save());
      this.#lastSave = Promise.allSettled([this.#nextSave]);
    }
    return this.#nextSave;
  }

  #save(): void {
    this.#nextSave = undefined;
    const queues = Array.from(this.#wanted, ([topic, queueId]) => ({ topic, queueId }));
    this.#wanted.clear();
    const entries = topicEntries(this.#json, queues);
    const version = versionOf(this.#json);
    const dataVersion = { ...version, counter: version.counter + 1, timestamp: this.#deps.clock.now() };
    const json = { ...this.#json, dataVersion, topicConfigTable: Object.fromEntries(entries) };
    try {
      importTables(this.#deps, this.#root, this.#settings);
      writeTable(this.#deps.fs, this.#root, 'topics', json);
    } catch (cause) {
      const text = `the messages may be stored, but the table of topics cannot be saved: ${errorText(cause)}`;
      throw new GantryError('IO', text, { cause });
    }
    this.#json = json;
    this.#noteSaved(entries);
  }

  #noteSaved(entries: ReadonlyMap<string, JsonObject>): void {
    for (const [topic, entry] of entries) this.#saved.set(topic, Number(entry['readQueueNums'] ?? 0));
  }
}
