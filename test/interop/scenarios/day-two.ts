// A rolling restart and a drain, while RocketMQ's Java client and its gRPC client for Node send and consume. The clients
// keep their routes for the default 30 s, and a send that fails once counts as failed.
//
// So that a busy machine passes, clients wait 15 s for an answer, and handovers have `--hold 10s`.

import assert from 'node:assert/strict';
import { Gantry } from '../../monitoring/gantry.ts';
import type { Child, Row } from '../child.ts';
import { type Conf, Member, startController, underController, untilInSync } from '../replicas.ts';
import { received, sent } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import type { RunningBroker } from '../system.ts';
import { until } from '../wait.ts';

const TOPIC = 'Orders';
const NAME = 'rolled';
/** The machine may be busy, and the clients of these scenarios wait 15 s for an answer. */
const PATIENT = '--hold 10s';
/** A popped message whose answer was cut off by a restart comes back after its invisible time of a minute. */
const DELIVERY_MS = 150_000;

/** Two producers and two groups, one of each protocol. Each group must get the messages of both producers. */
class Load {
  readonly #producers: Child[] = [];
  readonly #consumers: Child[] = [];

  async start(env: Env, broker: RunningBroker): Promise<this> {
    const gantry = new Gantry(broker.namesrvAddr);
    await gantry.run(`topics create ${TOPIC} --queues 2`);
    for (const group of ['pulling', 'popping']) await gantry.run(`groups create ${group}`);
    const { grpcAddr } = await env.startProxy('gantry', broker);
    const remoting = { namesrv: broker.namesrvAddr, topic: TOPIC };
    const grpc = { endpoints: grpcAddr!, topic: TOPIC };
    this.#consumers.push(
      env.java.start('consume', { ...remoting, group: 'pulling', 'route-ms': 30_000 }),
      env.grpc('node').start('simple', { ...grpc, group: 'popping' }),
    );
    // A group that pops begins with what is sent after its start.
    for (const consumer of this.#consumers) await consumer.until('the start', (rows) => rows.length > 0);
    this.#producers.push(env.java.start('steady', remoting), env.grpc('node').start('steady', grpc));
    await this.goesOn();
    for (const consumer of this.#consumers) await consumer.until('a message', (rows) => received(rows).length > 0);
    return this;
  }

  /** Waits until each producer has tried some more sends. */
  async goesOn(): Promise<void> {
    for (const producer of this.#producers) {
      const wanted = producer.rows.length + 50;
      await producer.until('more sends', (rows) => rows.length >= wanted);
    }
  }

  async assertNothingFailedOrLost(): Promise<void> {
    await this.goesOn();
    const rows = (await Promise.all(this.#producers.map((producer) => producer.close()))).flat();
    const isFailed = (row: Row): boolean => row['failed'] !== undefined || (row['status'] ?? 'SEND_OK') !== 'SEND_OK';
    assert.deepEqual(rows.filter(isFailed).slice(0, 5), []);
    const ids = sent(rows).map((row) => row['msgId']);
    const repeats: number[] = [];
    for (const consumer of this.#consumers) {
      const idsOf = (all: Row[]): Set<unknown> => new Set(received(all).map((row) => row['uniqKey'] ?? row['msgId']));
      const hasAll = (got: Set<unknown>): boolean => ids.every((id) => got.has(id));
      await consumer.until(`all ${ids.length} messages`, (all) => hasAll(idsOf(all)), DELIVERY_MS);
      repeats.push(received(consumer.rows).length - idsOf(consumer.rows).size);
    }
    process.stdout.write(`     ${ids.length} sends, none failed; delivered twice: ${repeats.join(' and ')}\n`);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#producers, ...this.#consumers].map((child) => child.kill()));
  }
}

async function underLoad(env: Env, broker: RunningBroker, work: (load: Load) => Promise<void>): Promise<void> {
  const load = new Load();
  try {
    await work(await load.start(env, broker));
    await load.assertNothingFailedOrLost();
  } finally {
    await load.stop();
  }
}

/** Restarts the slaves and then the master, as docs/operate/replication.md says. */
async function roll(env: Env, members: readonly Member[]): Promise<void> {
  const gantry = new Gantry(members[0]!.broker.namesrvAddr);
  const inSync = (): Promise<string> =>
    until('all replicas can take over', async () => {
      const state = await gantry.json(`cluster handover -b ${NAME}`).catch(() => undefined);
      const fit = state?.plan.candidates.filter((one: { obstacle?: string }) => one.obstacle === undefined);
      return fit?.length === members.length - 1 && state.address;
    });
  const master = await inSync();
  await underLoad(env, members[0]!.broker, async (load) => {
    for (const member of members.toSorted((a, b) => Number(a.addr === master) - Number(b.addr === master))) {
      const { attempt, forwarding, mayStop, moved } = await gantry.json(
        `cluster handover -b ${member.addr} --yes ${PATIENT}`,
      );
      assert.deepEqual([moved, mayStop], [member.addr === master, true]);
      if (moved) {
        assert.ok(forwarding.lastSend !== undefined, 'no client had an old route');
        process.stdout.write(`     held for ${attempt.pauseMs} ms; ${forwarding.requests} requests forwarded\n`);
      }
      await member.stop();
      await load.goesOn();
      await member.start();
      await inSync();
    }
  });
}

async function startMembers(env: Env, namesrvAddr: string, confs: readonly Conf[]): Promise<Member[]> {
  const members: Member[] = [];
  for (const conf of confs) members.push(await new Member(env, namesrvAddr, NAME, conf).start('gantry'));
  return members;
}

const underAController: Scenario = {
  name: 'a rolling restart of three replicas under a controller fails no send',
  async run(env) {
    const { controllerAddr, namesrvAddr } = await startController(env, 'gantry');
    const conf = { ...underController(controllerAddr), totalReplicas: 3, minInSyncReplicas: 2, slaveReadEnable: false };
    await roll(env, await startMembers(env, namesrvAddr, [conf, conf, conf]));
  },
};

const inALedgerGroup: Scenario = {
  name: 'a rolling restart of a DLedger group fails no send',
  async run(env) {
    const namesrv = await env.startNamesrv('gantry');
    const peers: string[] = [];
    for (const i of [0, 1, 2]) peers.push(`n${i}-127.0.0.1:${await env.freePort()}`);
    const conf = { enableDLegerCommitLog: true, dLegerGroup: NAME, dLegerPeers: peers.join(';') };
    const confs = peers.map((_, i) => ({ ...conf, dLegerSelfId: `n${i}` }));
    await roll(env, await startMembers(env, namesrv.addr, confs));
  },
};

const drained: Scenario = {
  name: 'a drained broker goes without a failed send or a lost message',
  async run(env) {
    const { addr: namesrvAddr } = await env.startNamesrv('gantry');
    const staying = await env.startBroker('gantry', { namesrvAddr, brokerName: 'staying', smallFiles: true });
    const leaving = await env.startBroker('gantry', { namesrvAddr, brokerName: 'leaving', smallFiles: true });
    await underLoad(env, staying, async () => {
      const gantry = new Gantry(namesrvAddr);
      assert.match(
        await gantry.run('cluster drain -b leaving --yes --timeout 4m'),
        /leaving is drained, and may go\.\n$/,
      );
      await leaving.stop();
    });
  },
};

const withJava: Scenario = {
  name: 'drain and handover say what they cannot do with a Java member',
  async run(env) {
    const { controllerAddr, namesrvAddr } = await startController(env, 'java');
    const conf = underController(controllerAddr);
    const [first] = await startMembers(env, namesrvAddr, [conf]);
    const java = await new Member(env, namesrvAddr, NAME, conf).start('java');
    await untilInSync(controllerAddr, NAME, 2);
    const gantry = new Gantry(namesrvAddr);
    assert.match(await gantry.run(`cluster handover -b ${first!.addr} --yes`, 1), /no: it is RocketMQ's broker/);
    assert.match(await gantry.run(`cluster handover -b ${java.addr} --yes`, 1), /cannot hold and forward sends/);
    assert.match(await gantry.run(`cluster drain -b ${java.addr}`, 1), /cannot be drained/);

    const [second] = await startMembers(env, namesrvAddr, [conf]);
    await untilInSync(controllerAddr, NAME, 3);
    const { attempt } = await gantry.json(`cluster handover -b ${first!.addr} --yes --linger 0 ${PATIENT}`);
    assert.deepEqual([attempt.phase, attempt.successor], ['done', second!.addr]);
  },
};

export const dayTwo: Suite = {
  name: 'day-two',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [underAController, inALedgerGroup, drained, withJava],
};
