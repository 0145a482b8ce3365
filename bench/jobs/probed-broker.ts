// Runs `gantry start` with a limited heap, and asks that process for its CPU time and its memory.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ClientOptions } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';

const REPEATS = 3;
/** The broker loads this, and then answers each message with its CPU time, and with its memory after a collection. */
const PROBE = `process.on('message', (collects) => {
  const { user, system } = process.cpuUsage();
  if (collects) { gc(); gc(); }
  const { heapUsed, external } = process.memoryUsage();
  process.send({ cpuMs: (user + system) / 1000, bytes: heapUsed + external });
});
process.channel?.unref();`;

export class ProbedBroker {
  readonly process: ChildProcess;
  readonly ready: Promise<string>;
  /** It rejects when the process ends. */
  readonly #ended: Promise<never>;

  constructor(bin: string, folder: string, heapMib: number) {
    writeFileSync(join(folder, 'probe.cjs'), PROBE);
    const node = [`--max-old-space-size=${heapMib}`, '--expose-gc', '--require', join(folder, 'probe.cjs')];
    const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((name) => [name, '0']);
    const words = [...node, bin, 'start', '--store', join(folder, 'store'), '--host', '127.0.0.1', ...ports, '--json'];
    this.process = spawn(process.execPath, words, { cwd: folder, stdio: ['ignore', 'pipe', 'ignore', 'ipc'] });
    this.#ended = once(this.process, 'exit').then(([code, signal]) => {
      throw new Error(`the broker has ended with ${signal ?? code}`);
    });
    this.ready = this.whileUp(
      new Promise((resolve) => {
        this.process.stdout!.on('data', (text) => {
          const address = /"namesrvAddr":"([^"]+)"/.exec(text)?.[1];
          if (address !== undefined) resolve(address);
        });
      }),
    );
  }

  whileUp<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#ended]);
  }

  async probe(collects: boolean): Promise<{ cpuMs: number; bytes: number }> {
    this.process.send(collects);
    return (await this.whileUp(once(this.process, 'message')))[0];
  }

  /** Returns the mean CPU time of some runs. */
  async cpuMsOf(work: () => Promise<unknown>): Promise<number> {
    await work();
    const before = await this.probe(false);
    for (let run = 0; run < REPEATS; run++) await work();
    return Math.round(((await this.probe(false)).cpuMs - before.cpuMs) / REPEATS);
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.process.kill(signal);
    await this.#ended.catch(() => {});
  }

  async clientOptions(): Promise<ClientOptions> {
    return { namesrvAddr: await this.ready, logger: silentLogger, requestTimeoutMs: 60_000 };
  }
}
