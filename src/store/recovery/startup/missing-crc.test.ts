import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { readWhole, writeWhole } from '../../../io/index.ts';
import { Bench, ROOT } from '../../derived/consume-queue/queue-stores.test.support.ts';

const LOG = `${ROOT}/commitlog/00000000000000000000`;
const BOTH = { enabledAppendPropCRC: true, forceVerifyPropCRC: true };

for (const gantryDamagedRecord of ['refuse', 'cut', 'skip'] as const) {
  for (const end of ['stop', 'kill']) {
    test(`forceVerifyPropCRC on older records is named after a ${end}, with gantryDamagedRecord=${gantryDamagedRecord}`, async () => {
      const bench = new Bench(1_700_000_000_000, { gantryDamagedRecord });
      await bench.open();
      for (const properties of [{ KEYS: 'k'.repeat(40) }, {}, {}]) await bench.put('T', properties);
      if (end === 'stop') await bench.store.close();
      else bench.fs.kill(new SeededRandom(1));
      Object.assign(bench.config, BOTH);
      await assert.rejects(bench.open(), { code: 'CONFIG_VALUE', message: /Set forceVerifyPropCRC=false/ });
      bench.config.forceVerifyPropCRC = false;
      assert.equal((await bench.open()).maxOffsetInQueue('T', 0), 3);
      await bench.store.close();
    });
  }
}

const DAMAGES: Record<string, (record: Uint8Array) => unknown> = {
  'a changed property': (record) => record.fill(0x78, -25, -24),
  'a changed name of its checksum': (record) => record.fill(0x78, -18, -17),
  'zeros in place of its checksum': (record) => record.fill(0, -20),
};

for (const [name, damage] of Object.entries(DAMAGES)) {
  test(`a record with ${name} is still corrupt`, async () => {
    const bench = new Bench(1_700_000_000_000, { ...BOTH });
    await bench.open();
    const { wroteBytes } = await bench.put('T', { KEYS: 'k'.repeat(40) });
    await bench.put('T');
    await bench.store.close();
    const log = readWhole(bench.fs, LOG)!;
    damage(log.subarray(0, wroteBytes));
    writeWhole(bench.fs, LOG, log, true);
    await assert.rejects(bench.open(), { code: 'STORE_DAMAGED' });
  });
}
