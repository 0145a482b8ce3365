// The Java consumers: push in cluster and broadcast mode, rebalance, tag filter, order, retry, pull and lite pull.

import assert from 'node:assert/strict';
import type { Child, Row } from '../child.ts';
import { indexOf, propertiesOf, range, received } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';

const QUEUES = 4;
const ALL_QUEUES = Array.from({ length: QUEUES }, (_, i) => `interop-broker:${i}`);
/** With this, a rebalance happens only when the broker says that the group has changed. */
const NO_PERIODIC_REBALANCE = ['-Drocketmq.client.rebalance.waitInterval=3600000'];
/** With this, a consumer asks for its queues' offsets as soon as it starts. */
const AT_ONCE = ['-Drocketmq.client.rebalance.minInterval=0'];

async function produce(
  env: Env,
  topic: string,
  count: number,
  more: Record<string, string | number | boolean> = {},
): Promise<void> {
  await env.java.run('produce', { namesrv: env.broker.namesrvAddr, topic, count, ...more });
}

function consume(
  env: Env,
  topic: string,
  more: Record<string, string | number | boolean> = {},
  jvm: readonly string[] = [],
): Child {
  return env.java.start('consume', { namesrv: env.broker.namesrvAddr, topic, group: `G-${topic}`, ...more }, jvm);
}

/** The distinct messages that came, by index. */
function indexes(rows: readonly Row[]): number[] {
  return [...new Set(received(rows).map(indexOf))].sort((a, b) => a - b);
}

async function untilReceived(child: Child, count: number): Promise<void> {
  await child.until(`${count} messages`, (rows) => indexes(rows).length >= count);
}

function assignment(rows: readonly Row[]): string[] {
  return (rows.findLast((row) => row['assigned'] !== undefined)?.['assigned'] ?? []) as string[];
}

async function offsetsOf(
  env: Env,
  topic: string,
  group = `G-${topic}`,
): Promise<Record<string, { consumer: number; broker: number }>> {
  const rows = await env.java.run('offsets', { namesrv: env.broker.namesrvAddr, topic, group });
  return rows.find((row) => row['offsets'] !== undefined)!['offsets'] as Record<
    string,
    { consumer: number; broker: number }
  >;
}

