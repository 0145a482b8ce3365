// A master and a slave with fixed roles, for the tests of the primary state.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { readBrokerSettings } from '../../../../common/config/index.ts';
import { systemClock } from '../../../../common/index.ts';
import { type ExtFields, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import type { Broker } from '../../../broker.ts';
import { Group, HOUR_MS } from '../role/group.test.support.ts';

export const FILES = { mappedFileSizeCommitLog: 8192 } as const;
export const MASTER: Partial<MessageStoreConfig> = { ...FILES, brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 };
export const SLAVE: Partial<MessageStoreConfig> = { ...FILES, brokerRole: 'SLAVE' };
export const ACL: string = [
  'authenticationEnabled=true',
  'authorizationEnabled=true',
  'innerClientAuthenticationCredentials={"accessKey":"cluster","secretKey":"inner-secret"}',
].join('\n');

export class Pair {
  readonly group: Group;

  constructor(t: TestContext, conf?: string) {
    this.group = new Group(
      t,
      conf === undefined ? undefined : readBrokerSettings({ file: { path: '/b.conf', text: conf } }),
    );
  }

  async slaveOf(master: Broker, before?: Broker): Promise<Broker> {
    const slave = await this.group.start({ brokerId: 1 }, SLAVE, before);
    await this.group.until(() => slave.internals.role.hasMaster && !slave.internals.state.lacksSnapshot);
    await this.current(master, slave);
    return slave;
  }

  async start(): Promise<[master: Broker, slave: Broker]> {
    const master = await this.group.start({}, MASTER);
    return [master, await this.slaveOf(master)];
  }

  async current(master: Broker, slave: Broker): Promise<void> {
    await this.group.copied(master, slave);
    const since = systemClock.monotonic();
    await this.group.until(() => slave.internals.role.hasCopiedSince(since));
  }

  /** Stops both, and starts the slave's store as the master. */
  async promote(master: Broker, slave: Broker): Promise<Broker> {
    await Promise.all([master.stop(), slave.stop()]);
    return await this.group.start({}, FILES, slave);
  }

  async must(broker: Broker, name: keyof typeof RequestCode, ext: ExtFields, body: unknown = ''): Promise<void> {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const { code, remark } = await this.group.ask(broker, RequestCode[name], ext, text);
    assert.equal(code, ResponseCode.SUCCESS, `${name}: ${remark}`);
  }

  createTopic(broker: Broker, topic: string, attributes = ''): Promise<void> {
    const fields = { defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 1, perm: 6, order: false };
    return this.must(broker, 'UPDATE_AND_CREATE_TOPIC', {
      ...fields,
      topicFilterType: 'SINGLE_TAG',
      topic,
      attributes,
    });
  }

  async send(broker: Broker, topic: string, count: number, properties: Record<string, string> = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      assert.equal(await this.group.send(broker, properties, topic), ResponseCode.SUCCESS);
    }
    await broker.internals.store.whenDispatched(broker.internals.store.watermarks.wrote);
  }

  /** Lets all records so far expire. */
  async expire(broker: Broker): Promise<void> {
    const { store } = broker.internals;
    const { wrote } = store.watermarks;
    await this.send(broker, 'Filler', 150);
    store.config.fileReservedTime = 48;
    this.group.aheadMs += 100 * HOUR_MS;
    await this.group.until(() => {
      store.retention.request();
      return store.watermarks.minimum >= wrote;
    });
  }

  createUser(broker: Broker, username: string, password: string): Promise<void> {
    return this.must(broker, 'AUTH_CREATE_USER', { username }, { username, password });
  }
}

export const passwordOf = (broker: Broker, username: string): string | undefined =>
  broker.access.accounts.get(username)?.user.password;
export const findings = (broker: Broker): string[] => broker.internals.findings.list().map(({ id }) => id);
