import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

const OLDEST: string = JSON.parse(readFileSync('package.json', 'utf8')).engines.node.replace('>=', '');

function runAs(version: string): { status: number | null; stderr: string } {
  const imitation = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
  const args = ['--import', imitation, `${import.meta.dirname}/gantry.js`, '--version'];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  return { status, stderr };
}

test('the command refuses every Node that is older than package.json allows', () => {
  for (const version of ['24.20.5', '26.1.0', '26.9.9', '26.13.0']) {
    const stderr = `gantry: Node ${version} is too old; install Node ${OLDEST} or later\n`;
    assert.deepEqual(runAs(version), { status: 1, stderr });
  }
  for (const version of [OLDEST, '26.100.0', '27.0.0-nightly20270101']) assert.equal(runAs(version).status, 0, version);
});
