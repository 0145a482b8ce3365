// Reads and checks the tables in `config/` (docs/formats/config-files.md), without the broker that owns them.

import {
  CollectingLogger,
  errorText,
  GantryError,
  isJsonObject,
  type JsonObject,
  type JsonValue,
  type PrettyValue,
  prettyJson,
} from '../common/index.ts';
import { type FileSystem, findSaved } from '../io/index.ts';
import { importable, type ListedQueue, topicEntries } from '../store/tables/index.ts';

type EntryCheck = (entry: JsonValue, key: string) => boolean;

const isWhole = (value: JsonValue | undefined): boolean =>
  /^-?\d+$/.test(typeof value === 'object' ? '' : String(value));
const isOffsets: EntryCheck = (entry) => isJsonObject(entry) && Object.entries(entry).flat().every(isWhole);
const hasNumbers =
  (...fields: string[]): EntryCheck =>
  (entry) =>
    isJsonObject(entry) && fields.every((field) => isWhole(entry[field] ?? 0));

/** Names the table of each file, and says what a valid entry is. A broker regenerates a `renewed` file by itself. */
const FILES: Readonly<Record<string, { table: string; isEntry: EntryCheck; renewed?: true }>> = {
  'topics.json': { table: 'topicConfigTable', isEntry: hasNumbers('readQueueNums', 'writeQueueNums', 'perm') },
  'subscriptionGroup.json': { table: 'subscriptionGroupTable', isEntry: hasNumbers('retryQueueNums', 'retryMaxTimes') },
  'consumerOffset.json': { table: 'offsetTable', isEntry: isOffsets },
  'lmqConsumerOffset.json': { table: 'offsetTable', isEntry: isOffsets },
  'delayOffset.json': { table: 'offsetTable', isEntry: (offset, level) => isWhole(offset) && isWhole(level) },
  'messageRequestMode.json': { table: 'messageRequestModeMap', isEntry: isJsonObject },
  'topicQueueMapping.json': { table: 'topicQueueMappingInfoMap', isEntry: isJsonObject },
  'consumerFilter.json': { table: 'filterDataByTopic', isEntry: isJsonObject, renewed: true },
  'consumerOrderInfo.json': {
    table: 'table',
    isEntry: (entry) => isJsonObject(entry) && Object.values(entry).every(isJsonObject),
    renewed: true,
  },
  timermetrics: { table: 'timingCount', isEntry: hasNumbers('count'), renewed: true },
  transactionMetrics: { table: 'transactionCount', isEntry: hasNumbers('count'), renewed: true },
};

export interface ConfigFile {
  readonly path: string;
  /** The content comes from the file, or else from its `.bak`. It is undefined if neither can be used. */
  readonly json: JsonObject | undefined;
  /** What is wrong with the file itself. */
  readonly fault: string | undefined;
  readonly isRenewed: boolean;
}

export function readConfigFiles(fs: FileSystem, root: string): ConfigFile[] {
  const names = new Set([...Object.keys(FILES), ...fs.list(`${root}/config`).filter((name) => name.endsWith('.json'))]);
  const others = ['gantry/deleted-topics.json', 'compaction/position-checkpoint'];
  return [...[...names].map((name) => `config/${name}`), ...others].map((name) =>
    readConfigFile(fs, `${root}/${name}`),
  );
}

export function readConfigFile(fs: FileSystem, path: string): ConfigFile {
  const shape = FILES[path.slice(path.lastIndexOf('/') + 1)];
  const logger = new CollectingLogger();
  let json: JsonObject | undefined;
  let fault: string | undefined;
  try {
    const { source } = findSaved(fs, logger, path, (found) => {
      if (shape !== undefined) checkTable(found, shape.table, shape.isEntry);
      json = found;
      return undefined;
    });
    if (source === 'backup') {
      fault = logger.texts('warn').at(-1)!.replace(`: ${path}.bak is used instead`, '; its .bak is intact');
    }
  } catch (error) {
    fault = errorText(error).split(': nothing is started')[0]!.replace(`${path}.bak`, 'its .bak');
  }
  return { path, json, fault: fault?.replace(path, 'it'), isRenewed: shape?.renewed === true };
}

function checkTable(json: JsonObject, name: string, isEntry: EntryCheck): void {
  // A table may be left out. But if the file has other fields instead, it is the wrong kind of file.
  const table =
    json[name] ?? (Object.keys(json).every((key) => key === 'dataVersion' || key === name) ? {} : undefined);
  if (!isJsonObject(table)) throw new GantryError('CONFIG_FILE', `it has no table ${name}`);
  for (const [key, entry] of Object.entries(table)) {
    if (!isEntry(entry, key)) throw new GantryError('CONFIG_FILE', `the entry ${JSON.stringify(key)} is not valid`);
  }
}

/** Returns the text of a file with its table `name` replaced by `table`. The file's other fields are kept. */
export function withTable(json: JsonObject | undefined, name: string, table: ReadonlyMap<string, unknown>): string {
  return prettyJson({ ...importable(json ?? {}), [name]: table } as PrettyValue);
}

/**
 * Returns the text of `topics.json` with entries for all these queues. `models` has settings for topics that are new.
 */
export function topicsWith(
  json: JsonObject | undefined,
  queues: Iterable<ListedQueue>,
  models?: ReadonlyMap<string, JsonObject>,
): string {
  return withTable(json, 'topicConfigTable', topicEntries(json, queues, models));
}
