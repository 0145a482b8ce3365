import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from './clock.ts';
import { clearFinding, MAX_SUBJECTS, raiseFinding, withFindings } from './findings.ts';
import { CollectingLogger } from './logger.ts';

const STALE = {
  id: 'stale',
  subject: 'topics',
  severity: 'warning',
  text: 'It is stale.',
  advice: 'Copy it.',
} as const;

function server() {
  const [lines, clock] = [new CollectingLogger(), new FakeClock()];
  const logger = withFindings(lines, clock);
  return { lines, clock, logger, standing: () => logger.findings!.list().map(({ text }) => text) };
}

test('a finding is logged once, stands with its newest text, and is logged again when it ends', () => {
  const { lines, logger, standing } = server();
  raiseFinding(logger, STALE);
  raiseFinding(logger, { ...STALE, text: 'It is staler.' });
  clearFinding(logger, 'stale', 'groups');
  assert.deepEqual(standing(), ['It is staler.']);
  clearFinding(logger, 'stale', 'topics');
  clearFinding(logger, 'stale', 'topics');
  assert.deepEqual(standing(), []);
  assert.deepEqual(lines.texts(), ['It is stale. Copy it.', 'Resolved: It is staler.']);
});

test('findings of one kind are limited, and those that have ended make room', async () => {
  const { clock, logger, standing } = server();
  for (let n = 0; n < 2 * MAX_SUBJECTS; n++) raiseFinding(logger, { ...STALE, subject: `${n}`, forMs: 1000 });
  raiseFinding(logger, { ...STALE, id: 'other', text: 'Other.' });
  assert.equal(standing().length, MAX_SUBJECTS + 1);
  await clock.advance(1000);
  raiseFinding(logger, STALE);
  assert.deepEqual(standing(), ['It is stale.', 'Other.']);
});
