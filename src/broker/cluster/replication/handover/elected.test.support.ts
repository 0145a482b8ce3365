// Groups whose master is elected, on disks in memory.

import type { TestContext } from 'node:test';
import { Controller } from '../../../../cluster/controller/index.ts';
import { readNamesrvSettings } from '../../../../common/config/index.ts';
import { onlyLogging } from '../../../../common/index.ts';
import type { MemoryFileSystem } from '../../../../io/index.ts';
import { type ExtFields, RequestCode } from '../../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import type { Broker } from '../../../broker.ts';
import type { Group } from '../role/group.test.support.ts';
import { hostOf } from '../role/host.test.support.ts';
import { ledgerPeers } from '../role/ledger-peers.test.support.ts';
import type { HandoverState } from './types.ts';

/** A loaded machine must not make a handover give up. */
export const PATIENT: ExtFields = { holdMs: 60_000 };

/** Returns the master and then its slave. Both must have a message before it is acknowledged. */
export async function controlledPair(t: TestContext, group: Group): Promise<[Broker, Broker]> {
  const start = await controlledGroup(t, group);
  const pair: [Broker, Broker] = [await start(), await start()];
  await untilFit(group, pair[0]);
  return pair;
}

/** Starts a controller, and returns a function that adds a broker to its group, on the disk of `before` if that is given. */
export async function controlledGroup(
  t: TestContext,
  group: Group,
  settings: Partial<MessageStoreConfig> = {},
  controllerSettings = '',
): Promise<(before?: Broker) => Promise<Broker>> {
  const text = `controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0\n${controllerSettings}`;
  const fs = group.newDisk();
  const { clock, network, random } = hostOf(t).deps;
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    network,
    deps: { fs, clock, ...onlyLogging(group.logger), random },
  });
  t.after(() => controller.stop());
  return async (before) => {
    const store = { enableControllerMode: true, minInSyncReplicas: 2, ...settings };
    const broker = await group.start({ controllerAddr: controller.address, slaveReadEnable: false }, store, before);
    await group.until(() => broker.internals.role.isOnline);
    return broker;
  };
}

/** The members start on `disks`, or on empty ones. */
export async function ledgerGroup(
  t: TestContext,
  group: Group,
  disks: MemoryFileSystem[] = [],
  settings: Partial<MessageStoreConfig> = {},
): Promise<Broker[]> {
  const dLegerPeers = await ledgerPeers(t);
  const brokers: Broker[] = [];
  for (const i of [0, 1, 2]) {
    const store = { ...settings, enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers, dLegerSelfId: `n${i}` };
    brokers.push(await group.start({}, store, disks[i] && { internals: { fs: disks[i] } }));
  }
  return brokers;
}

export async function stateOf(
  group: Group,
  broker: Broker,
  fields: ExtFields = {},
  code: number = RequestCode.GANTRY_GET_HANDOVER,
): Promise<HandoverState> {
  const answer = await group.ask(broker, code, fields);
  if (answer.code !== 0) throw new Error(answer.remark);
  return JSON.parse(Buffer.from(answer.body).toString());
}

/** Waits until the master takes sends, and has a successor. */
export function untilFit(group: Group, master: Broker): Promise<void> {
  return group.until(async () => {
    const state = await stateOf(group, master, { plan: true }).catch(() => undefined);
    return state?.plan?.successor !== undefined && master.internals.store.replication.shortage === undefined;
  });
}

/** Returns the state at the end of the attempt. */
export async function handOver(group: Group, master: Broker, fields: ExtFields = PATIENT): Promise<HandoverState> {
  await untilFit(group, master);
  await stateOf(group, master, fields, RequestCode.GANTRY_HAND_OVER);
  await group.until(async () => ['done', 'failed'].includes((await stateOf(group, master)).attempt?.phase ?? ''));
  return await stateOf(group, master);
}
