// The faults. Each begins, lasts as long as the run wants it to, and is undone as a supervisor or an operator would do it.
//
// How each kind is made:
//
// - kill, graceful shutdown, pause: signals, to one server or to several.
// - partition: the sockets between two processes fall silent, and deliver late when the partition heals.
// - hang: `hang-master` blocks the master's event loop, and expects its stack in the log. `hang-master-for-good` (mode
//   `start`) waits until the parent has killed it.
// - silent DNS: `slow-dns` restarts a slave while the first of two DNS servers is silent, and `kill-master-without-dns`
//   needs a failover while both are. They are mocks on the loopback, asked by a stand-in for the system's resolver.
// - wiped or restored store: the store is deleted, or replaced by a copy from the run's beginning.
// - replaced disks: each member is stopped, wiped and started, the master last; the next follows as soon as `doctor`
//   says healthy.
// - upgrade: with `--upgrade-from`, that version makes the past and takes the first load. Each server is then upgraded
//   in turn, before the seed's faults. The handover does not wait for old routes to expire.
// - full disk: `statfs` reports no space, and writes that need more fail; such a seed runs with
//   `gantrySegments=buffered`.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../src/common/index.ts';
import { outputOf } from '../../src/common/subprocess.test.support.ts';
import { GANTRY, type Server } from './server.ts';
import { CLIENTS, cutLinks, type Link, type Servers } from './servers.ts';
import type { Member } from './supervised.ts';

export interface Scene {
  readonly servers: Servers;
  readonly random: Random;
  /** The first broker group, its master, and one of its slaves. */
  readonly brokers: readonly Server[];
  readonly master: Server;
  readonly slave: Server;
  /** The broker that has acknowledged last. `master` is the one from before the fault. */
  currentMaster(): Server;
  /** The leader of the controllers. Only faults of that mode use it. */
  readonly leader: Server;
  /** Resolves when the fault has lasted long enough for `doctor` to name it, and for a failover. */
  lasts(): Promise<void>;
  /** Resolves when a message that Gantry's client has sent since this call is acknowledged, with the ms until then. */
  served(): Promise<number>;
  /** Resolves when `doctor` says healthy. */
  healed(): Promise<void>;
}

export interface Fault {
  readonly strike: (scene: Scene) => Promise<void>;
  /** The modes that have this fault. In those that are `apart`, name server and proxy are two processes. Default: all. */
  readonly only?: 'elections' | 'controller' | 'apart' | 'start' | 'upgrade';
  /** Where masters are elected, another broker must take messages while the fault lasts. */
  readonly failsOver?: true;
  /** The failover leaves three replicas in sync although the fault lasts, so `doctor` must notice it before. */
  readonly isCuredByFailover?: true;
  /** The broker that goes on may have started again itself, and then knows only the progress that it had saved. */
  readonly restarts?: true;
}

async function down(
  servers: readonly Server[],
  meanwhile: () => Promise<unknown>,
  signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL',
) {
  await Promise.all(servers.map((server) => server.stop(signal)));
  await meanwhile();
  await Promise.all(servers.map((server) => server.start()));
}

async function paused(server: Server, meanwhile: () => Promise<unknown>): Promise<void> {
  server.signal('SIGSTOP');
  await meanwhile();
  server.signal('SIGCONT');
}

/** Blocks the event loop. Unlike in a pause, the other threads go on, and one of them must log the stack. */
async function hung({ servers }: Scene, server: Server, meanwhile: () => Promise<unknown>): Promise<void> {
  const writer = servers.supervisor ?? server;
  const before = writer.log.length;
  server.trouble({ isHung: true });
  await meanwhile();
  server.trouble({ isHung: false });
  assert.match(writer.log.slice(before), /The event loop has been blocked .*hangWhileTold/, 'the log has no stack');
}

