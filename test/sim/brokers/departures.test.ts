// Brokers that leave or are deposed, as a client with an old route sees them.

import assert from 'node:assert/strict';
import { LEASE_MS } from '../../../src/broker/cluster/replication/handover/departure.ts';
import type { Broker, HandoverState } from '../../../src/broker/index.ts';
import type { ExtFields } from '../../../src/remoting/index.ts';
import { RequestCode, ResponseCode } from '../../../src/remoting/index.ts';
import { addressOf } from './cluster.ts';
import { terminateJudged } from './departure-judge.ts';
import type { Machine } from './machine.ts';
import { attempt } from './operator.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const UNITS = { mode: 'controller', settings: { gantryStopHandoverSeconds: '105' } } as const;
const HOOK = { waitMs: 600_000, timeoutMs: 30_000, lingerMs: 35_000 };
const SEND = { a: 'shop', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: 0, h: 0, i: '' };

async function sendsAt(s: Scenario, broker: Machine): Promise<boolean> {
  const sent = s.operator.requests.ask(addressOf(broker), 'SEND_MESSAGE_V2', SEND, { body: 'old-route' });
  return (await attempt(sent)) !== undefined;
}

async function stateOf(s: Scenario, broker: Machine, departure?: ExtFields): Promise<HandoverState> {
  const request = departure ? 'GANTRY_HAND_OVER' : 'GANTRY_GET_HANDOVER';
  const { body } = await s.operator.requests.ask(addressOf(broker), request, departure ?? {});
  return JSON.parse(Buffer.from(body).toString());
}

/** Does what SIGTERM does, and then adds the broker to `stopped`. */
async function terminate(broker: Machine, stopped: Machine[]): Promise<void> {
  await (broker.server as Broker).prepareToStop();
  await broker.stop();
  stopped.push(broker);
}

for (const mode of ['controller', 'dledger'] as const) {
  for (const fault of ['partition', 'crash']) {
    scenario(`${mode}: after a ${fault}, every slave forwards`, { mode }, async (s) => {
      const old = await s.master();
      await s.time.sleep(15_000);
      const heal = s.network.separate([old], s.cluster.servers);
      if (fault === 'crash') old.end('kill');
      await s.send();
      heal();
      if (fault === 'crash') old.start();
      await s.healthy();
      for (const slave of await s.slaves()) assert.ok(await sendsAt(s, slave), slave.name);
      assert.equal((await s.read()).at(-1), 'old-route');
      await s.time.sleep(120_000);
      assert.ok(await sendsAt(s, old));
    });
  }

  scenario(`${mode}: a master that has handed over and restarted forwards`, { mode }, async (s) => {
    const old = await s.master();
    await terminate(old, []);
    old.start();
    await s.healthy();
    assert.notEqual(await s.master(), old);
    assert.ok(await sendsAt(s, old));
    assert.deepEqual(await s.read(), ['old-route']);
  });
}

scenario('two slaves that take each other for the master forward a request once each', UNITS, async (s) => {
  const slaves = await s.slaves();
  let forwarded = 0;
  for (const [at, slave] of slaves.entries()) {
    const { rights, role } = (slave.server as Broker).internals;
    Object.defineProperty(role, 'electedAddr', { value: addressOf(slaves[1 - at]!) });
    // A slave looks up the user of a send only to forward it.
    const callerOf = rights.callerOf.bind(rights);
    rights.callerOf = (request) => {
      if (request.code === RequestCode.SEND_MESSAGE_V2) forwarded++;
      return callerOf(request);
    };
  }
  const sent = s.operator.requests.ask(addressOf(slaves[0]), 'SEND_MESSAGE_V2', SEND, { body: 'x' });
  await assert.rejects(sent, /the group has no master now/);
  assert.equal(forwarded, 2);
});

scenario('asyncLearner takes a running slave out of the sync state set, and back in', UNITS, async (s) => {
  const [slave] = await s.slaves();
  const { role } = (slave.server as Broker).internals;
  for (const isLearner of [true, false]) {
    await s.operator.requests.ask(addressOf(slave), 'UPDATE_BROKER_CONFIG', null, {
      body: `asyncLearner=${isLearner}`,
    });
    assert.ok(await s.trySend());
    await s.time.sleep(15_000);
    assert.deepEqual({ inSync: role.isInSyncSet, follows: role.isFollowing() }, { inSync: !isLearner, follows: true });
  }
});

for (const [who, apartMs] of [
  ['master', 5000],
  ['master', 0],
  ['slave', 0],
] as const) {
  scenario(`when a ${who} is told to stop, and a slave ${apartMs} ms later, one of them waits`, UNITS, async (s) => {
    const master = await s.master();
    const slaves = await s.slaves();
    const stopped: Machine[] = [];
    const first = who === 'master' ? master : slaves[0];
    terminateJudged(s, first, stopped);
    if (apartMs > 0) await s.time.sleep(apartMs);
    terminateJudged(s, (apartMs > 0 ? await s.slaves() : slaves).find((one) => one !== first)!, stopped);
    await s.time.sleep(42_000);
    assert.equal(stopped.length, 1);
    assert.ok(await s.trySend());
    stopped[0]!.start();
    await s.until(() => stopped.length === 2);
    assert.deepEqual(
      s.lines.filter((line) => line.includes('stops although')),
      [],
    );
  });
}

