// Copies the master's kept files (src/store/kept) to a slave, in two kinds of primary state.
//
//   the list    which files the master has, and where its log begins. A slave takes it at once, even if its disk has no
//               room for the master's log, and fetches the files in the background. Its own log stands in meanwhile.
//   the files   A copy whose log can't stand in lacks its snapshot. It adopts no progress until it has the files, so it
//               is not elected, and its timer finds all messages when it reads its queue for the first time.

import { errorText, GantryError, isSlaveRole, RETRY_MS, SharedRun } from '../../../../common/index.ts';
import { type KeptName, parseKeptName } from '../../../../store/index.ts';
import { readInteger, readList, readObject } from '../../../base/json-fields.ts';
import type { PeerDependencies } from '../../../state/dependencies.ts';
import type { HeldLog, KeptList } from '../../../state/unconsumed/held-log.ts';
import type { PeerBroker } from '../role/peer-broker.ts';
import type { CopyNote } from './copy-note.ts';
import type { Part, StateKind } from './kind.ts';

export interface KeptKindDependencies extends PeerDependencies {
  readonly heldLog: HeldLog;
  readonly note: CopyNote;
  /** Keeps this copy from leading until the pass that is being adopted is complete. */
  beginSnapshot(): void;
  isFollowing(): boolean;
}

/** A reader that asks for this kind can fetch kept files. */
export const KEPT_LIST = 'kept';
/** The list is one entry, so that a slave never sees a later start of the log without the files for it. */
const KEY = 'files';
/** The master has rewritten the file meanwhile, or one of the two brokers stops or changes its role. */
const PASSING: readonly string[] = ['REMOVED', 'REMOTING_CLOSED', 'STORE_CLOSED'];

/** `list` must come after the topics, and `files` between the ends of queues and the progress. */
export function keptKinds(deps: KeptKindDependencies): { list: StateKind; files: StateKind } {
  const { beginSnapshot, heldLog, note, store } = deps;
  const copy = new KeptCopy(deps);
  // A master that does not know these kinds has no kept files.
  const fetch = async (): Promise<undefined> => {};
  const list: StateKind = {
    name: KEPT_LIST,
    title: 'list of kept files',
    needsLog: false,
    entries: {
      keys: () => [KEY],
      entry: () => ({ to: store.watermarks.minimum, names: store.kept.settled.map(({ name }) => name) }),
      whenChanged(listener) {
        store.retention.onDropped = () => listener(KEY, true);
        store.kept.whenChanged(store.retention.onDropped);
      },
    },
    adopt(part, peer) {
      heldLog.ofMaster = listIn(part) ?? heldLog.ofMaster;
      if (part.isWhole && heldLog.lacksKept) beginSnapshot();
      copy.followLater(peer!);
    },
    fetch,
  };
  const files: StateKind = {
    name: 'keptFiles',
    title: 'kept files',
    needsLog: true,
    async adopt(_, peer) {
      while (note.noted.lacksSnapshot && heldLog.lacksKept) {
        if (!(await copy.follow(peer!))) throw new GantryError('RESPONSE', 'its kept files lie beyond this log');
      }
    },
    fetch,
  };
  return { list, files };
}

function listIn({ entries }: Part): KeptList | undefined {
  const entry = readObject(entries, KEY);
  if (entry === undefined) return undefined;
  const files = (readList(entry, 'names') ?? []).map((name) => parseKeptName(String(name)));
  if (files.includes(undefined)) throw new GantryError('RESPONSE', 'it names a kept file in an unknown way');
  return { to: readInteger(entry, 'to') ?? 0, files: files as KeptName[] };
}

class KeptCopy {
  readonly #deps: KeptKindDependencies;
  readonly #running = new SharedRun<boolean>();
  #failure: { readonly text: string; readonly atMs: number } | undefined;

  constructor(deps: KeptKindDependencies) {
    this.#deps = deps;
  }

  /** Works like `follow` in the background. Each answer of the master calls this, so a failure needs no timer. */
  followLater(peer: PeerBroker): void {
    const { logger, peerClock } = this.#deps;
    if (this.#failure !== undefined && peerClock.monotonic() - this.#failure.atMs < RETRY_MS) return;
    this.follow(peer).then(
      () => {
        this.#failure = undefined;
      },
      (error: unknown) => {
        const isNews = errorText(error) !== this.#failure?.text;
        const level = error instanceof GantryError && PASSING.includes(error.code) ? 'debug' : 'warn';
        if (isNews) logger[level](`a kept file cannot be copied from ${peer.address}: ${errorText(error)}`);
        this.#failure = { text: errorText(error), atMs: peerClock.monotonic() };
      },
    );
  }

  /** Removes the files that the master has given up, and fetches its new ones. Returns false if it is stuck. */
  follow(peer: PeerBroker): Promise<boolean> {
    return this.#running.run(async () => {
      let steps = 0;
      while (isSlaveRole(this.#deps.store.config.brokerRole) && (await this.#step(peer))) steps++;
      return steps > 0 || !this.#deps.heldLog.lacksKept;
    });
  }

  async #step(peer: PeerBroker): Promise<boolean> {
    const { heldLog, isFollowing, store } = this.#deps;
    const { files, to } = heldLog.ofMaster;
    // A master whose log still has the range of a file has not decided about it yet.
    const starts = new Set(files.map(({ start }) => start));
    const unused = store.kept.all.find(({ end, start }) => end <= to && !starts.has(start));
    // A master with another history must not wipe out the only copy.
    if (unused !== undefined && isFollowing()) {
      await store.kept.show(unused, undefined);
      return true;
    }
    const next = heldLog.lacking.find(({ end }) => end <= store.watermarks.committed);
    if (next === undefined) return false;
    if (store.watermarks.flushed < next.end) await store.flushLog();
    await store.kept.fetch(next, peer);
    return true;
  }
}
