import assert from 'node:assert/strict';
import { test } from 'node:test';
import { controlGroupCores } from './core-limit.ts';

const V1 = '6:cpuset:/other\n5:cpu,cpuacct:/pod\n0::/\n';
const V2 = '0::/pod/app\n';
const PERIOD = { 'cpu/pod/cpu.cfs_period_us': '100000\n' };

const CASES: Array<[what: string, groups: string, files: Record<string, string>, cores: number]> = [
  ['no control group', '', {}, Infinity],
  ['no quota', V2, { 'pod/app/cpu.max': 'max 100000\n' }, Infinity],
  ['a container of one CPU', '0::/\n', { 'cpu.max': '100000 100000\n' }, 1],
  ["a parent's lower quota", V2, { 'pod/app/cpu.max': '400000 100000\n', 'pod/cpu.max': '150000 100000\n' }, 1.5],
  ['no quota in v1', V1, { ...PERIOD, 'cpu/pod/cpu.cfs_quota_us': '-1\n' }, Infinity],
  ['a quota in v1', V1, { ...PERIOD, 'cpu/pod/cpu.cfs_quota_us': '50000\n' }, 0.5],
];

for (const [what, groups, files, cores] of CASES) {
  test(`the cores with ${what}`, () => {
    const all: Record<string, string> = { ...files, '/proc/self/cgroup': groups };
    assert.equal(
      controlGroupCores((path) => all[path.replace('/sys/fs/cgroup/', '')] ?? ''),
      cores,
    );
  });
}
