import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ExtFields, ResponseCode } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { BrokerOffsetStore } from './broker-offset-store.ts';

/** Asks a broker that ignores `gantryByTime`, and would give the group the whole queue. */
function offsetAt(product: 'Gantry 0.7.0' | 'RocketMQ'): Promise<number | undefined> {
  const client = {
    readAddress: async () => 'a:1',
    async invokeBroker(_address: string, _code: number, header: ExtFields) {
      if (header['setZeroIfNotFound'] !== false) return { code: ResponseCode.SUCCESS, ext: { offset: '0' } };
      const tellsBeginning = product !== 'RocketMQ' && header['gantryBeganMsAgo'] !== undefined;
      return { code: ResponseCode.QUERY_NOT_FOUND, ext: tellsBeginning ? { gantryBeganMsAgo: '9000' } : {} };
    },
  };
  const offsets = new BrokerOffsetStore(client as unknown as ClientInstance, 'G');
  return offsets.fetch({ topic: 'T', brokerName: 'a', queueId: 1 }, { wantsNewOnly: false, beginsByTime: true });
}

test('a group that begins by time gets all of an added queue from an older Gantry too', async () => {
  assert.equal(await offsetAt('Gantry 0.7.0'), 0);
  assert.equal(await offsetAt('RocketMQ'), undefined);
});
