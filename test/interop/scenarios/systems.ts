// The bundle that ships, on other systems than the one that runs the suite: Windows' Node under wine, and a disk
// that doesn't tell capital from small letters. Each gets a first message, a kill and a recovery.

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Producer } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { Child } from '../child.ts';
import type { Env, Suite } from '../runner.ts';
import { prepareWindowsNode, ROOT } from '../toolchain.ts';
import { until, within } from '../wait.ts';

const PROGRAM = join(ROOT, 'dist/lib/gantry.js');
const LIMIT_MS = 120_000;
const MESSAGES = 300;
/** Small files, since exFAT has no sparse ones. The messages fill several of them. */
const CONF = `brokerIP1=127.0.0.1
bindAddress=127.0.0.1
mappedFileSizeCommitLog=65536
mappedFileSizeConsumeQueue=1000
mappedFileSizeTimerLog=65536
maxHashSlotNum=100
maxIndexNum=1000
`;

/** Runs Gantry's commands with one Node. Their output goes to files, because Node can't use Linux's pipes under wine. */
class Machine {
  readonly #dir: string;
  readonly #gantry: readonly string[];
  readonly #environment: NodeJS.ProcessEnv;
  readonly #children: Child[] = [];

  constructor(dir: string, gantry: readonly string[], environment: NodeJS.ProcessEnv = {}) {
    this.#dir = dir;
    this.#gantry = gantry;
    this.#environment = { PATH: process.env['PATH'], HOME: dir, ...environment };
    writeFileSync(join(dir, 'broker.conf'), CONF);
  }

