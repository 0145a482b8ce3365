import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeeds } from './fuzzers.ts';

for (const [name, seeds] of Object.entries({ hpack: 200, http2: 150, protobuf: 1000 })) {
  test(`the reader of ${name} withstands ${seeds} seeds of damaged input`, async () => {
    const refused = await runSeeds(name, 1, seeds);
    assert.ok(refused > seeds / 10 && refused < seeds, `${refused} were refused, so the damage is of one kind only`);
  });
}
