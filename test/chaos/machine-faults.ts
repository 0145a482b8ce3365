// The faults of `--machines`. They hit whole machines and the network between them, and no peer is told of any.
//
// The checks of verdict.ts apply, with three differences. The group must never be without a master for 20 s. A client's
// gap may be 10 s. And any fault, with the 10 s after it, explains a repeat.
//
// How each is made:
//
// - `vanish-master`, `vanish-slave`: the machine's link is removed, and then its processes are killed. It returns with
//   a new network stack.
// - `move-master`, `move-slave-then-vanish-master`: it returns with another address. In the second, the next failover
//   depends on it.
// - `forget-connections`: all open connections drop every packet from then on, as behind a firewall that has lost its
//   table.
// - `partition-master`, `partition-pair`: the master's machine loses both other machines, or one, and keeps its
//   clients.
// - `block-replication`: the master's replication port drops all packets, so it must yield (`controller` only). As a
//   slave it needs no such port, so `doctor` is asked before the failover.
// - `isolate-proxy`: a slave's machine loses the other two, while a further gRPC producer uses a proxy there. Its sends
//   must work through a second proxy within 30 s.
// - `drop-outs`: the master's machine carries no packets five times, for 1 to 5 s. It must keep its role through those
//   of up to 2.2 s.
// - `hang-disk`: no sync returns on the master's machine. Gantry's client must send again within 15 s. Such a seed runs
//   with `SYNC_FLUSH`.
// - `lose-packets`: the master's machine loses 1 % of the packets that arrive, and must keep its role.

import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Fault, Scene } from './faults.ts';
import { isolateProxy } from './isolated-proxy.ts';
import type { Machine } from './machines.ts';
import type { Server } from './server.ts';

/** Faults that heal by themselves, and that `doctor` need not see, get this long to do harm. */
const QUIET_MS = 12_000;
/** Under the limits of `gantry cluster init`, the short drop-outs must cause no election, and the long ones may. */
const SHORT_DROP_OUTS_MS = [1000, 1600, 2200];
const LONG_DROP_OUTS_MS = [3500, 5000];
const MAX_HANG_MS = 15_000;

async function vanished(scene: Scene, { machine }: Server, meanwhile: (machine: Machine) => Promise<unknown>) {
  const servers = scene.servers.all.filter((server) => server.machine === machine);
  machine!.vanish();
  await Promise.all(servers.map((server) => server.stop('SIGKILL')));
  await meanwhile(machine!);
  await machine!.boot();
  await Promise.all(servers.map((server) => server.start()));
}

/** The failover needs the votes and the log of the machine that has moved. */
async function moveAndFailOver(scene: Scene): Promise<void> {
  await vanished(scene, scene.slave, async (machine) => scene.servers.lan!.readdress(machine));
  await scene.healed();
  await vanished(scene, scene.master, scene.lasts);
}

async function forgetConnections({ servers }: Scene): Promise<void> {
  for (const machine of servers.lan!.machines) assert.ok(machine.forgetConnections() > 0, `${machine.name} is idle`);
  await delay(QUIET_MS);
}

async function dropping(machine: Machine, matches: readonly string[], meanwhile: () => Promise<unknown>) {
  machine.drop(matches);
  await meanwhile();
  machine.drop([]);
}

/** The clients still reach the master's machine. */
function partitioned({ lasts, master }: Scene, others: readonly Server[]): Promise<void> {
  const matches = others.filter((other) => other !== master).map(({ machine }) => `ip saddr ${machine!.ip}`);
  return dropping(master.machine!, matches, lasts);
}

async function losePackets({ currentMaster, master }: Scene): Promise<void> {
  await dropping(master.machine!, ['numgen random mod 100 0'], () => delay(QUIET_MS));
  assert.equal(currentMaster().name, master.name, 'the loss of 1 % of the packets has caused an election');
}

async function dropOut({ currentMaster, healed, master }: Scene): Promise<void> {
  for (const ms of [...SHORT_DROP_OUTS_MS, ...LONG_DROP_OUTS_MS]) {
    await currentMaster().machine!.dropOut(ms);
    await delay(ms + 2000);
    await healed();
    if (SHORT_DROP_OUTS_MS.includes(ms)) {
      assert.equal(currentMaster().name, master.name, `a drop-out of ${ms} ms has caused an election`);
    }
  }
}

/** The name server and the controller of that machine share the disk. */
async function hangDisk({ lasts, master, served, servers }: Scene): Promise<void> {
  const flags = servers.all
    .filter(({ machine }) => machine === master.machine)
    .map(({ dir }) => join(dir, 'disk-hangs'));
  for (const flag of flags) writeFileSync(flag, '');
  const [ms] = await Promise.all([served(), lasts()]).finally(() => {
    for (const flag of flags) rmSync(flag);
  });
  assert.ok(ms < MAX_HANG_MS, `the client has sent again only after ${ms} ms`);
}

export const MACHINE_FAULTS: Readonly<Record<string, Fault>> = {
  'vanish-master': { strike: (s) => vanished(s, s.master, s.lasts), failsOver: true },
  'vanish-slave': { strike: (s) => vanished(s, s.slave, s.lasts) },
  'move-master': {
    strike: (s) => vanished(s, s.master, (machine) => s.lasts().then(() => s.servers.lan!.readdress(machine))),
    failsOver: true,
  },
  'move-slave-then-vanish-master': { strike: moveAndFailOver, failsOver: true },
  'forget-connections': { strike: forgetConnections },
  'partition-master': { strike: (s) => partitioned(s, s.brokers), failsOver: true },
  'partition-pair': { strike: (s) => partitioned(s, [s.slave]) },
  'block-replication': {
    strike: (s) => dropping(s.master.machine!, [`tcp dport ${s.master.ports.at(-1)}`], s.lasts),
    only: 'controller',
    failsOver: true,
    isCuredByFailover: true,
  },
  'isolate-proxy': { strike: isolateProxy },
  'drop-outs': { strike: dropOut },
  'hang-disk': { strike: hangDisk, failsOver: true },
  'lose-packets': { strike: losePackets },
};