export const javaConsumer: Suite = {
  name: 'java-consumer',
  needs: ['java'],
  shared: 'small files',
  scenarios: [
    {
      name: 'push in cluster mode, each message once, and the next consumer goes on',
      async run(env) {
        const topic = 'ConsumerCluster';
        await produce(env, topic, 60, { tags: 'TagA,TagB', unicode: true });
        const first = consume(env, topic);
        await untilReceived(first, 60);
        await produce(env, topic, 20, { start: 60 });
        await untilReceived(first, 80);
        const rows = await first.close();
        assert.deepEqual(indexes(rows), range(0, 80));
        assert.equal(received(rows).length, 80, 'a message came twice');
        for (const [queueId, offsets] of Object.entries(await offsetsOf(env, topic))) {
          assert.equal(offsets.consumer, offsets.broker, `queue ${queueId} is not consumed to its end`);
        }
        await produce(env, topic, 10, { start: 80 });
        const second = consume(env, topic);
        await untilReceived(second, 10);
        assert.deepEqual(indexes(await second.close()), range(80, 90));
      },
    },
    {
      name: 'push in broadcast mode, each message to each consumer',
      async run(env) {
        const topic = 'ConsumerBroadcast';
        await produce(env, topic, 4, { prefix: 'create' });
        const both = ['one', 'two'].map((instance) => consume(env, topic, { model: 'broadcast', instance }));
        for (const child of both) await untilReceived(child, 4);
        await produce(env, topic, 30, { start: 4 });
        for (const child of both) await untilReceived(child, 34);
        for (const child of both) {
          assert.deepEqual(assignment(child.rows), ALL_QUEUES);
          assert.deepEqual(indexes(await child.close()), range(0, 34));
        }
      },
    },
    {
      name: 'two consumers of a group share the queues, and the last one takes all',
      async run(env) {
        const topic = 'ConsumerRebalance';
        await produce(env, topic, 8);
        const one = consume(env, topic, { instance: 'one' }, NO_PERIODIC_REBALANCE);
        await one.until('all queues', (rows) => assignment(rows).length === QUEUES);
        await untilReceived(one, 8);
        const two = consume(env, topic, { instance: 'two' }, NO_PERIODIC_REBALANCE);
        await two.until('its half of the queues', (rows) => assignment(rows).length === QUEUES / 2);
        await one.until('its half of the queues', (rows) => assignment(rows).length === QUEUES / 2);
        assert.deepEqual([...assignment(one.rows), ...assignment(two.rows)].sort(), ALL_QUEUES);
        await produce(env, topic, 40, { start: 8 });
        await one.until('all messages at both', () => indexes([...one.rows, ...two.rows]).length >= 48);
        const ofTwo = await two.close();
        assert.ok(indexes(ofTwo).length >= 10, 'the second consumer got next to nothing');
        await one.until('all queues again', (rows) => assignment(rows).length === QUEUES);
        await produce(env, topic, 12, { start: 48 });
        await one.until('the last messages', (rows) => range(48, 60).every((i) => indexes(rows).includes(i)));
        const ofOne = await one.close();
        assert.deepEqual(indexes([...ofOne, ...ofTwo]), range(0, 60));
      },
    },
    {
      name: 'tag filter TagA || TagB',
      async run(env) {
        const topic = 'ConsumerTags';
        await produce(env, topic, 60, { tags: 'TagA,TagB,TagC' });
        const child = consume(env, topic, { expression: 'TagA || TagB' });
        await untilReceived(child, 40);
        await produce(env, topic, 30, { start: 60, tags: 'TagC,TagA,TagB' });
        await untilReceived(child, 60);
        const wanted = [...range(0, 60).filter((i) => i % 3 !== 2), ...range(60, 90).filter((i) => i % 3 !== 0)];
        assert.deepEqual(indexes(await child.close()), wanted);
      },
    },
    {
      name: 'a consumer that waits gets what comes',
      async run(env) {
        const topic = 'ConsumerWaits';
        await produce(env, topic, 4);
        const child = consume(env, topic);
        await untilReceived(child, 4);
        for (let i = 4; i < 8; i++) {
          await produce(env, topic, 1, { start: i });
          await untilReceived(child, i + 1);
        }
        assert.deepEqual(indexes(await child.close()), range(0, 8));
      },
    },
    {
      name: 'orderly: every queue in order, through refusals and a second consumer',
      async run(env) {
        const topic = 'ConsumerOrder';
        await produce(env, topic, 40);
        const one = consume(env, topic, { orderly: true, instance: 'one', 'fail-first': 1 }, [
          '-Drocketmq.client.rebalance.lockInterval=1000',
        ]);
        await untilReceived(one, 40);
        checkOrder(one.rows);
        const two = consume(env, topic, { orderly: true, instance: 'two' }, [
          '-Drocketmq.client.rebalance.lockInterval=1000',
        ]);
        await two.until('its half of the queues', (rows) => assignment(rows).length === QUEUES / 2);
        await produce(env, topic, 40, { start: 40 });
        await one.until('all messages at both', () => indexes([...one.rows, ...two.rows]).length >= 80);
        checkOrder(two.rows);
        checkOrder(one.rows);
        const rows = [...(await two.close()), ...(await one.close())];
        assert.deepEqual(indexes(rows), range(0, 80));
        const twice = received(one.rows).filter((row) => row['delivery'] === 2);
        assert.ok(twice.length >= 40, 'what was refused did not come again');
      },
    },
    {
      name: 'retry: what was refused comes again by way of the retry topic',
      async run(env) {
        const topic = 'ConsumerRetry';
        await produce(env, topic, 10, { tags: 'TagA', keys: true });
        const child = consume(env, topic, { 'fail-first': 1 });
        await child.until(
          'every message a second time',
          (rows) => received(rows).filter((row) => row['delivery'] === 2).length >= 10,
        );
        const rows = await child.close();
        const again = received(rows).filter((row) => row['delivery'] === 2);
        assert.deepEqual(indexes(again), range(0, 10));
        for (const row of again) {
          assert.equal(row['reconsumeTimes'], 1);
          assert.equal(row['topic'], topic);
          const properties = propertiesOf(row);
          assert.equal(properties['RETRY_TOPIC'], topic);
          const original = received(rows).find(
            (other) => other['delivery'] === 1 && other['uniqKey'] === row['uniqKey'],
          );
          assert.equal(row['bodySha256'], original?.['bodySha256']);
          assert.equal(properties['ORIGIN_MESSAGE_ID'], original?.['offsetMsgId']);
        }
      },
    },
    {
      name: 'pull consumer: offsets, and every status of a pull',
      async run(env) {
        const topic = 'ConsumerPull';
        // One message creates the topic. Of several, a client that renews its route could send two to the same queue.
        await produce(env, topic, 1, { prefix: 'create' });
        await produce(env, topic, 30, { queue: 1, tags: 'TagA,TagB' });
        const rows = await env.java.run('pull', {
          namesrv: env.broker.namesrvAddr,
          topic,
          group: `G-${topic}`,
          queue: 1,
        });
        const step = (name: string) => rows.find((row) => row['step'] === name) ?? {};
        const max = Number(step('offsets')['max']);
        assert.equal(step('offsets')['min'], 0);
        assert.ok(max === 30 || max === 31, `the queue ends at ${max}`);
        const outcome = (name: string) => [step(name)['status'], step(name)['next'], step(name)['count']];
        assert.deepEqual(outcome('all'), ['FOUND', max, max]);
        assert.deepEqual(outcome('tag'), ['FOUND', max, 15]);
        assert.deepEqual(outcome('no-match'), ['NO_MATCHED_MSG', max, 0]);
        assert.deepEqual(outcome('end'), ['NO_NEW_MSG', max, 0]);
        assert.deepEqual(outcome('beyond'), ['OFFSET_ILLEGAL', max, 0]);
        assert.deepEqual(outcome('held'), ['NO_NEW_MSG', max, 0]);
        for (const name of ['all', 'tag', 'end']) {
          assert.deepEqual([step(name)['min'], step(name)['max']], [0, max], name);
        }
        assert.equal(step('committed')['offset'], 3);
        assert.ok(Number(step('search')['offset']) <= Number(step('search')['of']));
        assert.equal(step('search-future')['offset'], max);
        assert.equal(step('search-past')['offset'], 0);
        assert.ok(Number(step('earliest')['time']) > 1_600_000_000_000);
      },
    },
    {
      // With RocketMQ, a third of such groups misses messages; --system java is asked for the rest of the scenario only.
      name: 'new groups miss no message that comes while they start',
      async run(env) {
        const { namesrvAddr, brokerAddr } = env.broker;
        const options = { namesrv: namesrvAddr, broker: brokerAddr, topic: 'ConsumerStarts', groups: 24, count: 10 };
        const isGantry = env.sutKind === 'gantry';
        const rows = await env.java.run('starts', { ...options, 'wait-ms': isGantry ? 30_000 : 3000 }, AT_ONCE);
        const groups = rows.filter((row) => row['started'] !== undefined);
        assert.equal(groups.length, 24);
        const short = groups.filter((row) => row['received'] !== 10);
        if (isGantry) assert.deepEqual(short, []);
      },
    },
    {
      name: 'lite pull, subscribed and assigned',
      async run(env) {
        const topic = 'ConsumerLite';
        await produce(env, topic, 40, { tags: 'TagA,TagB' });
        const options = { namesrv: env.broker.namesrvAddr, topic, group: `G-${topic}` };
        const subscribed = await env.java.run('lite-pull', { ...options, expression: 'TagA', count: 20 });
        assert.deepEqual(
          indexes(subscribed),
          range(0, 40).filter((i) => i % 2 === 0),
        );
        const assigned = await env.java.run('lite-pull', {
          ...options,
          group: `G-${topic}-assigned`,
          assign: true,
          count: 40,
        });
        assert.deepEqual(indexes(assigned), range(0, 40));
        for (const [queueId, offsets] of Object.entries(await offsetsOf(env, topic, `${options.group}-assigned`))) {
          assert.equal(offsets.consumer, offsets.broker, `queue ${queueId}: what was polled is not committed`);
        }
      },
    },
  ],
};

/** The successful deliveries of each queue have rising offsets. */
function checkOrder(rows: readonly Row[]): void {
  const last = new Map<string, number>();
  for (const row of received(rows)) {
    const queue = String(row['queueId']);
    const offset = Number(row['queueOffset']);
    const before = last.get(queue) ?? -1;
    assert.ok((offset >= before && offset <= before + 1) || before === -1, `queue ${queue}: ${offset} after ${before}`);
    last.set(queue, offset);
  }
}