/** Nobody helps, so the supervisor must end the process. That takes a minute. */
async function hungForGood(scene: Scene): Promise<void> {
  const member = scene.master as Member;
  member.trouble({ isHeld: true });
  await hung(scene, member, () => Promise.all([member.letGo()(), scene.lasts()]));
  await member.start();
}

/** While so many of the two DNS servers are silent, `meanwhile` must do its work. */
async function withSilentDns({ servers }: Scene, count: number, meanwhile: () => Promise<unknown>): Promise<void> {
  const dns = servers.dns!;
  Object.assign(dns, { silent: count, unanswered: 0 });
  await meanwhile();
  dns.silent = 0;
  assert.ok(dns.unanswered > 0, 'nobody has asked the silent DNS server');
}

/** A new process knows no address yet, and each of its look-ups takes longer than it waits for a connection. */
function restartWithSlowDns(scene: Scene): Promise<void> {
  return withSilentDns(scene, 1, () => down([scene.slave], scene.lasts).then(scene.healed));
}

/** The slaves lose their connections, so only the addresses that they had last can bring about the failover. */
function failOverWithoutDns(scene: Scene): Promise<void> {
  const redial = (): Promise<void> => {
    for (const broker of scene.brokers) broker.signal('SIGURG');
    return scene.lasts();
  };
  return down([scene.master], () => withSilentDns(scene, 2, redial));
}

async function apart({ servers, lasts }: Scene, server: Server, others: ReadonlyArray<Link[1]>): Promise<void> {
  cutLinks(
    servers,
    others.filter((other) => other !== server).map((other) => [server, other]),
  );
  await lasts();
  cutLinks(servers, []);
}

async function full({ lasts }: Scene, server: Server): Promise<void> {
  server.trouble({ isDiskFull: true });
  await lasts();
  server.trouble({ isDiskFull: false });
}

function replaced({ lasts }: Scene, server: Server, by: 'nothing' | 'backup'): Promise<void> {
  return down([server], () => Promise.all([server.replaceStore(by), lasts()]));
}

/** An operator replaces all disks, one by one and the master's last, and trusts `doctor` for when to go on. */
async function replaceAll({ brokers, healed, master }: Scene): Promise<void> {
  for (const broker of [...brokers.filter((other) => other !== master), master]) {
    await down([broker], () => broker.replaceStore('nothing'), 'SIGTERM');
    await healed();
  }
}

/** Follows docs/operate/upgrade.md. Name server and controllers come first or last, and the proxy at its next restart. */
async function upgrade({ brokers, healed, master, random, servers }: Scene): Promise<void> {
  for (const server of servers.all) server.program = GANTRY;
  const others = [servers.namesrv, ...servers.controllers];
  const members = servers.groups.flat();
  const slavesFirst = [...members.filter((broker) => broker !== master), master];
  for (const server of random.int(2) === 0 ? [...others, ...slavesFirst] : [...slavesFirst, ...others]) {
    const handover = ['cluster', 'handover', '-n', servers.namesrv.addr, '-b', server.addr, '--yes'];
    // The witness never stops sending to a former master, so the command must not wait for that.
    if (members.includes(server) && brokers.length > 2) {
      await outputOf(process.execPath, [GANTRY, ...handover, '--wait-for-replicas', '1m', '--linger', '0s']);
    }
    await down([server], atOnce, 'SIGTERM');
    await healed();
  }
}

/** Up to three servers are hit at nearly the same time, each for a moment. */
async function storm(scene: Scene): Promise<void> {
  const { master, random } = scene;
  const candidates = [master, ...peers(scene)];
  const victims = new Set([0, 1, 2].map(() => candidates[random.int(candidates.length)]!));
  const blows = [...victims].map(async (victim) => {
    const kind = random.int(3);
    const beforeMs = random.int(300);
    const ms = random.int(4000);
    await delay(beforeMs);
    if (kind === 0) await down([victim], () => delay(ms / 2));
    else if (kind === 1) await paused(victim, () => delay(ms));
    else victim.signal('SIGURG');
  });
  await Promise.all(blows);
}

