// Runs the commands of docs/operate/backup.md one by one, with its folders moved into a temporary one.

import assert from 'node:assert/strict';
import { exec } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { DirectoryBucket, newestManifest, QUEUE_ENDS, readTable } from '../../src/bucket/index.ts';
import { base, program, Run } from '../../src/cli/run.test.support.ts';
import { systemClock, systemRandom } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { nodeFileSystem } from '../../src/io/index.ts';

const OWN_PORTS = ['--host', '127.0.0.1', '--port', '0', '--namesrv-port', '0', '--proxy-port', '0', '--no-dashboard'];
const page = readFileSync('docs/operate/backup.md', 'utf8').replaceAll(/\/(var\/lib|mnt)\//g, `${base}/`);
mkdirSync(`${base}/backups`);
const blocksOf = (language: string): string[] =>
  Array.from(page.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 'gs')), ([, code]) => code!);

/** This stands for the ten seconds that the page tells its reader to wait. */
async function untilBackedUp(): Promise<void> {
  const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom };
  const bucket = new DirectoryBucket(`${base}/backups/broker-a`, deps);
  const hasAll = async (): Promise<boolean> => {
    const tables = (await newestManifest(bucket))?.tables ?? [];
    const wanted = tables.filter(({ name }) => name === QUEUE_ENDS || name === 'config/consumerOffset.json');
    const text = Buffer.concat(await Promise.all(wanted.map((table) => readTable(bucket, table)))).toString();
    return (
      text.includes('"orders":{"0":2}') &&
      /"offsetTable":[\s\S]*"orders@billing":\{\s*0:1[\s\S]*"pullOffsetTable"/.test(text)
    );
  };
  await until(hasAll, { everyMs: 50 });
}

test('the commands of docs/operate/backup.md bring a lost store back', {
  skip: process.platform === 'win32' && 'needs a POSIX shell',
}, async () => {
  writeFileSync(`${base}/broker.conf`, `${blocksOf('properties')[0]}gantryBucketMaxLagMillis=1000\n`);
  let server: Run | undefined;
  let namesrv = '';
  // The later blocks are templates.
  const blocks = blocksOf('sh').slice(0, 3);
  assert.match(blocks[2]!, /gantry restore/);
  for (const block of blocks) {
    for (const line of block.trim().split('\n')) {
      if (line.startsWith('gantry start')) {
        server = new Run([...line.split(' ').slice(1), ...OWN_PORTS]);
        namesrv = (await server.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/))[1]!;
        continue;
      }
      if (line.startsWith('kill')) {
        assert.equal(readFileSync(`${base}/gantry/gantry/pid`, 'utf8').split('\n')[0], String(server!.child.pid));
      }
      const script = `gantry() { "${process.execPath}" "${program}" "$@"; }; ${line}`;
      const env = { PATH: process.env['PATH'], HOME: base, NAMESRV_ADDR: namesrv };
      const { stdout } = await promisify(exec)(script, { cwd: base, env, timeout: 60_000 });
      assert.ok(stdout.includes(line.split('# → ')[1] ?? ''), `${line} has printed ${stdout}`);
      if (line.startsWith('kill')) await server!.end();
    }
    if (block === blocks[0]) await untilBackedUp();
  }
  assert.equal(await server!.stop(), 0);
});
