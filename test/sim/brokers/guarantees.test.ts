// The replicated rows of the table in docs/concepts/guarantees.md, fencing, and the departure of a needed replica.

import assert from 'node:assert/strict';
import { BROKER_PORT } from './cluster.ts';
import { syncStateSetOf, terminateJudged } from './departure-judge.ts';
import type { Machine } from './machine.ts';
import { scenario } from './scenario.ts';

for (const mode of ['pair', 'controller', 'dledger'] as const) {
  scenario(`${mode}: acknowledged messages survive a crash of the master`, { mode }, async (s) => {
    const master = await s.master();
    const sent = await s.send(5);
    master.end('kill');
    master.start();
    await s.healthy();
    assert.deepEqual(await s.read(), sent);
  });

  scenario(`${mode}: acknowledged messages survive a power loss on every machine`, { mode }, async (s) => {
    for (const broker of s.cluster.brokers) broker.diskMs = 20;
    const sent = await s.send(5);
    for (const server of s.cluster.servers) server.end('power cut');
    for (const server of s.cluster.servers) server.start();
    await s.healthy();
    assert.deepEqual(await s.read(), sent);
  });

  scenario(`${mode}: acknowledged messages survive the loss of the master's disk`, { mode }, async (s) => {
    const master = await s.master();
    const sent = await s.send(5);
    master.end('power cut');
    master.replaceDisk();
    master.start();
    await s.healthy();
    for (const broker of s.cluster.brokers) assert.deepEqual(await s.read(broker), sent);
  });
}

for (const mode of ['controller', 'dledger'] as const) {
  scenario(`${mode}: a master that is cut off acknowledges nothing, and follows its successor`, { mode }, async (s) => {
    const old = await s.master();
    const before = await s.send(2);
    const heal = s.network.separate([old], s.cluster.servers);
    assert.equal(await s.trySend(), undefined);
    const after = await s.send(2);
    heal();
    await s.healthy();
    assert.notEqual((await s.master()).name, old.name);
    assert.deepEqual(await s.read(old), [...before, ...after]);
  });
}

const PATIENT = { mode: 'controller', settings: { gantryStopHandoverSeconds: '105' } } as const;

scenario('a slave does not leave until the other has caught up', PATIENT, async (s) => {
  const [leaving, lagging] = await s.slaves();
  // Only replication is interrupted, so the lagging slave still answers that it stays.
  const heal = s.network.cut(lagging!, await s.master(), BROKER_PORT + 1);
  await s.send();
  await s.until(async () => !(await syncStateSetOf(s)).includes(lagging!));
  const stopped: Machine[] = [];
  terminateJudged(s, leaving, stopped);
  await s.time.sleep(10_000);
  assert.ok(await s.trySend());
  heal();
  await s.until(() => stopped.length === 1);
});
