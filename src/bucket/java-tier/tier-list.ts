// Reads `config/tieredStoreMetadata.json`, the only list of the segments in a Java broker's tier
// (docs/formats/bucket.md). Gantry changes neither that file nor the tier.

import { createHash } from 'node:crypto';
import { countOf, FieldError, isRecord, type JsonObject, listText, silentLogger } from '../../common/index.ts';
import { type FileSystem, findSaved } from '../../io/index.ts';
import { SYSTEM_TOPIC_PREFIX } from '../../protocol/index.ts';
import { segmentName } from '../../store/index.ts';

const TIER_PLUG_IN = 'org.apache.rocketmq.tieredstore.TieredMessageStore';
const POSIX_PROVIDER = 'org.apache.rocketmq.tieredstore.provider.PosixFileSegment';
const INDEX_TOPIC = `${SYSTEM_TOPIC_PREFIX}INDEX`;

export interface TierSettings {
  readonly brokerClusterName: string;
  readonly brokerName: string;
  readonly messageStorePlugIn: string;
  readonly tieredBackendServiceProvider: string;
  readonly tieredStoreFilePath: string;
  readonly tieredStorageLevel: string;
  readonly tieredStoreFileReservedTime: number;
  readonly tieredStoreDeleteFileEnable: boolean;
  readonly tieredStoreIndexFileMaxHashSlotNum: number;
}

export interface Segment {
  readonly path: string;
  /** The position of its first byte in its stream. */
  readonly base: number;
  readonly size: number;
  /** The highest store time in it. */
  readonly endTime: number;
}

export interface ListedQueue {
  readonly topic: string;
  readonly queueId: number;
  /** The segments of the queue's records, and of its units. The oldest comes first, and none is empty. */
  readonly log: readonly Segment[];
  readonly units: readonly Segment[];
}

export interface TierList {
  /** The content of the file. It is absent if the store has no list. */
  readonly json?: JsonObject;
  /** They are sorted by topic and queueId. */
  readonly queues: readonly ListedQueue[];
  readonly index: readonly Segment[];
  /** `reserveHours` is -1 for the broker's default. */
  readonly topics: ReadonlyMap<string, { readonly id: number; readonly reserveHours: number }>;
}

/**
 * Returns whether the settings ask for reads from a tier. RocketMQ's default provider loses everything when the broker
 * stops.
 */
export function readsTier(settings: TierSettings): boolean {
  const { messageStorePlugIn, tieredBackendServiceProvider, tieredStorageLevel } = settings;
  const isOn = messageStorePlugIn.trim() === TIER_PLUG_IN && tieredBackendServiceProvider === POSIX_PROVIDER;
  return isOn && tieredStorageLevel !== 'DISABLE' && tieredStorageLevel !== '0';
}

export function tierListPath(root: string): string {
  return `${root}/config/tieredStoreMetadata.json`;
}

/** Returns the folder that holds the tiers of a cluster's brokers. */
export function tierFolder({ brokerClusterName: cluster, tieredStoreFilePath }: TierSettings): string {
  return `${tieredStoreFilePath || '.'}/${shortHash(cluster)}_${cluster}`;
}

/** Says which of `segments` are missing or too short. Returns undefined if none is. */
export function lackingFiles(fs: FileSystem, segments: readonly Segment[]): string | undefined {
  const paths = segments.flatMap(({ path, size }) => ((fs.stat(path)?.size ?? 0) < size ? path : []));
  if (paths.length === 0) return undefined;
  return `lacks ${countOf(paths.length, 'file')} or parts of them: ${listText(paths)}`;
}

/** Returns an empty list if there is no such file. @throws GantryError CONFIG_FILE, IO. */
export function readTierList(fs: FileSystem, root: string, settings: TierSettings): TierList {
  let list: TierList = { queues: [], index: [], topics: new Map() };
  findSaved(fs, silentLogger, tierListPath(root), (json) => {
    list = listOf(fs, json, settings);
    return undefined;
  });
  return list;
}

/** @throws FieldError */
export function listOf(fs: FileSystem, json: JsonObject, settings: TierSettings): TierList {
  const { brokerName } = settings;
  const folder = tierFolder(settings);
  const segmentsOf = (table: string, path: string, kind: string): Segment[] => {
    const segments = Object.values(objectIn(objectIn(json, table), path)).map((entry): Segment => {
      const base = numberIn(entry, 'baseOffset', 0);
      const name = `${shortHash(String(base))}${segmentName(base)}`;
      const size = numberIn(entry, 'size', 0);
      const endTime = numberIn(entry, 'endTimestamp', -Infinity);
      return { path: `${folder}/${path}/${kind}/${name}`, base, size, endTime };
    });
    segments.sort((a, b) => a.base - b.base);
    // As in RocketMQ, the last segment has the length of its file, since Java may have crashed before it saved the
    // list.
    const last = segments.pop();
    if (last !== undefined) segments.push({ ...last, size: Math.max(last.size, fs.stat(last.path)?.size ?? 0) });
    return segments.filter(({ size }) => size > 0);
  };
  const queues: ListedQueue[] = [];
  for (const path of Object.keys(objectIn(json, 'consumeQueueFileSegmentTable'))) {
    const [, broker, topic, queueId] = /^([^/]+)\/([\w%|-]+)\/(\d{1,9})$/.exec(path.replaceAll('\\', '/')) ?? [];
    if (topic === undefined) throw new FieldError(json, path, 'BROKER/TOPIC/QUEUEID');
    if (broker !== brokerName) continue;
    const log = segmentsOf('commitLogFileSegmentTable', path, 'COMMIT_LOG');
    const units = segmentsOf('consumeQueueFileSegmentTable', path, 'CONSUME_QUEUE');
    if (log.length > 0 && units.length > 0) queues.push({ topic, queueId: Number(queueId), log, units });
  }
  queues.sort((a, b) => (a.topic === b.topic ? a.queueId - b.queueId : a.topic < b.topic ? -1 : 1));
  const topics = Object.entries(objectIn(json, 'topicMetadataTable')).map(
    ([topic, entry]) =>
      [topic, { id: numberIn(entry, 'topicId', 0), reserveHours: numberIn(entry, 'reserveTime', -1) }] as const,
  );
  const index = segmentsOf('indexFileSegmentTable', `${brokerName}/${INDEX_TOPIC}/0`, 'INDEX');
  return { queues, index, topics: new Map(topics), json };
}

function objectIn(json: JsonObject, name: string): JsonObject {
  const value = Object.hasOwn(json, name) ? json[name] : {};
  if (!isRecord(value) || value instanceof Map) throw new FieldError(json, name, 'an object');
  return value as JsonObject;
}

/** The times of an empty segment are Java's largest long, which is rounded to a number here. */
function numberIn(entry: unknown, name: string, least: number): number {
  const value = isRecord(entry) ? entry[name] : undefined;
  const number = typeof value === 'bigint' ? Number(value) : value;
  if (typeof number === 'number' && Number.isInteger(number) && number >= least) return number;
  throw new FieldError(Object(entry), name, 'a whole number in its range');
}

function shortHash(text: string): string {
  return createHash('md5').update(text).digest('hex').slice(0, 8);
}
