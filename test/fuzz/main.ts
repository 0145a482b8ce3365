// The long run of the fuzzers. Words choose among hpack, http2 and protobuf.
//
//   npm run fuzz:grpc -- [WORD...] [--seeds 100000] [--first 1]

import { parseArgs } from 'node:util';
import { FUZZERS, runSeeds } from './fuzzers.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string', default: '100000' }, first: { type: 'string', default: '1' } },
});
const names = positionals.length > 0 ? positionals : Object.keys(FUZZERS);
const first = Number(values.first);
const seeds = Number(values.seeds);
if (names.some((name) => !(name in FUZZERS)) || !Number.isInteger(first) || !(seeds >= 1)) {
  console.error(`usage: npm run fuzz:grpc -- [${Object.keys(FUZZERS).join('|')}]... [--seeds N] [--first N]`);
  process.exit(2);
}
for (const name of names) {
  const refused = await runSeeds(name, first, seeds);
  console.log(`${name}: ${seeds} seeds passed, and ${refused} of their damaged inputs were refused`);
}
