// Machines for `--machines`: network namespaces that hang on a bridge, with the kernel's own TCP between them. This
// process is the clients' machine. It must run in namespaces of its own, from which no link leads out.
//
// Each machine has a name server, a controller and a member of each group. The clients and the proxy are on a fourth.
// The machines know each other by name, through one hosts file, and elections have the time limits that `gantry cluster
// init` writes. Machines vanish, change their addresses, lose packets and have hanging disks. The first three seeds
// have all faults of `test/chaos/machine-faults.ts`.

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { outputOf, Subprocess } from '../../src/common/subprocess.test.support.ts';

export const CLIENTS_IP = '10.0.0.100';
/** This name has the addresses of all three machines. */
export const ANY_MACHINE = 'mq';

/** The words before a command that give it a network and an /etc/hosts of its own. */
export const IN_NAMESPACES: readonly string[] = [
  'unshare',
  ...(process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']),
  '--net',
  '--mount',
];

/** `ip` and `nft` lie in sbin, which an ordinary user's PATH may lack. */
const env = { PATH: `${process.env['PATH']}:/usr/sbin:/sbin` };

function shell(line: string, before: readonly string[] = [], input = ''): string {
  const [command, ...args] = [...before, 'sh', '-ec', line];
  return execFileSync(command!, args, { input, env, encoding: 'utf8', stdio: 'pipe' });
}

/** Returns what keeps this computer from making machines, or undefined if it can. */
export function whyNoMachines(): string | undefined {
  try {
    shell(
      'ip link add lan type bridge; ip link add wire type veth; nft add table ip t; ss -V; nsenter -V',
      IN_NAMESPACES,
    );
    return undefined;
  } catch (error) {
    return `--machines needs Linux with network namespaces, iproute2, nftables and util-linux: ${String(error).trim()}`;
  }
}

export class Machine {
  readonly name: string;
  /** The last part of its IP address. It always has two digits. */
  number: number;
  /** Keeps the namespace alive. It ends with this process, when its input closes. */
  #holder: Subprocess | undefined;

  constructor(name: string, number: number) {
    this.name = name;
    this.number = number;
  }

  get ip(): string {
    return `10.0.0.${this.number}`;
  }

  /** The words before a command that run it on this machine. */
  get enter(): string[] {
    return ['nsenter', '--target', String(this.#holder!.pid), '--net'];
  }

  /** Gives the machine a network stack that knows no connection. */
  async boot(): Promise<void> {
    const holder = new Subprocess('unshare', ['--net', 'sh', '-c', 'echo; exec cat'], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await holder.printed(/\n/);
    this.#holder = holder;
    const card = `eth0 address 02:00:00:00:00:${this.number} netns ${holder.pid}`;
    shell(`ip link add ${this.name} type veth peer name ${card}; ip link set ${this.name} master lan up`);
    shell(`ip link set lo up; ip addr add ${this.ip}/24 dev eth0; ip link set eth0 up`, this.enter);
  }

  /** Pulls the cable for good, so that no peer sees a FIN or a reset when the machine's processes end. */
  vanish(): void {
    shell(`ip link delete ${this.name}`);
    this.#holder!.child.stdin!.end();
  }

  /** Takes the machine off the bridge for a while. Its own link stays up, as when a switch further away fails over. */
  async dropOut(ms: number): Promise<void> {
    const line = `ip link set ${this.name} nomaster; sleep ${ms / 1000}; ip link set ${this.name} master lan`;
    await outputOf('sh', ['-ec', line], { env });
  }

  /** Silently drops the packets from other machines that match any of these nft expressions, and lets all others pass. */
  drop(matches: readonly string[]): void {
    this.#filter('wall', matches, true);
  }

  /** Acts like a firewall that has lost its table: the present connections carry nothing more, and new ones work. */
  forgetConnections(): number {
    const lines = shell('ss -H -4 -tn state established', this.enter);
    const pairs = [...lines.matchAll(/:(\d+)\s+([\d.]+):(\d+)/g)].filter(([, , ip]) => ip !== this.ip);
    const flows = pairs.map(([, own, ip, port]) => ({ own, ip, port }));
    this.#filter(
      'lost',
      flows.map(({ own, ip, port }) => `ip saddr ${ip} tcp sport ${port} tcp dport ${own}`),
    );
    this.#filter(
      'mute',
      flows.map(({ own, ip, port }) => `ip daddr ${ip} tcp dport ${port} tcp sport ${own}`),
    );
    return flows.length;
  }

  #filter(chain: 'wall' | 'lost' | 'mute', matches: readonly string[], replaces = false): void {
    const [hook, card] = chain === 'mute' ? ['output', 'oifname'] : ['input', 'iifname'];
    const rules = [
      'add table ip chaos',
      `add chain ip chaos ${chain} { type filter hook ${hook} priority 0; }`,
      ...(replaces ? [`flush chain ip chaos ${chain}`] : []),
      ...matches.map((match) => `add rule ip chaos ${chain} ${card} "eth0" ${match} drop`),
    ];
    shell('cat | nft -f -', this.enter, `${rules.join('\n')}\n`);
  }
}

/** Three machines, and the hosts file by which all find each other. It stands in for DNS. */
export class Lan {
  readonly machines: readonly Machine[] = [0, 1, 2].map((at) => new Machine(`mq${at}`, 10 + at));
  readonly #hosts: string;
  #nextNumber = 20;

  private constructor(dir: string) {
    this.#hosts = join(dir, 'hosts');
  }

  static async start(dir: string): Promise<Lan> {
    const lan = new Lan(dir);
    lan.#publishNames('w');
    // A bridge takes the lowest address of its ports, unless it has one of its own.
    shell(`mount --bind "$(cat)" /etc/hosts; ip link set lo up`, [], lan.#hosts);
    shell(
      `ip link add lan address 02:00:00:00:01:00 type bridge; ip addr add ${CLIENTS_IP}/24 dev lan; ip link set lan up`,
    );
    for (const machine of lan.machines) await machine.boot();
    return lan;
  }

  /** Gives a machine that is down another address, as a pod gets one. */
  readdress(machine: Machine): void {
    machine.number = 20 + (this.#nextNumber++ % 80);
    // The text keeps its length, so no reader ever finds the file empty.
    this.#publishNames('r+');
  }

  #publishNames(flag: 'w' | 'r+'): void {
    const lines = this.machines.map(({ ip, name }) => `${ip} ${name}\n${ip} ${ANY_MACHINE}\n`);
    writeFileSync(this.#hosts, `127.0.0.1 localhost ${hostname()}\n${lines.join('')}`, { flag });
  }
}
