import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, StandingFindings } from '../../../common/index.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { RebalanceLockManager } from '../client/rebalance-lock-manager.ts';
import { TopicConfig } from '../topic/topic-config.ts';
import { UnorderedReaders } from './unordered-readers.ts';

const FIFO = new TopicConfig('F', { attributes: new Map([['message.type', 'FIFO']]) });

test('a group that pops a FIFO topic without order is named, and no other', async () => {
  const w = await PopBroker.open();
  await w.settle(
    w.context.topics.update([{ topic: new TopicConfig('F'), attributes: new Map([['+message.type', 'FIFO']]) }]),
  );
  await w.pop();
  await w.pop({ topic: 'F', consumerGroup: 'Orderly', order: true });
  for (let i = 0; i < 2; i++) await w.pop({ topic: 'F' });
  const [warning, ...more] = w.broker.logger.texts('warn');
  assert.match(warning!, /Group G is not orderly.*FIFO topic F/);
  assert.deepEqual(more, []);
});

test('a push consumer is named once it has had time to lock its queues, and no longer when it does', () => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const findings = new StandingFindings(logger, clock);
  const locks = new RebalanceLockManager(clock, logger, { gantryRebalanceLockMaxLiveTime: 60_000 });
  const consumers = { find: () => ({ behaviour: { consumeType: 'CONSUME_PASSIVELY' } }) } as unknown as ConsumerManager;
  const unordered = new UnorderedReaders({
    clock,
    logger,
    findings,
    locks,
    consumers,
    groups: { find: () => undefined },
  });
  const findingsAfter = (ms: number): number => {
    clock.advance(ms);
    unordered.pulled('G', FIFO);
    return findings.list().length;
  };
  assert.deepEqual([findingsAfter(0), findingsAfter(20_000), findingsAfter(20_000)], [0, 0, 1]);
  locks.tryLockBatch('G', [{ topic: 'F', brokerName: 'b', queueId: 0 }], 'client');
  assert.equal(findingsAfter(0), 0);
});
