import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from './clock.ts';
import { MAX_SUBJECTS, StandingFindings } from './findings.ts';
import { CollectingLogger } from './logger.ts';

const STALE = {
  id: 'stale',
  subject: 'topics',
  severity: 'warning',
  text: 'It is stale.',
  advice: 'Copy it.',
} as const;

function server() {
  const lines = new CollectingLogger();
  const clock = new FakeClock();
  const findings = new StandingFindings(lines, clock);
  return { lines, clock, findings, standing: () => findings.list().map(({ text }) => text) };
}

test('a finding is logged once, stands with its newest text, and is logged again when it ends', () => {
  const { lines, findings, standing } = server();
  findings.raise(STALE);
  findings.raise({ ...STALE, text: 'It is staler.' });
  findings.clear('stale', 'groups');
  assert.deepEqual(standing(), ['It is staler.']);
  findings.clear('stale', 'topics');
  findings.clear('stale', 'topics');
  assert.deepEqual(standing(), []);
  assert.deepEqual(lines.texts(), ['It is stale. Copy it.', 'Resolved: It is staler.']);
});

test('findings of one kind are limited, and those that have ended make room', async () => {
  const { clock, findings, standing } = server();
  for (let n = 0; n < 2 * MAX_SUBJECTS; n++) findings.raise({ ...STALE, subject: `${n}`, forMs: 1000 });
  findings.raise({ ...STALE, id: 'other', text: 'Other.' });
  assert.equal(standing().length, MAX_SUBJECTS + 1);
  await clock.advance(1000);
  findings.raise(STALE);
  assert.deepEqual(standing(), ['It is stale.', 'Other.']);
});
