import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planRead, type ReadFacts, type ReadPlan } from './read-plan.ts';

const SCATTERED: ReadFacts = {
  meanBytes: 300,
  meanGapBytes: 66_000,
  isHot: false,
  needsChecksums: false,
  isCrowded: false,
};

const EXAMPLES: Record<string, Partial<ReadFacts> & ReadPlan> = {
  'one of eight queues of short messages': { meanGapBytes: 2100, verifies: 'all', loads: 'stretches' },
  'the same at the end of the log': { meanGapBytes: 2100, isHot: true, verifies: 'all', loads: 'stretches' },
  'one of eight queues of 4 KiB': { meanBytes: 4300, meanGapBytes: 30_100, verifies: 'old', loads: 'stretches' },
  'long messages that are far apart': { meanBytes: 1e6, meanGapBytes: 1e8, verifies: 'old', loads: 'stretches' },
  'a quiet topic': { verifies: 'none', loads: 'records' },
  'a twelfth of the log': { meanBytes: 16_000, meanGapBytes: 176_000, verifies: 'none', loads: 'records' },
  'a twelfth of the log in messages of 4 KiB': {
    meanBytes: 4300,
    meanGapBytes: 47_300,
    verifies: 'none',
    loads: 'records',
  },
  'one of four queues of 16 KiB': { meanBytes: 16_000, meanGapBytes: 48_000, verifies: 'old', loads: 'stretches' },
  'candidates in every block': { needsChecksums: true, meanGapBytes: 36_000, verifies: 'old', loads: 'stretches' },
  'one of many quiet queues that are read together': { isCrowded: true, verifies: 'old', loads: 'stretches' },
  'old candidates of a filter': { needsChecksums: true, verifies: 'old', loads: 'blocks' },
  'hot candidates of a filter': { needsChecksums: true, isHot: true, verifies: 'none', loads: 'blocks' },
  'the candidates of many filters': { needsChecksums: true, isCrowded: true, verifies: 'old', loads: 'stretches' },
};

for (const [name, { verifies, loads, ...facts }] of Object.entries(EXAMPLES)) {
  test(`the plan for ${name}`, () => {
    assert.deepEqual(planRead({ ...SCATTERED, ...facts }), { verifies, loads });
  });
}
