// Gantry runs inside other people's programs, and must change nothing that it shares with them.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import protobuf from 'protobufjs';
import { changesBetween, loadLazyParts, takePicture } from './shared-state.ts';

for (const [how, entryPoints] of Object.entries({ import: 8, require: 3 })) {
  test(`loading every entry point by ${how}, and using broker and client, changes no global and no shared module`, async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      join(import.meta.dirname, 'use-entry-points.js'),
      how,
    ]);
    const steps = Object.entries(JSON.parse(stdout) as Record<string, string[]>);
    assert.ok(steps.length > entryPoints);
    assert.deepEqual(
      steps.filter(([, changes]) => changes.length > 0),
      [],
    );
  });
}

test('the comparison notices changes of each kind', async (t) => {
  await loadLazyParts();
  const before = takePicture();
  const listener = (): void => {};
  const marker = Symbol.for('opentelemetry.js.api.1');
  t.mock.method(protobuf.Reader.prototype, 'int64');
  t.mock.method(Date.prototype, 'toLocaleString');
  process.on('SIGHUP', listener);
  Reflect.set(globalThis, marker, {});
  const changes = changesBetween(before, takePicture());
  process.off('SIGHUP', listener);
  Reflect.deleteProperty(globalThis, marker);
  assert.deepEqual(changes.sort(), [
    'globalThis.Date.prototype.toLocaleString',
    'globalThis.Symbol(opentelemetry.js.api.1)',
    'listeners of SIGHUP',
    'protobufjs.Reader.prototype.int64',
  ]);
});
