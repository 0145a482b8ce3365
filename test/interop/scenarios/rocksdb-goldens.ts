// Stores with queues in RocksDB that Java wrote go to Gantry, to Java and to Gantry again. Each broker adds to them.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { nodeFileSystem } from '../../../src/io/index.ts';
import { savedOffsets } from '../../../src/offline/consumer-offsets.ts';
import { checkStore } from '../../../src/offline/index.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { golden } from '../../offline/stores.ts';
import { assertAcknowledged, assertContains, type Drained, drain } from '../drained.ts';
import { call } from '../probe.ts';
import type { Conf } from '../replicas.ts';
import { sent } from '../rows.ts';
import type { Scenario, Suite } from '../runner.ts';

const TOPICS = ['GoldenOne', 'GoldenFour'];
const ADDED = 120;
const ROCKSDB = { storeType: 'defaultRocksDB' };
/** Reads come from RocksDB, and Java refuses to start if the two sides end differently. */
const BOTH = { combineCQPreferCQType: 'defaultRocksDB' };

/** The brokers of a crashed store are killed, too. */
function bothWays(name: string, settings: Conf): Scenario {
  return {
    name: `${name} goes to Gantry, to Java and back`,
    async run(env) {
      const { manifest, open } = golden(name);
      const store = open(nodeFileSystem, join(env.dir, 'store'));
      const offsets = savedOffsets(store).filter(({ topic }) => topic.startsWith('Golden'));
      const originals = manifest.messages.filter(({ topic }) => TOPICS.includes(topic));
      const { addr: namesrv } = await env.startNamesrv(env.sutKind);
      // After a kill Java deletes the newest index file. Only with this setting does it put all its keys back.
      const conf = { ...(store.given as Conf), messageIndexSafe: true, ...settings };
      let before: Drained = new Map();
      assert.ok(offsets.length > 0);
      for (const [i, kind] of ([env.sutKind, 'java', env.sutKind] as const).entries()) {
        const broker = await env.startBroker(kind, {
          namesrvAddr: namesrv,
          brokerName: 'golden',
          storeDir: store.root,
          conf,
        });
        for (const { topic, queueId, group: consumerGroup, offset } of offsets) {
          const { fields } = await call(broker.brokerAddr, RequestCode.QUERY_CONSUMER_OFFSET, {
            topic,
            queueId: String(queueId),
            consumerGroup,
          });
          assert.equal(Number(fields['offset']), offset, `${kind}: ${consumerGroup}`);
        }
        const sends = sent(await env.java.run('produce', { namesrv, topic: 'GoldenFour', count: ADDED, size: 500 }));
        const found = await drain(env.java, broker, TOPICS);
        assert.equal(found.size, originals.length + (i + 1) * ADDED, kind);
        for (const { topic, queueId, queueOffset, offsetMsgId } of originals) {
          assert.equal(found.get(`${topic}:${queueId}:${queueOffset}`)?.['offsetMsgId'], offsetMsgId);
        }
        assertContains(found, before, kind);
        assertAcknowledged(found, sends);
        before = found;
        await (manifest.abortFilePresent && i < 2 ? broker.kill() : broker.stop());
      }
      const { faults, lag } = await checkStore(store.reread());
      assert.deepEqual({ faults, lag }, { faults: [], lag: 0 });
    },
  };
}

export const rocksDbGoldens: Suite = {
  name: 'rocksdb-goldens',
  needs: ['java', 'rocksdb'],
  shared: 'none',
  scenarios: [bothWays('550-rocksdb', ROCKSDB), bothWays('550-combine', BOTH), bothWays('550-rocksmessage', {})],
};

export const rocksDbGoldensLong: Suite = {
  ...rocksDbGoldens,
  name: 'rocksdb-goldens-long',
  long: true,
  scenarios: [bothWays('550-rocksdb-crash', ROCKSDB), bothWays('550-combine-crash', BOTH)],
};
