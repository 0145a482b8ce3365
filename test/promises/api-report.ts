// The report of the API, test/api/gantry.api.md, must be up to date, so that each change of the API shows in a review.

import type { Check } from './check.ts';
import { Run } from './process.ts';
import type { Package } from './releases.ts';

export function apiReport(current: Package): Check {
  return {
    name: 'api',
    async run() {
      const run = new Run(process.execPath, ['dist/scripts/api-report.js', '--check'], { cwd: current.root });
      const breaks = (await run.ended) === 0 ? [] : [{ id: 'the report of the API is refused', detail: run.output }];
      return { compared: current.entries.size, breaks };
    },
  };
}