  addSetting(line: string): void {
    appendFileSync(join(this.#dir, 'broker.conf'), `${line}\n`);
  }

  /** Returns the output of a command, which must end with `code`. */
  async run(words: readonly string[], code = 0): Promise<string> {
    const { child, output } = this.#spawn(words);
    assert.equal((await within(words.join(' '), child.exited, LIMIT_MS)).code, code, output());
    return output();
  }

  async start(store: string, ...more: string[]): Promise<{ server: Child; namesrvAddr: string; ready: string }> {
    const { child, output } = this.#spawn([...startWords(store), ...more]);
    const ready = await child.until('the ready line', () => /^\{.*\}$/m.exec(output())?.[0], LIMIT_MS);
    return { server: child, namesrvAddr: JSON.parse(ready).namesrvAddr, ready };
  }

  async close(): Promise<void> {
    for (const child of this.#children) await child.kill();
  }

  #spawn(words: readonly string[]): { child: Child; output(): string } {
    const [command, ...args] = [...this.#gantry, ...words];
    const logFile = join(this.#dir, `${this.#children.length}-${words[0]}.log`);
    const child = Child.server(words[0]!, command!, args, { cwd: this.#dir, env: this.#environment, logFile });
    this.#children.push(child);
    return { child, output: () => readFileSync(logFile, 'utf8') };
  }
}

function startWords(store: string): string[] {
  const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((option) => [option, '0']);
  return ['start', '--json', '-c', 'broker.conf', '--store', store, ...ports];
}

async function killAndRecover(machine: Machine, store: string, ignoresCase: boolean): Promise<void> {
  const first = await machine.start(store);
  await machine.run(['produce', 'orders', 'hello', '-n', first.namesrvAddr]);
  assert.match(await machine.run(startWords(store), 1), /in use/);
  const bodies = Array.from({ length: MESSAGES }, (_, i) => `order ${i} ${'x'.repeat(500)}`);
  const producer = new Producer({ namesrvAddr: first.namesrvAddr, group: 'PID', logger: silentLogger });
  await producer.start();
  try {
    for (const body of bodies) await producer.send({ topic: 'orders', body, keys: [body.split(' ', 2).join('-')] });
  } finally {
    await producer.close();
  }
  const other = await machine.run(['produce', 'Orders', 'foreign', '-n', first.namesrvAddr], ignoresCase ? 1 : 0);
  if (ignoresCase) assert.match(other, /Orders.*\borders\b/);
  await first.server.kill();

  const { server, namesrvAddr } = await machine.start(store);
  const all = ['--group', 'readers', '--from-start', '--count', String(MESSAGES + 1)];
  const read = await machine.run(['consume', 'orders', ...all, '-n', namesrvAddr]);
  assert.deepEqual(read.trimEnd().split('\n').sort(), ['hello', ...bodies].sort());
  assert.match(await machine.run(['find', 'orders', 'order-17', '-n', namesrvAddr]), /order 17 x/);
  await server.kill();
  await machine.run(['store', 'verify', store, '-c', 'broker.conf']);
}

/** Windows does not tell a kill from a power failure. That matters only if sends have not waited for the disk. */
async function killOnWindows(machine: Machine): Promise<void> {
  const doubt = /cannot tell whether the process was killed or the machine lost power/;
  const diagnoseAndKill = async (): Promise<string> => {
    const { server, namesrvAddr } = await machine.start('store');
    return await machine.run(['doctor', '-n', namesrvAddr]).finally(() => server.kill());
  };
  await killAndRecover(machine, 'store', true);
  assert.doesNotMatch(await diagnoseAndKill(), doubt);
  machine.addSetting('flushDiskType=ASYNC_FLUSH');
  await diagnoseAndKill();
  assert.match(await diagnoseAndKill(), doubt);
}

async function failOverOnWindows(machine: Machine, kill: (pid: number) => void): Promise<void> {
  const { namesrvAddr, ready } = await machine.start('store', '--replicas', '3');
  const gantry = (line: string): Promise<string> => machine.run([...line.split(' '), '-n', namesrvAddr]);
  const masterAddress = async () => /(\S+) +master/.exec(await gantry('replicas'))?.[1];
  await gantry('produce orders before');
  const first = await masterAddress();
  const members: Array<{ address: string; pid: number }> = JSON.parse(ready).members;
  kill(members.find(({ address }) => address === first)!.pid);
  await until('a new master', async () => ((await masterAddress().catch(() => first)) ?? first) !== first);
  await until('a send', () =>
    gantry('produce orders after').then(
      () => true,
      () => false,
    ),
  );
  const read = await gantry('consume orders --group readers --from-start --count 2');
  assert.deepEqual(read.match(/^(before|after)$/gm)?.sort(), ['after', 'before']);
}

async function underWine(env: Env, steps: typeof failOverOnWindows): Promise<void> {
  const wine = { WINEPREFIX: join(env.dir, 'wine'), WINEDEBUG: '-all', NODE_SKIP_PLATFORM_CHECK: '1' };
  // The commands run on drive C:, because on drive Z: they would find Linux's /proc.
  const drive = join(wine.WINEPREFIX, 'drive_c');
  mkdirSync(drive, { recursive: true });
  const machine = new Machine(drive, ['wine', prepareWindowsNode(), `Z:${PROGRAM}`], wine);
  const options = { env: { ...process.env, ...wine }, stdio: 'ignore' } as const;
  try {
    await steps(machine, (pid) => execFileSync('wine', ['taskkill', '/F', '/PID', String(pid)], options));
  } finally {
    await machine.close();
    spawnSync('wineserver', ['--kill'], options);
  }
}

async function onExfat(env: Env): Promise<void> {
  const image = join(env.dir, 'exfat.img');
  const folder = join(env.dir, 'disk');
  writeFileSync(image, '');
  truncateSync(image, 2 ** 30);
  mkdirSync(folder);
  execFileSync('mkfs.exfat', [image]);
  execFileSync('mount', ['-o', 'loop', '-t', 'exfat-fuse', image, folder], { stdio: 'pipe' });
  const machine = new Machine(env.dir, [process.execPath, PROGRAM]);
  try {
    await killAndRecover(machine, 'disk/store', true);
  } finally {
    await machine.close();
    execFileSync('umount', ['--lazy', folder]);
    rmSync(image);
  }
}

const name = 'first message, kill and recovery';

export const windows: Suite = {
  name: 'windows',
  needs: ['conda', 'wine'],
  prepare: () => prepareWindowsNode(),
  shared: 'none',
  long: true,
  scenarios: [
    { name: `${name} under wine`, run: (env) => underWine(env, killOnWindows) },
    { name: 'three replicas fail over under wine', run: (env) => underWine(env, failOverOnWindows) },
  ],
};

export const exfat: Suite = {
  name: 'exfat',
  needs: ['exfat'],
  shared: 'none',
  long: true,
  scenarios: [{ name: `${name} on a disk that ignores case`, run: onExfat }],
};
