// Reports every declaration that a program can reach from the entry points, so that each change shows in a review.
//
//   npm run api              writes test/api/gantry.api.md
//   npm run api -- --check   fails if that file is stale
//
// Both fail if a program can reach a class that it cannot import. All members of such a class would be public by mistake.

import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { extract } from './api-extractor.ts';

const FOLDER = 'dist/api-report';
const BASE_CLASSES = ['Closable', 'RecordSource', 'TestHelpers'];

const { check = false } = parseArgs({ options: { check: { type: 'boolean' } } }).values;
const apiReport = { enabled: true, reportFolder: 'test/api', reportTempFolder: FOLDER, includeForgottenExports: true };
if (!extract(FOLDER, { apiReport }, !check)) {
  console.error('The report of the API is stale, or cannot be made. Run "npm run api", and review the difference.');
  process.exit(1);
}

const report = readFileSync(`${FOLDER}/gantry.api.md`, 'utf8');
const unexported = Array.from(report.matchAll(/^(?:abstract )?class (\w+)/gm), ([, name]) => name!);
const leaked = unexported.filter((name) => !BASE_CLASSES.includes(name));
if (leaked.length > 0) {
  console.error(
    `A public type reaches ${leaked.join(', ')}. Put an interface in between, or mark the member @internal.`,
  );
  process.exit(1);
}
