// The kinds of primary state that the log itself once said: deletions of topics, the ends of queues whose records have
// expired, and the compaction logs.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import type { Findings } from '../../../../common/index.ts';
import { type FileSystem, readWhole } from '../../../../io/index.ts';
import { isLightQueue, type QueueEnd } from '../../../../store/index.ts';
import { QUEUE_ENDS } from '../../../../store/tables/index.ts';
import { bytesInTurns, mapPieces } from '../../../base/in-turns.ts';
import { readInteger, readIntegerMap, readObject } from '../../../base/json-fields.ts';
import type { PeerDependencies } from '../../../state/dependencies.ts';
import type { TopicConfigManager } from '../../../state/topic/topic-config-manager.ts';
import type { CopyNote } from './copy-note.ts';
import { forEachKey, type StateKind } from './kind.ts';

export interface QueueKindDependencies extends PeerDependencies {
  readonly findings: Findings;
  readonly fs: FileSystem;
  readonly topics: TopicConfigManager;
  readonly note: CopyNote;
  /** Keeps this copy from leading until the pass that is being adopted is complete. */
  beginSnapshot(): void;
}

const MAX_NAMED = 10;

export function queueKinds(deps: QueueKindDependencies): StateKind[] {
  return [deletionKind(deps), endKind(deps), compactedKind(deps)];
}

/** Returns the file of a store for a backup, as it is on disk. */
export function storeFile(fs: FileSystem, root: string, name: string, path?: string | null): TableSource {
  return { name, isProgress: true, read: () => readWhole(fs, path || `${root}/${name}`) };
}

function deletionKind({ beginSnapshot, fs, note, peerClock: clock, store }: QueueKindDependencies): StateKind {
  const { queues } = store.replication;
  const own = { keys: () => queues.deletedTopics() };
  return {
    name: 'deletions',
    title: 'deletions of topics',
    needsLog: true,
    entries: {
      ...own,
      entry: (topic) => ({ at: store.deletedBelow(topic) }),
      whenChanged: (topicDeleted) => store.watchLog({ topicDeleted }),
    },
    async adopt(part) {
      const logStart = (part.fields && readInteger(part.fields, 'logStart')) ?? 0;
      const ends = new Map<string, number>();
      let isUndone = false;
      await forEachKey(clock, part, own, (topic) => {
        const at = readInteger(readObject(part.entries, topic) ?? {}, 'at') ?? 0;
        const ownAt = store.deletedBelow(topic);
        // A master forgets a deletion once it has no record from before it.
        if (at < ownAt && ownAt <= logStart) return;
        ends.set(topic, at);
        isUndone ||= at < ownAt;
      });
      // The log can't bring back what has expired of a topic that this copy has deleted alone.
      if (part.isWhole && isUndone) beginSnapshot();
      // A deletion that is adopted late removes the compaction logs of the new topic, which may have expired keys.
      const compacted = part.isWhole ? [...(store.compaction?.logs() ?? [])] : [];
      if (compacted.some(({ topic }) => ends.has(topic) && ends.get(topic) !== store.deletedBelow(topic))) {
        note.change({ hasCompacted: false });
        await note.saved();
      }
      await queues.adoptDeletions(ends, logStart);
    },
    files: () => [storeFile(fs, store.config.storePathRootDir, 'gantry/deleted-topics.json')],
  };
}

/**
 * The ends are sent only in a first pass. From then on the log tells them. `at` is the position up to which the master
 * had dispatched, and `deletedAt` its deletion of an earlier topic of this name.
 */
function endKind({ logger, findings, peerClock: clock, store, topics }: QueueKindDependencies): StateKind {
  const { queues } = store.replication;
  const own = { keys: () => queues.topics() };
  const endsOf = (topic: string): Map<string, number> =>
    new Map(queues.endsOf(topic).map(({ queueId, maxOffset }) => [String(queueId), maxOffset]));
  let deletions = 0;
  store.watchLog({ topicDeleted: () => deletions++ });
  function* table(): Generator<[string, unknown] | undefined> {
    for (const topic of queues.topics()) {
      const ends = endsOf(topic);
      yield ends.size === 0 ? undefined : [topic, ends];
    }
  }
  return {
    name: 'queueEnds',
    title: 'ends of queues',
    needsLog: true,
    entries: {
      ...own,
      entry: (topic) => ({
        at: store.watermarks.dispatched,
        deletedAt: store.deletedBelow(topic),
        ends: endsOf(topic),
      }),
      whenChanged: () => {},
    },
    async adopt(part) {
      if (!part.isWhole) return;
      const lacking: QueueEnd[] = [];
      const differing = new Set<string>();
      await forEachKey(clock, part, own, (topic) => {
        const entry = readObject(part.entries, topic) ?? {};
        const at = readInteger(entry, 'at') ?? 0;
        const deletedAt = store.deletedBelow(topic);
        // The master has deleted the topic after it had read these ends.
        if (deletedAt >= at && deletedAt > (readInteger(entry, 'deletedAt') ?? 0)) return;
        const theirs = readIntegerMap(entry, 'ends');
        for (const { queueId, maxOffset, maxPhysicalEnd } of queues.endsOf(topic)) {
          // A power failure has interrupted an earlier adoption, and left only some of the queue's filler units.
          if (maxPhysicalEnd < 0 && maxOffset < (theirs.get(queueId) ?? 0)) continue;
          // A master may have removed the expired queues that nobody sends to.
          const isUsed =
            topics.systemTopics.isSystem(topic) ||
            (!isLightQueue(topic) && queueId < (topics.select(topic)?.writeQueueNums ?? 0));
          // Without an entry, `at` is not known. The first pass began after everything that has expired, though.
          const isComparable = maxPhysicalEnd <= Math.max(at, store.watermarks.minimum);
          if (isUsed && isComparable && maxOffset !== (theirs.get(queueId) ?? 0)) differing.add(topic);
          theirs.delete(queueId);
        }
        for (const [queueId, maxOffset] of theirs) lacking.push({ topic, queueId, maxOffset });
      });
      await queues.continueQueues(lacking);
      if (lacking.length > 0) {
        logger.info(`${lacking.length} queues without a message here continue at the master's ends`);
      }
      reportDiffering(findings, [...differing]);
    },
    files() {
      const version = `${store.watermarks.dispatched} ${deletions}`;
      return [{ name: QUEUE_ENDS, isProgress: true, version, read: () => bytesInTurns(clock, mapPieces(table())) }];
    },
  };
}

