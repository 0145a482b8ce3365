// RocketMQ's own integration tests: the classes *IT of the artifact rocketmq-test, in one JVM, against our servers.
// GANTRY_ROCKETMQ_TESTS, a regular expression such as `.*PopPriorityIT|recall.*`, chooses some of the classes.

import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '../../../src/common/index.ts';
import { Child, type Row } from '../child.ts';
import { JAVA_OPENS } from '../java-system.ts';
import { TestServers } from '../rocketmq-tests/test-servers.ts';
import type { Env, Suite } from '../runner.ts';
import { prepareJava } from '../toolchain.ts';
import { until } from '../wait.ts';

const READS_ORDER_LOCKS = "It reads the broker's locks of ordered pops from memory, and no request shows them.";
const NEEDS_HOOK = 'It changes requests, or makes them fail, with a hook inside the broker.';

/** These tests can't run against servers outside their JVM, whoever wrote the servers. */
const CANNOT_RUN: Record<string, string> = {
  'DLedgerProduceAndConsumeIT.testProduceAndConsume': "It waits for the broker to change the test's own settings.",
  'LagCalculationIT.testEstimateLag': "It calls the store's estimate with filters that are Java objects.",
  'OffsetNotFoundIT.testConsumeStopAndResume': NEEDS_HOOK,
  'OffsetNotFoundIT.testOffsetNotFoundException': NEEDS_HOOK,
  'OffsetResetForPopIT.testResetOffsetThenAckOldForPopOrderly': READS_ORDER_LOCKS,
  'OffsetResetForPopIT.testRestOffsetToSkipMsgForPopOrderly': READS_ORDER_LOCKS,
  'StaticTopicIT.testRemappingAndClear': 'It wakes a thread of the broker, and hands the store a list of its own.',
};

/** A whole run has more tests than this. Fewer would mean that whole packages were not found. */
const MIN_PASSED = 200;

/** The slowest test takes a few minutes. */
const MAX_SILENCE_MS = 900_000;

export const rocketMqTests: Suite = {
  name: 'rocketmq-tests',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  long: true,
  hasJavaProxy: true,
  prepare: (log) => prepareJava(log, 'rocketmq-tests'),
  scenarios: [
    {
      name: 'all integration tests pass that can run against outside servers',
      async run(env) {
        const chosen = process.env['GANTRY_ROCKETMQ_TESTS'];
        const results = await runTests(env, chosen ?? '.*');
        const withOutcome = (outcome: string): Row[] => results.filter((row) => row['outcome'] === outcome);
        const failures = withOutcome('failed').map((row) => `${row['test']}: ${row['reason']}`);
        assert.ok(failures.length === 0, `${failures.length} tests failed\n${failures.join('\n')}`);
        const passed = withOutcome('passed').length;
        assert.ok(passed >= (chosen === undefined ? MIN_PASSED : 1), `only ${passed} tests ran`);
        if (chosen !== undefined) return;
        const leftOut = new Set(withOutcome('left out').map((row) => String(row['test']).replace(/\[.*/, '')));
        assert.deepEqual(leftOut, new Set(Object.keys(CANNOT_RUN)), 'a test that is listed does not exist');
      },
    },
  ],
};

/** Returns a row for each test. While they run, results.jsonl in the scenario's directory shows how far they are. */
async function runTests(env: Env, classes: string): Promise<Row[]> {
  const { java, classPath } = prepareJava(() => {}, 'rocketmq-tests');
  const options = [
    ...JAVA_OPENS,
    ...['-Xmx1g', '-Xss512k', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'],
    `-Duser.home=${env.dir}`,
    `-Djava.io.tmpdir=${env.dir}`,
    // A client that is given no name server would ask a public host for one. Nothing listens on this port.
    `-Drocketmq.namesrv.domain=127.0.0.1:${await env.freePort()}`,
  ];
  const words = [...options, '-cp', classPath, 'gantry.interop.RocketMqTests', classes, ...Object.keys(CANNOT_RUN)];
  const jvm = Child.client("RocketMQ's tests", java, words, { cwd: env.dir, logFile: join(env.dir, 'tests.log') });
  const servers = new TestServers(env);
  try {
    for (let next = 0; ; next++) {
      await until('the next test', () => jvm.rows.length > next || jvm.hasEnded, MAX_SILENCE_MS);
      const row = jvm.rows[next];
      if (row === undefined) return (await jvm.finish()).filter((result) => result['test'] !== undefined);
      if (row['ask'] === undefined) appendFileSync(join(env.dir, 'results.jsonl'), `${JSON.stringify(row)}\n`);
      else jvm.write(await answerTo(servers, row));
    }
  } finally {
    await jvm.kill();
  }
}

async function answerTo(servers: TestServers, row: Row): Promise<string> {
  try {
    return `ok ${await servers.serve(row)}`;
  } catch (error) {
    return errorText(error).replaceAll('\n', ' ');
  }
}
