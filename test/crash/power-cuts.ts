// `npm run power-cuts`: cuts the power of a real file system under a broker (power-cut-run.ts). It runs again in a mount
// and a network namespace of its own, and ends with `N passed, N failed`.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { errorText } from '../../src/common/index.ts';
import { PowerCutRun } from './power-cut-run.ts';
import { RealDisk } from './real-disk.ts';

const HELP = `npm run power-cuts -- [options]      needs root, loop devices, iproute2 and xfsprogs
  --runs N    runs of three cuts each (default 4)
  --from N    seed of the first one (default 0); odd seeds flush synchronously, and ext4 and xfs take turns
`;
const FILE_SYSTEMS = ['ext4', 'xfs'];
const DISK_BYTES = 4 * 1024 ** 3;

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '4' },
    from: { type: 'string', default: '0' },
    'in-namespace': { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

function runInNamespace(): number {
  const script = ['sh', '-c', 'ip link set lo up && exec "$@" --in-namespace', 'sh', ...process.argv];
  return spawnSync('unshare', ['--mount', '--net', ...script], { stdio: 'inherit' }).status ?? 1;
}

async function passes(seed: number): Promise<boolean> {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-power-cuts-'));
  const type = FILE_SYSTEMS[Math.floor(seed / 2) % FILE_SYSTEMS.length]!;
  const disk = new RealDisk(dir, type, DISK_BYTES);
  const run = new PowerCutRun(seed, disk, dir);
  const name = `seed ${seed}, ${type}, ${run.isSyncFlush ? 'SYNC_FLUSH' : 'ASYNC_FLUSH'}`;
  try {
    await run.run();
  } catch (error) {
    console.log(`FAIL ${name}: ${errorText(error)}\n     the disk and the logs are in ${dir}`);
    return false;
  } finally {
    disk.close();
  }
  console.log(`ok   ${name}: ${run.acknowledged} acknowledged, ${run.lost} lost`);
  rmSync(dir, { recursive: true });
  return true;
}

async function main(): Promise<number> {
  const first = Number(values.from);
  const runs = Number(values.runs);
  let failed = 0;
  for (let seed = first; seed < first + runs; seed++) if (!(await passes(seed))) failed++;
  console.log(`${runs - failed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

if (values.help) process.stdout.write(HELP);
else process.exitCode = values['in-namespace'] ? await main() : runInNamespace();
