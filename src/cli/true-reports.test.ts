// Commands say what really happens. Each test also has the healthy situation, in which they must stay quiet.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { startBroker } from '../testing/index.ts';
import { ownTime } from './commands/mqadmin-names.ts';
import { complete, Run } from './run.test.support.ts';

async function withBroker(t: TestContext) {
  const broker = await startBroker({
    logger: silentLogger,
    config: { autoCreateTopicEnable: false },
    topics: { orders: { readQueueNums: 2, writeQueueNums: 2 } },
  });
  t.after(() => broker.stop());
  /** Runs a command, and returns its standard error. */
  const remarksOf = async (line: string, exitCode = 0): Promise<string> => {
    const { code, stderr } = await complete(line.split(' '), { NAMESRV_ADDR: broker.namesrvAddress });
    assert.equal(code, exitCode, `${line}: ${stderr}`);
    return stderr;
  };
  return { broker, remarksOf };
}

test("a group's limit of retries comes with the consumers for which it holds", async (t) => {
  const { remarksOf } = await withBroker(t);
  assert.equal(await remarksOf('groups create billing'), '');
  assert.match(await remarksOf('groups set billing --retries 2'), /DefaultMQPushConsumer.* set maxReconsumeTimes/);
});

test("a broker's port is called no name server", async (t) => {
  const { broker, remarksOf } = await withBroker(t);
  for (const command of ['status', 'topics', 'produce orders x', 'config get --namesrv']) {
    const remarks = await remarksOf(`${command} -n ${broker.broker.address}`, 1);
    assert.match(remarks, /is no name server/);
    assert.doesNotMatch(remarks, /needs Gantry/);
  }
  assert.doesNotMatch(await remarksOf('groups show absent', 1), /is no name server/);
});

for (const flags of [[], ['--pop']]) {
  test(`consume ${flags} says for what it keeps waiting`, async (t) => {
    const { broker, remarksOf } = await withBroker(t);
    const words = ['consume', 'later', '--group', 'g', '--from-start', '--count', '1', ...flags];
    const alone = new Run([...words, '-n', '127.0.0.1:1']);
    await alone.until(/keeps waiting until a name server answers at 127\.0\.0\.1:1 and/);
    await alone.stop('SIGKILL');
    const early = new Run([...words, '-n', broker.namesrvAddress]);
    await early.until(/keeps waiting until a broker has the topic later/);
    await remarksOf('topics create later');
    await remarksOf('produce later x');
    assert.equal(await early.end(), 0);
    assert.doesNotMatch(early.stderr, /until a name server/);
  });
}

test('a consumer that starts after a reset does not warn of an offset that stays the same', async (t) => {
  const { remarksOf } = await withBroker(t);
  await remarksOf('produce orders first');
  await remarksOf('consume orders --group billing --from-start --count 1');
  await remarksOf('reset billing orders --to end --yes');
  await remarksOf('produce orders second');
  assert.equal(await remarksOf('consume orders --group billing --count 1'), '');
});

test('produce refuses a level that the broker lacks, and delays by any time', async (t) => {
  const { broker, remarksOf } = await withBroker(t);
  assert.equal(await remarksOf('produce orders x --delay-level 18'), '');
  assert.match(await remarksOf('produce orders x --delay-level 19', 1), /19.*18/);
  assert.match(await remarksOf('produce orders x --delay 1h --delay-level 1', 2), /cannot be used with/);
  assert.equal(await remarksOf('produce orders x --delay 1h'), '');
  const { timer } = broker.broker.internals;
  await until(() => timer.metrics.count('orders') === 1);
  assert.deepEqual(timer.dueBefore([Date.now() + 1_800_000, Date.now() + 3_700_000]), [0, 1]);
});

test('a deletion accepts --yes', async (t) => {
  const { remarksOf } = await withBroker(t);
  await remarksOf('groups create billing');
  for (const command of ['topics delete orders --yes', 'groups delete billing --yes']) {
    await remarksOf(command);
    assert.match(await remarksOf(command, 1), /there is no /);
  }
});

test('an alias of mqadmin warns of each option that it ignores', async (t) => {
  const { remarksOf } = await withBroker(t);
  for (const line of ['statsAll -a', 'clusterList -m', 'topicList -c', 'topicRoute -t orders -l']) {
    assert.match(await remarksOf(line), new RegExp(`${line.slice(-2)} \\(--\\w+\\) is ignored`));
    assert.equal(await remarksOf(line.slice(0, -3)), '');
  }
  assert.match(await remarksOf('queryMsgByUniqueKey -t orders -i absent -a'), /-a \(--showAll\) is ignored/);
});

test("mqadmin's times need no leading zeros, and an impossible time is passed on to be refused", (t) => {
  t.mock.method(process.stderr, 'write', () => true);
  assert.equal(Number(ownTime('2026-1-5#8:15:00:7')), new Date(2026, 0, 5, 8, 15, 0, 7).getTime());
  assert.equal(ownTime('2026-1-5#8:15:0:0'), ownTime('2026-01-05#08:15:00:000'));
  assert.equal(ownTime('2026-13-5#8:15:00:0'), '2026-13-5#8:15:00:0');
});

test('a store below /proc ends the start with one line', {
  skip: process.platform !== 'linux' && 'needs /proc',
}, async (t) => {
  const run = new Run(['start', '--store', '/proc/gantry/store', '--port', '0', '--namesrv-port', '0']);
  t.after(() => run.stop('SIGKILL'));
  assert.equal(await run.end(), 1);
  assert.match(run.stderr.replace(/.* is starting .*\n/, ''), /^gantry: .*\/proc\/gantry.*\n$/);
});
