// A reporter for node:test that hands the results to the runner. A file is one suite at the top level.

import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';
import { report } from './messages.ts';

const SUMMARY = /^(tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) [\d.]+$/;

/** Newer versions of Node set the exit code only at the very end, so a failure is noted here. */
export const progress: { isComplete: boolean; hasFailed: boolean } = { isComplete: false, hasFailed: false };

export default async function* reporter(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  for await (const { type, data } of events) {
    if (type === 'test:diagnostic' && !SUMMARY.test(data.message)) yield `ℹ ${data.message}\n`;
    if (type !== 'test:pass' && type !== 'test:fail') continue;
    const ended = { kind: 'ended', title: data.name, ms: data.details.duration_ms } as const;
    if (type === 'test:fail') {
      progress.hasFailed = true;
      const { error } = data.details;
      const isRepeated = 'failureType' in error && error.failureType === 'subtestsFailed';
      if (!isRepeated) report({ ...ended, verdict: 'failed', error: inspect(error.cause ?? error) });
    } else if (data.skip) report({ ...ended, verdict: 'skipped', error: data.skip === true ? '' : data.skip });
    else if (data.details.type !== 'suite') report({ ...ended, verdict: 'passed', error: '' });
    if (data.nesting === 0) {
      progress.isComplete = true;
      report({ kind: 'complete' });
    }
  }
}
