// Runs `gantry start` and the commands on a disk whose syncs take a given time, and lists all their syncs.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { AdminClient, type ClientOptions, Producer } from '../../src/client/index.ts';
import { overlapping, silentLogger } from '../../src/common/index.ts';
import { outputOf, Subprocess } from '../../src/common/subprocess.test.support.ts';
import { ROOT } from '../../test/interop/toolchain.ts';

export interface Disk {
  readonly flush: 'SYNC_FLUSH' | 'ASYNC_FLUSH';
  readonly syncMs: number;
}

const LAYOUTS = { single: [], brokers: ['--brokers', '2'], replicas: ['--replicas', '3'], backup: [] } as const;
export type Layout = keyof typeof LAYOUTS;

type Addresses = Record<'namesrvAddr' | 'brokerAddr' | 'grpcAddr', string>;

const PROGRAM = join(ROOT, 'dist/lib/gantry.js');
const LIMIT_MS = 120_000;
const POLL_MS = 10;

/** Returns the path of the library that is to be preloaded. */
export async function compileSlowSync(folder: string): Promise<string> {
  const library = join(folder, 'slow-sync.so');
  await outputOf('cc', ['-std=c23', '-shared', '-fPIC', '-o', library, join(ROOT, 'bench/syncs/slow-sync.c')]);
  return library;
}

export async function until(isDone: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = performance.now() + LIMIT_MS; !(await isDone()); await delay(POLL_MS)) {
    if (performance.now() > end) throw new Error(`not done after ${LIMIT_MS} ms`);
  }
}

/** Calls `work` with each number below `count`, and keeps `width` calls running. */
export function inFlight(count: number, width: number, work: (index: number) => Promise<unknown>): Promise<void> {
  return overlapping([...Array(count).keys()], width, work);
}

export class Site {
  readonly folder: string;
  readonly addresses: Addresses;
  readonly options: ClientOptions;
  readonly admin: AdminClient;
  readonly producer: Producer;
  readonly #server: Subprocess;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(folder: string, env: NodeJS.ProcessEnv, server: Subprocess, addresses: Addresses) {
    this.folder = folder;
    this.addresses = addresses;
    this.options = { namesrvAddr: addresses.namesrvAddr, logger: silentLogger, requestTimeoutMs: LIMIT_MS };
    this.admin = new AdminClient(this.options);
    this.producer = new Producer({ ...this.options, group: 'shop', sendTimeoutMs: LIMIT_MS });
    this.#server = server;
    this.#env = { ...env, NAMESRV_ADDR: addresses.namesrvAddr };
  }

  static async start(folder: string, library: string, disk: Disk, layout: Layout): Promise<Site> {
    mkdirSync(folder);
    const slow = { LD_PRELOAD: library, SYNC_MICROS: String(disk.syncMs * 1000), SYNC_LIST: join(folder, 'syncs') };
    const env = { PATH: process.env['PATH'], HOME: folder, ...slow };
    const settings = [`flushDiskType=${disk.flush}`, `storePathRootDir=${join(folder, 'store')}`];
    // With this setting, a broker keeps users without asking for passwords.
    settings.push('authenticationMetadataProvider=LocalAuthenticationMetadataProvider');
    if (layout === 'backup') {
      mkdirSync(join(folder, 'bucket'));
      settings.push(`gantryBucket=${pathToFileURL(join(folder, 'bucket'))}`, 'gantryBucketMaxLagMillis=1000');
    }
    writeFileSync(join(folder, 'broker.conf'), settings.join('\n'));
    const ports = ['--port', '--namesrv-port', '--proxy-port'].flatMap((name) => [name, '0']);
    const words = ['start', '-c', 'broker.conf', '--host', '127.0.0.1', '--no-dashboard', '--json', ...ports];
    const server = new Subprocess(process.execPath, [PROGRAM, ...words, ...LAYOUTS[layout]], { cwd: folder, env });
    const ready = await server.printed(/^\{.*"namesrvAddr".*\n/m);
    if (ready === undefined) throw new Error(`the server has not started: ${server.output}`);
    const site = new Site(folder, env, server, JSON.parse(ready[0]));
    await site.admin.start();
    await site.producer.start();
    return site;
  }

  /** Returns the path of each file or folder that was synced so far, once for each sync. */
  syncs(): string[] {
    return readFileSync(this.#env['SYNC_LIST']!, 'utf8').split('\n').slice(0, -1);
  }

  /** Runs a command of `gantry`, whose own syncs are as slow as the server's, and count too. */
  command(words: readonly string[], input = ''): Promise<string> {
    const options = { cwd: this.folder, env: this.#env, timeoutMs: LIMIT_MS };
    const run = new Subprocess(process.execPath, [PROGRAM, ...words], options);
    run.child.stdin!.end(input);
    return run.succeeded();
  }

  async untilStored(topic: string, count: number): Promise<void> {
    await until(async () => {
      const queues = await this.admin.topicStats(topic).catch(() => []);
      return queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0) >= count;
    });
  }

  async stop(): Promise<void> {
    await this.producer.close();
    await this.admin.close();
    await this.#server.stop();
  }
}
