import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bench, ROOT } from '../consume-queue/queue-stores.test.support.ts';

for (const [field, position] of Object.entries({ beginTimestamp: 0, beginPhyOffset: 16 })) {
  test(`a store finds the keys of an older index file whose ${field} is damaged`, async () => {
    const b = new Bench(1_700_000_000_000, { maxIndexNum: 11 });
    await b.open();
    for (let i = 0; i < 15; i++) await b.put('T', { KEYS: 'k' });
    await b.store.close();
    const file = b.fs.open(`${ROOT}/index/${b.fs.list(`${ROOT}/index`).sort()[0]}`, 'write');
    file.writeSync(Uint8Array.of(0x7f), 0, 1, position);
    file.close();
    const store = await b.open();
    assert.equal(
      (await store.queryMessage('T', 'k', 32, b.clock.now() - 60_000, b.clock.now(), 'K')).records.length,
      15,
    );
    await store.close();
  });
}
