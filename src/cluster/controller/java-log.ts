// Takes over the log of RocketMQ's controller, so that brokers keep their ids and epochs. Each of its entries becomes
// one of ours with the corresponding index and term. Where the members' logs differ, Raft settles that as usual.

import { errorText, GantryError, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { ENTRY_HEAD_BYTES, type EntryHead, headBytesAt, readEntryHead } from '../../message/index.ts';
import { type Entry, firstSaved, type Saved } from '../raft/index.ts';
import { BallotFile } from '../replication/dledger/index.ts';
import type { GroupPlan } from './group-plan.ts';
import { emptySet, type ReplicaSet, replicaOf, withMaster, withReplica, withSyncStateSet } from './replica-set.ts';

const MAX_EVENT_BYTES = 1 << 20;
const EventType = {
  ALTER_SYNC_STATE_SET: 1,
  APPLY_BROKER_ID: 2,
  ELECT_MASTER: 3,
  CLEAN: 5,
  UPDATE_ADDRESS: 6,
} as const;

/** The fields of all event types. */
interface JavaEvent {
  clusterName: string;
  brokerName: string;
  brokerAddress: string;
  registerCheckCode: string;
  brokerId: number;
  newBrokerId: number;
  newSyncStateSet: number[];
  newMasterElected: boolean;
  newMasterBrokerId: number;
  brokerIdSetToClean?: number[];
}

/**
 * Returns what a controller without a log of its own starts from.
 * @throws GantryError STORE_DAMAGED, CONFIG_UNSUPPORTED
 */
export function importJavaLog(fs: FileSystem, storePath: string, { selfId, peers }: GroupPlan): Saved {
  if (fs.stat(`${storePath}/raft_meta`) !== undefined) {
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `${storePath} holds the state of a jRaft controller, which Gantry cannot read`,
    );
  }
  const folder = `${storePath}/dledger-${selfId}`;
  const sets = new Map<string, ReplicaSet | undefined>();
  const entries: Entry[] = [];
  try {
    for (const { index, term, body } of entriesIn(fs, `${folder}/data`)) {
      if (index !== entries.length) throw new Error(`entry ${index} is in its place`);
      // Java numbers both indexes and terms from 0, so add 1.
      entries.push({
        index: index + 1,
        term: term + 1,
        ...(body.length === 0 ? {} : { command: commandOf(body, sets) }),
      });
    }
  } catch (error) {
    throw new GantryError('STORE_DAMAGED', `${folder}: cannot read entry ${entries.length}: ${errorText(error)}`);
  }
  const last = entries.at(-1);
  const term = last === undefined ? 0 : new BallotFile(fs, folder, last.term - 1).saved.term + 1;
  return { ...firstSaved(peers, '[]'), ballot: { term, votedFor: selfId }, entries };
}

function* entriesIn(fs: FileSystem, folder: string): Generator<EntryHead & { body: Buffer }> {
  const bytes = new Uint8Array(ENTRY_HEAD_BYTES);
  const view = viewOf(bytes);
  for (const name of fs.list(folder).sort()) {
    const file = fs.open(`${folder}/${name}`, 'read');
    try {
      for (let at = 0; file.readSync(bytes, 0, bytes.length, at) === bytes.length;) {
        // Zeros or a filler end the entries of a file.
        if (view.getInt32(0) === 0 || view.getInt32(0) === -1) break;
        const head = readEntryHead(view, 0);
        if (headBytesAt(view, 0) === 0 || head.size > MAX_EVENT_BYTES) throw new Error('its head is corrupt');
        const body = Buffer.alloc(head.size - ENTRY_HEAD_BYTES);
        file.readSync(body, 0, body.length, at + ENTRY_HEAD_BYTES);
        yield { ...head, body };
        at += head.size;
      }
    } finally {
      file.close();
    }
  }
}

/** An event is its type as two bytes, then JSON. */
function commandOf(body: Buffer, sets: Map<string, ReplicaSet | undefined>): string {
  const event: JavaEvent = JSON.parse(body.toString('utf8', 2));
  const { clusterName, brokerName } = event;
  const next = afterEvent(sets.get(brokerName) ?? emptySet(clusterName, brokerName), body.readInt16BE(0), event);
  const set = next.replicas.length === 0 ? undefined : next;
  sets.set(brokerName, set);
  return JSON.stringify({ brokerName, set });
}

function afterEvent(set: ReplicaSet, type: number, event: JavaEvent): ReplicaSet {
  const { brokerAddress: address, newBrokerId, registerCheckCode } = event;
  switch (type) {
    case EventType.ALTER_SYNC_STATE_SET:
      return withSyncStateSet(
        set,
        event.newSyncStateSet.sort((a, b) => a - b),
      );
    case EventType.APPLY_BROKER_ID:
      return replicaOf(set, newBrokerId) ? set : withReplica(set, { id: newBrokerId, address, registerCheckCode });
    case EventType.ELECT_MASTER:
      return withMaster(set, event.newMasterElected ? event.newMasterBrokerId : undefined);
    case EventType.UPDATE_ADDRESS:
      return { ...set, replicas: set.replicas.map((one) => (one.id === event.brokerId ? { ...one, address } : one)) };
    case EventType.CLEAN: {
      const gone = event.brokerIdSetToClean ?? [];
      const syncStateSet = set.syncStateSet.filter((id) => !gone.includes(id));
      const removesAll = gone.length === 0 || syncStateSet.length === 0;
      return { ...set, syncStateSet, replicas: set.replicas.filter(({ id }) => !removesAll && !gone.includes(id)) };
    }
    default:
      throw new Error(`its type ${type} is unknown`);
  }
}
