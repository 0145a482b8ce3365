// Java's stores with one file damaged in each way. GANTRY_DAMAGE_ROUNDS=N runs N rounds on all of them.

import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { SeededRandom } from '../../src/common/index.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import {
  checkStore,
  diffStores,
  inspectStore,
  MessageFinder,
  type StoreDirectory,
  undoLast,
} from '../../src/offline/index.ts';
import { FILE_STORES } from '../compat/golden.ts';
import {
  assertSound,
  damage,
  fingerprint,
  flip,
  golden,
  messagesOf,
  oneOfEachPart,
  ROOT,
  repair,
  WAYS,
} from './stores.ts';

const ROUNDS = Number(process.env['GANTRY_DAMAGE_ROUNDS'] ?? 0);

/** Runs every tool that only reads. Returns what the check has said. */
async function readAll(store: StoreDirectory): Promise<string[]> {
  const onFault = (): void => {};
  inspectStore(store.reread());
  messagesOf(store, { topic: 'GoldenOne', key: 'none' });
  new MessageFinder(store.reread(), { topic: 'GoldenOne' }, { onFault }).last(3);
  diffStores(store.reread(), store.reread(), { onFault, onDifference: () => {} });
  const { faults, notes } = await checkStore(store.reread());
  return [...faults.map(({ file }) => file), ...notes];
}

for (const name of ROUNDS > 0 ? FILE_STORES : ['550-ext', '550-features']) {
  test(`${name}: each damage is survived by readers, repaired without further loss, and undone`, async (t) => {
    const source = golden(name);
    const random = new SeededRandom(ROUNDS + name.length);
    for (const way of Array.from({ length: ROUNDS || 1 }, () => WAYS).flat()) {
      for (const path of oneOfEachPart(source, random)) {
        await t.test(`${path} ${way}`, async () => {
          const store = source.open();
          damage(store.writableFs, `${ROOT}/${path}`, way, random);
          const before = fingerprint(store);
          const said = await readAll(store);
          const mustBeNamed =
            way === 'folder' ||
            (store.marks.isClean && (way === 'truncated' || way === 'foreign') && path !== 'checkpoint');
          if (mustBeNamed) {
            assert.ok(
              said.some((text) => text.startsWith(dirname(`${ROOT}/${path}`))),
              said.join(),
            );
          }
          assert.deepEqual(fingerprint(store), before);

          const readable = messagesOf(store).map(({ offsetMessageId }) => offsetMessageId);
          const { advice } = await repair(store);
          if (advice.length === 0) {
            await assertSound(store);
          } else {
            assert.match(advice[0]!, /other brokers have the same log|has no log files|batch queue|json from a copy/);
          }
          const kept = new Set(messagesOf(store).map(({ offsetMessageId }) => offsetMessageId));
          // A record with a flipped topic or queue is readable, but damaged.
          assert.ok(readable.filter((id) => !kept.has(id)).length <= (way === 'bit-flipped' ? 1 : 0));
          undoLast(store.reread(), true);
          assert.deepEqual(fingerprint(store), before);
        });
      }
    }
  });
}

test('a file that cannot be read is named, and a log that cannot be read is never repaired', async () => {
  const source = golden('550-ext');
  for (const operation of ['open', 'read'] as const) {
    for (const path of oneOfEachPart(source, new SeededRandom(1))) {
      const fs = new MemoryFileSystem();
      const store = source.open(fs);
      fs.fail({ operation, path: `${ROOT}/${path}`, times: Number.POSITIVE_INFINITY });
      assert.ok((await readAll(store)).includes(`${ROOT}/${path}`), path);
      assert.equal(fs.openHandles, 0);
      if (path.startsWith('commitlog')) assert.deepEqual((await repair(store)).steps, []);
    }
  }
});

test('200 flipped bits in the checked fields of records are each named by file and byte', async () => {
  const source = golden('550-ext');
  const store = source.open();
  const random = new SeededRandom(2);
  const messages = source.manifest.messages.filter(({ queueOffset }) => queueOffset > 0);
  for (let n = 0; n < 200; n++) {
    const { physicalOffset, bodyLength, topic } = messages[random.int(messages.length)]!;
    // Size to queue id; queue offset and physical offset; body; topic.
    const places = [
      random.int(16),
      20 + random.int(16),
      84 + random.int(4 + bodyLength),
      89 + bodyLength + random.int(topic.length),
    ];
    const { file, byte } = store.log.faultAt(physicalOffset, '');
    const at = byte + places[n % 4]!;
    const mask = 1 << random.int(8);
    flip(store.writableFs, file, at, mask);
    const { faults } = await checkStore(store.reread());
    assert.deepEqual([faults[0]?.file, faults[0]?.byte], [file, byte], `byte ${at - byte}, mask ${mask}`);
    flip(store.writableFs, file, at, mask);
  }
});