function reportDiffering(findings: Findings, topics: readonly string[]): void {
  const id = 'queues-differ';
  if (topics.length === 0) return findings.clear(id);
  const more = topics.length > MAX_NAMED ? ` and ${topics.length - MAX_NAMED} more` : '';
  findings.raise({
    id,
    severity: 'warning',
    text:
      `The queues of ${topics.slice(0, MAX_NAMED).join(', ')}${more} have different max offsets on this slave ` +
      'than on the master. One of the two brokers joined as a new replica under an earlier Gantry version, ' +
      'which did not replicate the offsets of queues whose messages had all expired.',
    advice:
      'Before these topics get new messages, make the broker with the higher offsets ' +
      'the master. The other broker then adopts those offsets.',
  });
}

/** An entry has the first queue offset in each of a topic's compaction logs. The records are fetched separately. */
function compactedKind({ beginSnapshot, fs, logger, note, store }: QueueKindDependencies): StateKind {
  const firstOf = (topic: string, queueId: number): number =>
    store.compaction?.find(topic, queueId)?.list.minOffset ?? -1;
  const logs = () => [...(store.compaction?.logs() ?? [])];
  return {
    name: 'compacted',
    title: 'compacted topics',
    needsLog: true,
    entries: {
      keys: () => new Set(logs().map(({ topic }) => topic)),
      entry: (topic) =>
        new Map(store.replication.queues.endsOf(topic).map(({ queueId }) => [queueId, firstOf(topic, queueId)])),
      whenChanged: () => {},
    },
    async adopt({ entries, isWhole }, peer) {
      const { hasCompacted, lacksSnapshot } = note.noted;
      // Members compact at different times. So once a copy has had all keys, a later first offset shows nothing.
      if (!isWhole || store.compaction === undefined || (hasCompacted && !lacksSnapshot)) return;
      for (const topic of Object.keys(entries)) {
        for (const [queueId, first] of readIntegerMap(entries, topic)) {
          const inLog = store.replication.queues.minOffsetOf(topic, queueId);
          const own = lacksSnapshot ? -1 : firstOf(topic, queueId);
          if (first < 0 || first >= inLog || (own >= 0 && own <= first)) continue;
          logger.info(`${topic} queue ${queueId}: copying the compacted messages that have left the master's log`);
          const end = store.maxOffsetInQueue(topic, queueId);
          // This copy keeps its own log until the whole replacement is here.
          const path = `${store.config.storePathRootDir}/gantry/compacted.tmp`;
          await withDownload(fs, path, peer!.compacted(topic, queueId, end), (chunks) => {
            beginSnapshot();
            return store.compaction!.seed(topic, queueId, chunks);
          });
        }
      }
      note.change({ hasCompacted: true });
      note.persistIfChanged();
    },
  };
}

/** Writes all chunks to a temporary file, and then lets `use` read them from there. */
async function withDownload(
  fs: FileSystem,
  path: string,
  chunks: AsyncIterable<Uint8Array>,
  use: (chunks: AsyncIterable<Uint8Array>) => Promise<void>,
): Promise<void> {
  const file = fs.open(path, 'create');
  const ends = [0];
  async function* read(): AsyncGenerator<Uint8Array> {
    for (let i = 1; i < ends.length; i++) {
      const bytes = Buffer.alloc(ends[i]! - ends[i - 1]!);
      file.readSync(bytes, 0, bytes.length, ends[i - 1]!);
      yield bytes;
    }
  }
  try {
    for await (const chunk of chunks) {
      file.writeSync(chunk, 0, chunk.length, ends.at(-1)!);
      ends.push(ends.at(-1)! + chunk.length);
    }
    await use(read());
  } finally {
    file.close();
    fs.remove(path);
  }
}
