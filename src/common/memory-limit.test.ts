import assert from 'node:assert/strict';
import { test } from 'node:test';
import { controlGroupLimit } from './memory-limit.ts';

const V1 = '5:cpu:/\n4:memory:/pod/app\n0::/\n';
const V2 = '0::/pod/app\n';

const CASES: Array<[what: string, groups: string, files: Record<string, string>, limit: number]> = [
  ['no control group', '', {}, Infinity],
  ['a limit that throttles', V2, { 'pod/app/memory.max': 'max\n', 'pod/app/memory.high': '100\n' }, 100],
  ["a parent's lower limit", V2, { 'pod/app/memory.max': '900\n', 'pod/memory.max': '500\n' }, 500],
  ["a parent's higher limit", V2, { 'pod/app/memory.max': '300\n', 'pod/memory.max': '500\n' }, 300],
  ['a namespace of its own', '0::/\n', { 'memory.max': '500\n' }, 500],
  [
    'a reservation in v1',
    V1,
    { 'memory/memory.limit_in_bytes': '500\n', 'memory/memory.soft_limit_in_bytes': '9' },
    500,
  ],
  ["a parent's limit in v1", V1, { 'memory/pod/memory.limit_in_bytes': '500\n' }, 500],
  ['a hidden parent in v1', V1, { 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 500\n' }, 500],
];

for (const [what, groups, files, limit] of CASES) {
  test(`the memory limit with ${what}`, () => {
    const read = (path: string) =>
      path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? '');
    assert.equal(controlGroupLimit(read), limit);
  });
}
