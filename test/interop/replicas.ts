// Groups of brokers for scenarios about replication: their settings, members that stop and start again as either system,
// and the comparison of their logs.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { portOf } from '../../src/common/free-ports.test.support.ts';
import { call } from './probe.ts';
import type { Env } from './runner.ts';
import type { RunningBroker, SystemKind } from './system.ts';
import { until } from './wait.ts';

export type Conf = Record<string, string | number | boolean>;

const GET_BROKER_HA_STATUS = 907;
const CONTROLLER_GET_REPLICA_INFO = 1004;
const CONTROLLER_GET_METADATA_INFO = 1005;

const COMMON: Conf = {
  slaveReadEnable: true,
  totalReplicas: 2,
  haSendHeartbeatInterval: 500,
  gantrySlaveSyncInterval: 200,
};
/** A master that answers SEND_OK only when its slave has the message. */
export const MASTER: Conf = { ...COMMON, brokerRole: 'SYNC_MASTER', inSyncReplicas: 2, slaveTimeout: 10_000 };
export const SLAVE: Conf = { ...COMMON, brokerRole: 'SLAVE', brokerId: 1 };

export function underController(controllerAddr: string): Conf {
  const periods = { syncBrokerMetadataPeriod: 1000, checkSyncStateSetPeriod: 1000, registerNameServerPeriod: 10_000 };
  return {
    ...COMMON,
    ...periods,
    enableControllerMode: true,
    controllerAddr,
    allAckInSyncStateSet: true,
    slaveTimeout: 10_000,
  };
}

/** Starts a name server with a controller inside. */
export async function startController(
  env: Env,
  kind: SystemKind,
  folder = 'controller',
): Promise<{ namesrvAddr: string; controllerAddr: string }> {
  const controllerAddr = `127.0.0.1:${await env.freePort()}`;
  const namesrv = await env.startNamesrv(kind, undefined, {
    enableControllerInNamesrv: true,
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: `n0-${controllerAddr}`,
    controllerDLegerSelfId: 'n0',
    controllerStorePath: join(env.dir, folder),
    mappedFileSize: 1024 * 1024,
  });
  await until('the controller leads', async () => {
    const answer = await call(controllerAddr, CONTROLLER_GET_METADATA_INFO).catch(() => undefined);
    return answer?.fields['isLeader'] === 'true';
  });
  return { namesrvAddr: namesrv.addr, controllerAddr };
}

/** Waits until the controller counts so many brokers as up to date. */
export async function untilInSync(controllerAddr: string, brokerName: string, count: number): Promise<void> {
  await until(`${count} brokers are in the sync state set`, async () => {
    const { code, body } = await call(controllerAddr, CONTROLLER_GET_REPLICA_INFO, { brokerName });
    return code === 0 && JSON.parse(body.toString()).syncStateSet.length === count;
  });
}

/** One place in a group. Its port and its store stay when the broker is started again. */
export class Member {
  readonly #env: Env;
  readonly #options: { namesrvAddr: string; brokerName: string; conf: Conf };
  #broker: RunningBroker | undefined;

  constructor(env: Env, namesrvAddr: string, brokerName: string, conf: Conf) {
    this.#env = env;
    this.#options = { namesrvAddr, brokerName, conf };
  }

  /** The broker that was started last. */
  get broker(): RunningBroker {
    assert.ok(this.#broker, 'this member was never started');
    return this.#broker;
  }

  get addr(): string {
    return this.broker.brokerAddr;
  }

  async start(kind: SystemKind = this.broker.kind): Promise<this> {
    const place = this.#broker && { port: portOf(this.addr), storeDir: this.broker.storeDir };
    this.#broker = await this.#env.startBroker(kind, { ...this.#options, ...place, smallFiles: true });
    return this;
  }

  kill(): Promise<void> {
    return this.broker.kill();
  }

  stop(): Promise<void> {
    return this.broker.stop();
  }
}

export interface HaStatus {
  master: boolean;
  masterCommitLogMaxOffset: number;
  haConnectionInfo: Array<{ slaveAckOffset: number }>;
}

export async function haStatus(addr: string): Promise<HaStatus> {
  return JSON.parse((await call(addr, GET_BROKER_HA_STATUS)).body.toString());
}

/** Waits until a slave has the master's whole log, and returns its end. */
export function untilCaughtUp(master: Member): Promise<number> {
  return until(`a slave has the whole log of ${master.addr}`, async () => {
    const { haConnectionInfo, masterCommitLogMaxOffset: end } = await haStatus(master.addr);
    return haConnectionInfo.some((slave) => slave.slaveAckOffset === end) && end;
  });
}

/** Compares the files of both logs byte for byte, up to the master's end. */
export async function assertSameLogs(master: Member, slave: Member): Promise<void> {
  const end = await untilCaughtUp(master);
  const folderOf = (member: Member): string => join(member.broker.storeDir, 'commitlog');
  const names = readdirSync(folderOf(master)).filter((name) => Number(name) < end);
  assert.ok(names.length > 0, 'the log is empty');
  for (const name of names) {
    const [a, b] = [master, slave].map((member) =>
      readFileSync(join(folderOf(member), name)).subarray(0, end - Number(name)),
    );
    if (!a!.equals(b!)) assert.fail(`the logs differ at byte ${a!.findIndex((byte, i) => byte !== b![i])} of ${name}`);
  }
}
