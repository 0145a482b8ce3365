// DLedger groups of Gantry and Java brokers, and each on the other's files.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { LedgerCode, LedgerRequest } from '../../../src/cluster/replication/dledger/protocol.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { call } from '../probe.ts';
import { Member } from '../replicas.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { SteadySender } from '../steady-sender.ts';
import type { SystemKind } from '../system.ts';
import { until } from '../wait.ts';

const NAME = 'ledger';

class Group {
  readonly members: Member[] = [];
  readonly sender = new SteadySender(this.members);
  readonly #addresses: string[] = [];

  async start(env: Env, kinds: readonly SystemKind[]): Promise<this> {
    const namesrv = await env.startNamesrv('gantry');
    for (const _ of kinds) this.#addresses.push(`127.0.0.1:${await env.freePort()}`);
    const dLegerPeers = this.#addresses.map((address, i) => `n${i}-${address}`).join(';');
    for (const [i, kind] of kinds.entries()) {
      const ids = { dLegerGroup: NAME, dLegerPeers, dLegerSelfId: `n${i}` };
      const conf = { enableDLegerCommitLog: true, ...ids, enableBatchPush: i === 1 };
      this.members.push(await new Member(env, namesrv.addr, NAME, conf).start(kind));
    }
    await this.sender.createTopic();
    return this;
  }

  /** Moves the lead with DLedger's own request. */
  async giveLeadTo(member: Member): Promise<void> {
    await until(`${member.addr} leads`, async () => {
      const master = await this.sender.send();
      if (master === member) return true;
      const term = Number(/currTerm=(\d+)/.exec(readFileSync(`${this.#folderOf(master)}/currterm`, 'utf8'))![1]);
      const from = this.members.indexOf(master);
      const to = this.members.indexOf(member);
      await this.untilSameLogs();
      const request = { group: NAME, remoteId: `n${from}`, term, transferId: `n${from}`, transfereeId: `n${to}` };
      const body = Buffer.from(JSON.stringify(request));
      const answer = await call(this.#addresses[from]!, LedgerRequest.LEADERSHIP_TRANSFER, {}, body);
      assert.equal(answer.code, LedgerCode.SUCCESS);
      return false;
    });
  }

  /**
   * Waits until a member that has returned counts in elections. Gantry on Java's files does so only once it has caught
   * up, and notes that in `gantry/replica`. If the leader died before, the group would wait for it, as it must.
   */
  async untilCounts(member: Member): Promise<void> {
    await this.untilSameLogs();
    const { kind, storeDir } = member.broker;
    if (kind === 'gantry') await until(`${member.addr} has caught up`, () => existsSync(`${storeDir}/gantry/replica`));
  }

  /** Java does not erase what it cuts, so the files are compared up to the end of the last entry. */
  async untilSameLogs(): Promise<void> {
    await until('all members have the same entries, byte for byte', () => {
      const logs = this.members.map((member) => entriesIn(`${this.#folderOf(member)}/data`));
      return logs.every((log) => log.length > 0 && log.equals(logs[0]!));
    });
  }

  #folderOf(member: Member): string {
    return `${member.broker.storeDir}/dledger-n${this.members.indexOf(member)}`;
  }
}

function entriesIn(folder: string): Buffer {
  const files = readdirSync(folder)
    .sort()
    .map((name) => {
      const bytes = readFileSync(`${folder}/${name}`);
      let end = 0;
      while (end < bytes.length && bytes.readInt32BE(end) === 1) end += Math.max(8, bytes.readInt32BE(end + 4));
      return bytes.subarray(0, end);
    });
  return Buffer.concat(files);
}

/** The first and the last member lead in turn and are killed. With `swaps` they come back as the other system. */
function leadersKilled(name: string, kinds: readonly SystemKind[], swaps: boolean): Scenario {
  return {
    name,
    async run(env) {
      const group = await new Group().start(env, kinds);
      for (const member of [group.members[0]!, group.members[2]!]) {
        await group.giveLeadTo(member);
        const killed = await group.sender.killMaster();
        await group.sender.send();
        await killed.start((killed.broker.kind === 'java') === swaps ? 'gantry' : 'java');
        await group.untilCounts(killed);
      }
      await group.sender.assertNothingLost(env);
      await group.untilSameLogs();
    },
  };
}

/** The member reads `conf` again at each start. */
async function startPlainJava(env: Env) {
  const dLegerPeers = `n0-127.0.0.1:${await env.freePort()}`;
  const conf = { enableDLegerCommitLog: false, dLegerGroup: NAME, dLegerPeers, dLegerSelfId: 'n0' };
  const member = await new Member(env, (await env.startNamesrv('gantry')).addr, NAME, conf).start('java');
  const sender = new SteadySender([member]);
  await sender.createTopic();
  await sender.send();
  return { conf, member, sender };
}

const upgradeInPlace: Scenario = {
  name: "Gantry continues Java's plain log with DLedger entries, and Java and Gantry continue that",
  async run(env) {
    const { conf, member, sender } = await startPlainJava(env);
    conf.enableDLegerCommitLog = true;
    for (const kind of ['gantry', 'java', 'gantry'] as const) {
      await member.stop();
      await member.start(kind);
      await sender.assertNothingLost(env);
    }
  },
};

const converted: Scenario = {
  name: 'Java continues its own store after a conversion to DLedger, and after one back',
  async run(env) {
    const { conf, member, sender } = await startPlainJava(env);
    for (const layout of ['dledger', 'plain']) {
      const { storeDir, confFile } = member.broker;
      const original = `${storeDir}-before-${layout}`;
      await member.stop();
      renameSync(storeDir, original);
      const words = ['store', 'convert', original, '-c', confFile, '--layout', layout, '--to', storeDir];
      execFileSync(process.execPath, [GANTRY_ENTRY, ...words]);
      conf.enableDLegerCommitLog = layout === 'dledger';
      await member.start();
      await sender.assertNothingLost(env);
    }
  },
};

export const dledger: Suite = {
  name: 'dledger',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    leadersKilled(
      "two Gantry and one Java: killed leaders return on each other's files",
      ['java', 'gantry', 'gantry'],
      true,
    ),
  ],
};

export const dledgerLong: Suite = {
  ...dledger,
  name: 'dledger-long',
  long: true,
  scenarios: [
    leadersKilled('one Gantry and two Java: leaders are killed in turn', ['gantry', 'java', 'java'], false),
    upgradeInPlace,
    converted,
  ],
};
