// Times each feature through each interface, on a small and a large input, and counts the syncs of all servers and
// commands: those of the log, and those of all other files and folders. It needs Linux and a C compiler, and the rows
// of the Java client need a JDK.
//
//   npm run bench -- syncs -- [FEATURE...] [--via TEXT] [--size small|large] [--disk 0.2|10|async] [--files]
//
// --size and --disk may be repeated. By default it runs the large inputs on all three disks.
// A time includes the start of the client or command. Delays, timers and retries also wait for one second.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Child } from '../../test/interop/child.ts';
import { prepareBulkLoad } from '../../test/interop/toolchain.ts';
import { allRows, JAVA, type Row } from './features.ts';
import { compileSlowSync, type Disk, Site } from './site.ts';

const DISKS = new Map<string, Disk>([
  ['0.2', { flush: 'SYNC_FLUSH', syncMs: 0.2 }],
  ['10', { flush: 'SYNC_FLUSH', syncMs: 10 }],
  ['async', { flush: 'ASYNC_FLUSH', syncMs: 10 }],
]);
const SIZES = ['small', 'large'];
const FILES_SHOWN = 4;

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    via: { type: 'string', default: '' },
    size: { type: 'string', multiple: true, default: ['large'] },
    disk: { type: 'string', multiple: true, default: [...DISKS.keys()] },
    files: { type: 'boolean', default: false },
  },
});

function check(what: string, given: readonly string[], known: readonly string[]): void {
  const unknown = given.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`${unknown} is no ${what}; there are ${[...new Set(known)].join(', ')}`);
}

async function startJava(): Promise<Child> {
  const { classPath, java } = prepareBulkLoad(console.error);
  const args = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', `-Duser.home=${base}`, '-cp', classPath, 'BulkLoad'];
  const child = Child.client('BulkLoad', java, args, { cwd: base, logFile: join(base, 'java.log') });
  await child.until('its start', (lines) => lines.length > 0);
  return child;
}

/** Names the files that were synced most often. Paths that differ only in their numbers count as one. */
function busiest(paths: readonly string[], site: Site): string {
  const groups = Map.groupBy(paths, (path) => path.slice(site.folder.length + 1).replaceAll(/\d+/g, 'N'));
  const sorted = [...groups].sort(([, a], [, b]) => b.length - a.length).slice(0, FILES_SHOWN);
  return sorted.map(([path, all]) => `${all.length} ${path}`).join(', ');
}

async function measure(row: Row, site: Site, name: string, count: number): Promise<string> {
  await row.prepare({ site, name, count });
  const before = site.syncs().length;
  const startMs = performance.now();
  await row.work({ site, name, count });
  const ms = Math.round(performance.now() - startMs);
  const paths = site.syncs().slice(before);
  const ofLog = paths.filter((path) => path.includes('/commitlog/')).length;
  return `${ms} ms, ${ofLog} + ${paths.length - ofLog}${values.files ? ` (${busiest(paths, site)})` : ''}`;
}

let java: Child | undefined;
const all = allRows(() => java!);
const features = all.map(({ feature }) => feature);
check('feature', positionals, features);
check('disk', values.disk, [...DISKS.keys()]);
check('size', values.size, SIZES);
const wanted = positionals.length > 0 ? positionals : features;
const rows = [...new Set(wanted)].flatMap((name) =>
  all.filter(({ feature, via }) => feature === name && via.includes(values.via)),
);
const disks = values.disk.map((name) => DISKS.get(name)!);
const base = mkdtempSync(join(tmpdir(), 'gantry-syncs-'));
const printRow = (cells: readonly unknown[]): void => console.log(`| ${cells.join(' | ')} |`);

try {
  const library = await compileSlowSync(base);
  console.log('Each cell has the time, the syncs of the log, and all other syncs.\n');
  printRow(['feature', 'through', 'items', ...disks.map(({ flush, syncMs }) => `${flush}, ${syncMs} ms`)]);
  printRow(['---', '---', '---:', ...disks.map(() => '---:')]);
  // The start of the JVM belongs to no row.
  if (rows.some(({ via }) => via === JAVA)) java = await startJava();
  let jobs = 0;
  for (const [layout, own] of Map.groupBy(rows, (row) => row.layout)) {
    const sites: Site[] = [];
    try {
      for (const [at, disk] of disks.entries())
        sites.push(await Site.start(join(base, layout + at), library, disk, layout));
      for (const row of own) {
        for (const count of row.counts.filter((_, at) => values.size.includes(SIZES[at]!))) {
          const cells: string[] = [];
          for (const site of sites) {
            const failed = (error: unknown): string => {
              process.exitCode = 1;
              return `failed: ${String(error).replaceAll('\n', ' ')}`;
            };
            cells.push(await measure(row, site, `job${jobs++}`, count).catch(failed));
          }
          printRow([row.feature, row.via, count, ...cells]);
        }
      }
    } finally {
      await Promise.all(sites.map((site) => site.stop()));
    }
  }
} finally {
  await java?.kill();
  rmSync(base, { recursive: true, force: true });
}
process.exit();
