// `doctor DIRECTORY` and `migrate --check` agree with a start, and change nothing.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { checkMigration } from '../../src/cli/migration/migration-check.ts';
import { diagnoseStore } from '../../src/cli/store/diagnosis.ts';
import { escapeValue } from '../../src/common/config/index.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { StoreDirectory } from '../../src/offline/index.ts';
import { MessageStore, PutResult, RESTORE_STATE } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';
import { fingerprint, flipInLog } from './stores.ts';

const SIZES = {
  mappedFileSizeCommitLog: 1 << 20,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
};
const base = mkdtempSync(`${tmpdir()}/gantry-start-check-`);
after(() => rmSync(base, { recursive: true, force: true }));

async function filledStore(name: string): Promise<string> {
  const store = await MessageStore.open({ ...SIZES, storePathRootDir: `${base}/${name}` });
  for (let i = 0; i < 20; i++) store.put(putRequest('T', 'x'.repeat(1000)), new PutResult());
  await store.close();
  return `${base}/${name}`;
}

test('doctor reports a corrupt record that a start refuses, and only then', async () => {
  const root = await filledStore('corrupt');
  const ids = async () => (await diagnoseStore(root, {})).map(({ id }) => id).filter((id) => id.startsWith('start-'));
  writeFileSync(`${root}/abort`, '1');
  const open = () => new StoreDirectory(nodeFileSystem, root);
  const intact = fingerprint(open());
  assert.deepEqual(await ids(), []);
  assert.deepEqual(fingerprint(open()), intact);
  flipInLog(open(), 500);
  const corrupt = fingerprint(open());
  assert.deepEqual(await ids(), ['start-refused']);
  assert.deepEqual(fingerprint(open()), corrupt);
  await assert.rejects(MessageStore.open({ ...SIZES, storePathRootDir: root }), { code: 'STORE_DAMAGED' });
});

test('migrate --check loads the users as a start does, and stores none', async () => {
  const root = await filledStore('acl');
  const settings = { ...SIZES, storePathRootDir: root, aclEnable: true, gantryPlainAclDir: base };
  const configFile = `${base}/broker.conf`;
  writeFileSync(
    configFile,
    Object.entries(settings)
      .map(([key, value]) => `${key}=${escapeValue(String(value))}\n`)
      .join(''),
  );
  const said = async (): Promise<string> => {
    const { findings } = await checkMigration(undefined, { configFile });
    return findings
      .flatMap(({ id, severity, text }) => (id === 'access-control' ? `${severity} ${text}` : []))
      .join('\n');
  };
  assert.match(await said(), /^error A start is refused: access control is on, but there is no user/);
  writeFileSync(
    `${base}/plain_acl.yml`,
    'globalWhiteRemoteAddresses:\n- 192.0.2.*\naccounts:\n- accessKey: operator\n  secretKey: 87654321\n',
  );
  assert.match(await said(), /^warning .*white addresses are not migrated[^\n]*$/);
  assert.equal(nodeFileSystem.stat(`${root}/config/users`), undefined);
});

test('doctor reports a restore that has not ended, and nothing else about that store', async () => {
  const root = await filledStore('half');
  writeFileSync(`${root}/${RESTORE_STATE}`, '{}');
  assert.deepEqual(
    (await diagnoseStore(root, {})).map(({ id }) => id),
    ['half-restored'],
  );
});

test("doctor does not guess whether a DLedger member starts without that member's settings", async () => {
  const root = `${base}/ledger`;
  const ledger = { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerSelfId: 'n0', dLegerPeers: 'n0-127.0.0.1:0' };
  await (await MessageStore.open({ ...SIZES, ...ledger, storePathRootDir: root })).close();
  const ids = (await diagnoseStore(root, {})).map(({ id }) => id);
  assert.deepEqual(
    ids.filter((id) => id.startsWith('start-')),
    ['start-not-tried'],
  );
});
