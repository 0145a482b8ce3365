// Reads a BatchCQ topic with the stock clients that can't unpack its records, and with Java's client 5.x, which can.

import assert from 'node:assert/strict';
import { range } from '../rows.ts';
import type { Suite } from '../runner.ts';
import { gets, indexesIn, type Kind, PUSH, StockGroups } from '../stock-groups.ts';
import { prepareJava } from '../toolchain.ts';

/** The second batch has one message, and the third has more than a pull asks for. */
const BATCHES = [range(0, 6), range(6, 7), range(7, 77)];

async function readsBatches(groups: StockGroups, kind: Kind): Promise<void> {
  const name = `batches-${kind}`;
  await groups.create(name, { 'queue.type': 'BatchCQ' });
  for (const indexes of BATCHES) await groups.sendBatch(name, indexes);
  // A filter can't see the messages inside a batch record.
  const consumer = groups.start(kind, 0, name, '*');
  await gets(consumer, BATCHES.flat());
  await groups.caughtUp(name);
  assert.deepEqual(new Set(indexesIn(consumer)), new Set(BATCHES.flat()));
}

export const batchTopic: Suite = {
  name: 'batch-topic',
  needs: ['java', 'go', 'python'],
  shared: 'none',
  prepare: (log) => prepareJava(log, 'java-4'),
  scenarios: [
    {
      name: 'Python, Go, Java 4.9 and Java 5 get each message of the batches in a BatchCQ topic',
      run: (env) => StockGroups.each(env, PUSH, readsBatches),
    },
  ],
};