const peers = ({ brokers, servers }: Scene): Server[] => [...brokers, ...servers.controllers];
/** Under `gantry start`, the controller is in the supervisor. */
const electors = (s: Scene): Server[] => [...peers(s), ...(s.servers.supervisor ? [s.servers.supervisor] : [])];
const atOnce = async (): Promise<void> => {};

export const FAULTS: Readonly<Record<string, Fault>> = {
  'kill-master': { strike: (s) => down([s.master], s.lasts), failsOver: true },
  'kill-slave': { strike: (s) => down([s.slave], s.lasts) },
  'stop-master': { strike: (s) => down([s.master], s.lasts, 'SIGTERM'), failsOver: true },
  'bounce-master': { strike: (s) => down([s.master], atOnce), restarts: true },
  'kill-two': { strike: (s) => down([s.master, s.slave], s.lasts), restarts: true },
  'kill-all': { strike: (s) => down(peers(s), s.lasts), restarts: true },
  'pause-master': { strike: (s) => paused(s.master, s.lasts), failsOver: true },
  'pause-slave': { strike: (s) => paused(s.slave, s.lasts) },
  'hang-master': { strike: (s) => hung(s, s.master, s.lasts), failsOver: true },
  'hang-master-for-good': { strike: hungForGood, only: 'start', failsOver: true },
  'slow-dns': { strike: restartWithSlowDns, only: 'apart' },
  'kill-master-without-dns': { strike: failOverWithoutDns, only: 'apart', failsOver: true },
  'cut-master': { strike: (s) => apart(s, s.master, electors(s)), failsOver: true },
  'cut-slave': { strike: (s) => apart(s, s.slave, electors(s)) },
  'cut-bridge': { strike: (s) => apart(s, s.master, [s.slave]), only: 'elections' },
  'lose-master': { strike: (s) => apart(s, s.master, [...s.servers.all, CLIENTS]), failsOver: true },
  'kill-namesrv': { strike: (s) => down([s.servers.namesrv], s.lasts), only: 'apart' },
  'bounce-proxy': { strike: (s) => down([s.servers.proxy], atOnce), only: 'apart' },
  'kill-supervisor': { strike: (s) => down([s.servers.supervisor!], s.lasts), only: 'start', restarts: true },
  'stop-supervisor': { strike: (s) => down([s.servers.supervisor!], atOnce, 'SIGTERM'), only: 'start', restarts: true },
  'wipe-slave': { strike: (s) => replaced(s, s.slave, 'nothing') },
  'restore-slave': { strike: (s) => replaced(s, s.slave, 'backup') },
  'full-slave': { strike: (s) => full(s, s.slave) },
  'full-master': { strike: (s) => full(s, s.master), failsOver: true },
  'wipe-master': { strike: (s) => replaced(s, s.master, 'nothing'), failsOver: true },
  'restore-master': { strike: (s) => replaced(s, s.master, 'backup'), failsOver: true },
  storm: { strike: storm, restarts: true },
  'kill-leader-and-master': { strike: (s) => down([s.master, s.leader], s.lasts), only: 'controller', failsOver: true },
  'pause-leader': { strike: (s) => paused(s.leader, s.lasts), only: 'controller' },
  'kill-controllers': { strike: (s) => down(s.servers.controllers, s.lasts), only: 'controller' },
  'cut-master-controllers': {
    strike: (s) => apart(s, s.master, s.servers.controllers),
    only: 'controller',
    failsOver: true,
  },
  'cut-master-leader': { strike: (s) => apart(s, s.master, [s.leader]), only: 'controller' },
  'cut-master-slaves': { strike: (s) => apart(s, s.master, s.brokers), only: 'controller' },
  'replace-disks': { strike: replaceAll },
  upgrade: { strike: upgrade, only: 'upgrade', restarts: true },
};
