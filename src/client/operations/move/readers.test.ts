import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupReport, MoveAccess } from './access.ts';
import type { MoveBroker } from './brokers.ts';
import { readersAt, remainsOf } from './readers.ts';

test('a move waits while a broker has not counted the jobs of a group, also of an offline one', async () => {
  const groups = new Map([['billing', {}]]);
  const source = { brokerName: 'a', product: 'Gantry', groups, rules: {} } as unknown as MoveBroker;
  const remainsWith = async (report: GroupReport) => {
    const cluster = {
      readersOf: async () => ['billing'],
      groups: async () => groups,
      members: async () => undefined,
      json: async () => undefined,
      groupReport: async () => report,
    };
    return remainsOf(await readersAt(cluster as unknown as MoveAccess, source, 'orders'));
  };
  const topics = [{ topic: 'orders', lag: 0 }];
  assert.deepEqual(await remainsWith({ topics }), []);
  const [row] = await remainsWith({ topics, hasUncountedJobs: true });
  assert.deepEqual({ name: row?.name, isStuck: row?.isStuck }, { name: 'billing', isStuck: false });
  assert.match(row!.text, /unknown number of jobs/);
});