for (const apartMs of [0, 2000]) {
  scenario(`when all are told to stop, ${apartMs} ms apart, none waits for its deadline`, UNITS, async (s) => {
    const stopped: Machine[] = [];
    for (const broker of [...(await s.slaves()), await s.master()]) {
      void terminate(broker, stopped);
      await s.time.sleep(apartMs);
    }
    await s.time.sleep(15_000);
    assert.equal(stopped.length, 3);
  });
}

scenario('a former master whose successor takes no forwarded requests refuses as a slave does', UNITS, async (s) => {
  const old = await s.master();
  const heal = s.network.separate([old], s.cluster.servers);
  await s.send();
  heal();
  await s.healthy();
  const { server } = (await s.master()).server as Broker;
  for (const code of [RequestCode.GANTRY_FORWARD, RequestCode.GANTRY_IS_RELAYING]) {
    server.register(code, (request) => request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED));
  }
  for (const code of [ResponseCode.SERVICE_NOT_AVAILABLE, ResponseCode.SYSTEM_BUSY, ResponseCode.SYSTEM_BUSY]) {
    const more = { body: 'x', allowed: [code] };
    assert.equal((await s.operator.requests.ask(addressOf(old), 'SEND_MESSAGE_V2', SEND, more)).code, code);
  }
});

scenario('SIGTERM continues the departure of a hook that has died', UNITS, async (s) => {
  const old = await s.master();
  const stopped: Machine[] = [];
  await stateOf(s, old, HOOK);
  await s.until(async () => (await stateOf(s, old)).attempt?.phase === 'done');
  void terminate(old, stopped);
  await s.time.sleep(30_000);
  assert.ok(await sendsAt(s, old));
  await s.time.sleep(10_000);
  assert.equal(stopped.length, 1);
});

function coordinatorsOf({ cluster }: Scenario): Machine[] {
  return cluster.servers.filter((server) => !cluster.brokers.includes(server));
}

scenario('the departure of a hook outlasts a long restart of the controllers', UNITS, async (s) => {
  const old = await s.master();
  for (const server of coordinatorsOf(s)) server.end('kill');
  const { departure } = await stateOf(s, old, HOOK);
  const renew = () => s.operator.requests.ask(addressOf(old), 'GANTRY_GET_HANDOVER', { departure: departure!.id });
  for (const _ of [1, 2]) {
    await s.time.sleep(10_000);
    await renew();
  }
  for (const server of coordinatorsOf(s)) server.start();
  await s.until(async () => (await stateOf(s, old)).attempt?.phase === 'done');
});

for (const gantryStopHandoverSeconds of ['45', '105']) {
  const settings = { gantryStopHandoverSeconds };
  const limit = `with a limit of ${gantryStopHandoverSeconds} s`;

  scenario(`${limit}, a stop outlasts a short restart of the controllers`, { ...UNITS, settings }, async (s) => {
    const old = await s.master();
    for (const server of coordinatorsOf(s)) server.end('kill');
    void terminate(old, []);
    await s.time.sleep(4000);
    for (const server of coordinatorsOf(s)) server.start();
    await s.until(async () => (await stateOf(s, old)).attempt?.phase === 'done');
  });

  for (const mode of ['controller', 'dledger'] as const) {
    for (const fault of ['stopped', 'silent']) {
      scenario(
        `${mode}: ${limit}, a master gives up if the other servers are ${fault}`,
        { mode, settings },
        async (s) => {
          const old = await s.master();
          if (fault === 'silent') s.network.separate(coordinatorsOf(s), s.cluster.brokers);
          else for (const server of coordinatorsOf(s)) await server.stop();
          const prepared = (old.server as Broker).prepareToStop().then(() => 'prepared');
          assert.equal(await Promise.race([prepared, s.time.sleep(fault === 'silent' ? 20_000 : 13_000)]), 'prepared');
          assert.ok(s.lines.some((line) => line.includes('nobody has been able to grant a handover')));
        },
      );
    }
  }
}

scenario('a command that is interrupted while it waits leaves the master as it was', UNITS, async (s) => {
  const master = await s.master();
  const [away] = await s.slaves();
  await away.stop();
  await stateOf(s, master, HOOK);
  await s.until(async () => (await stateOf(s, master)).leaving === 'waiting');
  await s.time.sleep(LEASE_MS + 2000);
  away.start();
  await s.healthy();
  await s.time.sleep(5000);
  const { attempt: handover, isMaster, leaving } = await stateOf(s, master);
  assert.deepEqual([handover, isMaster, leaving], [undefined, true, undefined]);
});
