// Starts a broker for `gantry bench`: in another process, on free ports of the loopback, with a temporary store.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { socketOf } from '../../server/health/shared.ts';
import { CommandFailure } from '../../server/terminal/index.ts';

export interface OwnBroker {
  address: string;
  pid: number;
}

const OPTIONS = '--port 0 --namesrv-port 0 --proxy-port 0 --no-dashboard --json --log-level error'.split(' ');
/** These variables would make the broker join a cluster, advertise another address, require TLS, or watch npm. */
const NOT_INHERITED = /^(JAVA_OPT|NAMESRV_ADDR$|GANTRY_|ROCKETMQ_|npm_)/;
/** With this, the broker ends even if its parent is killed. */
const END_WITH_PARENT = 'data:text/javascript,process.on("disconnect",()=>process.exit());process.channel?.unref()';
const MAX_LOG_CHARACTERS = 2000;

/** Runs `use`, and then removes the broker and its store. */
export async function withOwnBroker<T>(use: (broker: OwnBroker) => Promise<T>): Promise<T> {
  const store = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name)));
  const words = ['--import', END_WITH_PARENT, process.argv[1]!, 'start', '--store', store, ...OPTIONS];
  // Being detached, the broker doesn't get the terminal's Ctrl-C, and still answers the sends that are under way.
  const child = spawn(process.execPath, words, {
    env,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    detached: true,
    windowsHide: true,
  });
  const closed = once(child, 'close');
  const remove = (): void => {
    child.kill('SIGKILL');
    rmSync(store, { recursive: true, force: true, maxRetries: 5 });
    if (child.pid !== undefined && process.platform !== 'win32') rmSync(socketOf(child.pid), { force: true });
  };
  // A second Ctrl-C exits immediately.
  process.once('exit', remove);
  let log = '';
  child.stderr!.setEncoding('utf8').on('data', (text: string) => {
    log = (log + text).slice(-MAX_LOG_CHARACTERS);
  });
  try {
    const ready = new Promise<string>((resolve) => {
      createInterface({ input: child.stdout! }).on('line', (line) => line.includes('"brokerAddr"') && resolve(line));
    });
    const line = await Promise.race([ready, closed]);
    if (typeof line !== 'string') throw new CommandFailure(`the broker did not start: ${log}`);
    return await use({ address: JSON.parse(line).brokerAddr, pid: child.pid! });
  } finally {
    child.kill('SIGKILL');
    await closed.catch(() => {});
    // Unlike rmSync, this works on every Node under a Windows user's name that is not ASCII.
    await rm(store, { recursive: true, force: true, maxRetries: 5 });
    process.off('exit', remove);
    remove();
  }
}
