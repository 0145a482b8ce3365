// Our HTTP/2 under h2spec, the conformance suite of the protocol.

import assert from 'node:assert/strict';
import { outputOf } from '../../../src/common/subprocess.test.support.ts';
import { splitAddress } from '../../../src/remoting/index.ts';
import type { Suite } from '../runner.ts';
import { prepareGo } from '../toolchain.ts';

const KNOWN_FAILURES = [
  // This test sends 20 KB whatever the server has announced, and we announce frames of 64 KiB.
  'Sends a large size HEADERS frame that exceeds the SETTINGS_MAX_FRAME_SIZE',
];

export const http2: Suite = {
  name: 'http2',
  needs: ['h2spec'],
  shared: 'small files',
  broker: { kind: 'gantry', grpcPort: 0 },
  scenarios: [
    {
      name: 'h2spec finds no fault but the known one',
      async run(env) {
        const { port } = splitAddress(env.broker.grpcAddr!);
        const program = prepareGo(() => {}, 'h2spec');
        const stdout = await outputOf(program, [String(port)], { timeoutMs: 300_000 });
        const [, failures = ''] = stdout.split('Failures:');
        const failed = [...failures.matchAll(/× \d+: (.*)/g)].map(([, name]) => name);
        assert.deepEqual(failed, KNOWN_FAILURES, failures);
        // The test of the limit for open streams is skipped, because by default there is none.
        assert.match(stdout, /^145 tests, 143 passed, 1 skipped, 1 failed$/m);
      },
    },
  ],
};
