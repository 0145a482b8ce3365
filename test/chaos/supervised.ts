// The processes of `gantry start --brokers N --replicas 3`: its supervisor, and the brokers that this one starts.
//
// In the mode `start`, name server, controller and proxy are one process, the supervisor. Two faults kill or stop it,
// and check that no broker outlives it. While a broker is to stay down, the process that the supervisor starts in its
// place is held back.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { call } from '../interop/probe.ts';
import type { Conf } from '../interop/replicas.ts';
import { until } from '../interop/wait.ts';
import { HOST, OwnProcess, Server } from './server.ts';

const LIMIT_MS = 90_000;
const UNKNOWN_REQUEST = 9999;

export class SupervisorProcess extends OwnProcess {
  readonly members: Member[] = [];
  readonly #grpcAddr: string;

  constructor(base: string, ports: Record<'namesrv' | 'proxy' | 'broker', number>, brokers: number, conf: Conf) {
    super(base, 'supervisor', 'start', ports.namesrv, (storePathRootDir) => ({ ...conf, storePathRootDir }));
    const { broker, namesrv, proxy } = ports;
    const options = { brokers, replicas: 3, port: broker, 'namesrv-port': namesrv, 'proxy-port': proxy };
    this.words = [...Object.entries(options).map(([name, value]) => `--${name}=${value}`), '--no-dashboard'];
    this.ports = [namesrv, namesrv + 2, proxy];
    this.#grpcAddr = `${HOST}:${proxy}`;
  }

  override async start(): Promise<void> {
    await super.start();
    for (const member of this.members) await member.start();
  }

  /** @throws Error if a member outlives it. */
  override async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const ends = this.members.map((member) => member.letGo());
    await super.stop(signal);
    await Promise.all(ends.map((ended) => ended()));
  }

  /** The proxy is the last to open, and speaks both protocols. */
  protected override async answers(): Promise<boolean> {
    return Boolean(await call(this.#grpcAddr, UNKNOWN_REQUEST));
  }
}

/** A stop holds back the process that the supervisor starts next, and a start lets it begin. */
export class Member extends Server {
  readonly store: string;
  readonly confFile: string;
  /** This is set from the first answer after a start until this run stops it. */
  #pid: number | undefined;

  constructor(base: string, name: string, port: number, supervisor: SupervisorProcess, store: string) {
    super(base, name, port);
    this.store = store;
    this.confFile = supervisor.confFile;
    supervisor.members.push(this);
  }

  get death(): string | undefined {
    return this.#pid === undefined || isAlive(this.#pid) ? undefined : "see the supervisor's log";
  }

  async start(): Promise<void> {
    this.trouble({ isHeld: false });
    await until(`${this.name} answers`, () => this.answers().catch(() => false), LIMIT_MS);
    this.#pid = Number(readFileSync(join(this.dir, 'pid'), 'utf8'));
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.trouble({ isHeld: true });
    this.signal(signal);
    await this.letGo()();
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#pid !== undefined && isAlive(this.#pid)) process.kill(this.#pid, signal);
  }

  /** From now on this process may end. Returns a function that waits for that. */
  letGo(): () => Promise<unknown> {
    const pid = this.#pid!;
    this.#pid = undefined;
    return () => until(`the end of ${this.name}`, () => !isAlive(pid), LIMIT_MS);
  }
}

/** A process whose parent was killed may stay listed as a zombie, if nothing collects it. Only Linux tells. */
function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform !== 'linux' || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}
