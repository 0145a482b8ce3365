// Clients and disks for the tests of queues that lose their ends.

import type { TestContext } from 'node:test';
import { type StandingFinding, silentLogger } from '../../../common/index.ts';
import type { MemoryFileSystem } from '../../../io/index.ts';
import {
  type ExtFields,
  RemotingClient,
  type RemotingResponse,
  RequestCode,
  toJsonBytes,
} from '../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, HOUR_MS, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { hostOf } from '../../cluster/replication/role/host.test.support.ts';

export const ASYNC = { flushDiskType: 'ASYNC_FLUSH' } as const;
export const QUEUE: { consumerGroup: string; topic: string; queueId: number } = {
  consumerGroup: GROUP,
  topic: TOPIC,
  queueId: 0,
};

export interface Client {
  ask(code: number, ext: ExtFields): Promise<RemotingResponse>;
  /** Pulls, and returns the offset at which the client is to go on. */
  nextAfter(offset: number): Promise<number>;
  commit(offset: number): Promise<RemotingResponse>;
}

interface Disk {
  readonly group: Group;
  readonly fs: MemoryFileSystem;
  readonly config: MessageStoreConfig;
  restart(): Promise<Broker>;
}

/** A client on a connection of its own. With an id, it sends a heartbeat. */
export async function connect(
  t: TestContext,
  { address }: Broker,
  clientID?: string,
  messageModel = 'BROADCASTING',
): Promise<Client> {
  const client = new RemotingClient({ ...hostOf(t).deps, logger: silentLogger });
  t.after(() => client.close());
  const ask = (code: number, ext: ExtFields, body: Uint8Array | null = null) =>
    client.invoke(address, code, ext, body, HOUR_MS);
  const consumerDataSet = [{ groupName: GROUP, consumeType: 'CONSUME_ACTIVELY', messageModel }];
  if (clientID !== undefined) await ask(RequestCode.HEART_BEAT, {}, toJsonBytes({ clientID, consumerDataSet }));
  const nextAfter = async (queueOffset: number): Promise<number> => {
    const fields = { ...QUEUE, queueOffset, maxMsgNums: 32, sysFlag: 4, subscription: '*' };
    return Number((await ask(RequestCode.PULL_MESSAGE, fields)).ext['nextBeginOffset']);
  };
  const commit = (commitOffset: number) => ask(RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, commitOffset });
  return { ask, nextAfter, commit };
}

/** Returns the disk of a running broker that has three messages, as its sudden end would leave it. */
export async function diskAfter(
  t: TestContext,
  read: (broker: Broker) => Promise<unknown>,
  losesPower = true,
): Promise<Disk> {
  const group = new Group(t);
  const first = await group.start({}, ASYNC);
  for (let i = 0; i < 3; i++) await group.send(first);
  group.aheadMs += 1000;
  await read(first);
  await first.stop();
  const fs = first.internals.fs as MemoryFileSystem;
  fs.open('/store/abort', 'create').close();
  if (losesPower) fs.remove('/store/gantry/boot');
  /** Starts the broker again, which then gets five new messages. */
  const restart = async (): Promise<Broker> => {
    const broker = await group.start({ brokerIP1: '127.0.0.1' }, ASYNC, first);
    for (let i = 0; i < 5; i++) await group.send(broker);
    return broker;
  };
  return { group, fs, restart, config: first.internals.store.config };
}

export const committing =
  (t: TestContext): ((broker: Broker) => Promise<unknown>) =>
  async (broker) =>
    (await connect(t, broker, 'first', 'CLUSTERING')).commit(2);

export function findings({ internals }: Broker): StandingFinding[] {
  return internals.findings.list().filter(({ id }) => id === 'consumers-may-skip');
}

export function namedGroups(broker: Broker): unknown[] {
  return findings(broker).map(({ group }) => group);
}
