import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FakeClock, silentLogger as logger, NO_FAIL_STOP } from '../../../common/index.ts';
import { MemoryFileSystem, readWhole } from '../../../io/index.ts';
import { hostField } from '../../../message/index.ts';
import { type BrokerRole, MessageStore, PutMessageStatus, PutRequest, PutResult } from '../../../store/index.ts';
import { DefaultHAService } from './index.ts';

async function open(brokerRole: BrokerRole) {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ clock, directories: ['/s'] });
  const files = { storePathRootDir: '/s', mappedFileSizeCommitLog: 2 << 20, messageIndexEnable: false };
  const store = await MessageStore.open({ ...files, brokerRole, inSyncReplicas: 2 }, { fs, clock });
  return { fs, store, ha: new DefaultHAService({ store, clock, logger, failStop: NO_FAIL_STOP }) };
}

function send(store: MessageStore, body: Uint8Array): Promise<PutMessageStatus> {
  const host = hostField('127.0.0.1', 1);
  const fields = {
    topic: 'T',
    topicBytes: Buffer.from('T'),
    bornHost: host,
    storeHost: host,
    body,
    bodyEnd: body.length,
  };
  store.put(Object.assign(new PutRequest(), fields), new PutResult());
  return new Promise((resolve) => store.whenDurable(store.watermarks.wrote, true, resolve));
}

test('a slave copies the log over TCP, and continues after a new connection', { timeout: 120_000 }, async (t) => {
  const master = await open('SYNC_MASTER');
  const slave = await open('SLAVE');
  t.after(() => Promise.all([master.ha.close(), slave.ha.close()]));
  const port = await master.ha.listen('127.0.0.1', 0);
  await assert.rejects(slave.ha.listen('127.0.0.1', port), { code: 'PORT_TAKEN' });
  for (let round = 1; round <= 3; round++) {
    slave.ha.setMaster(undefined);
    slave.ha.setMaster(`127.0.0.1:${port}`);
    while (!slave.ha.isFollowing && !t.signal.aborted) await turn();
    for (const size of [10, 1_200_000]) {
      assert.equal(await send(master.store, Buffer.alloc(size, round)), PutMessageStatus.PUT_OK);
    }
  }
  const names = master.fs.list('/s/commitlog').sort().slice(0, 3);
  const [ours, theirs] = [slave, master].map(({ fs }) =>
    Buffer.concat(names.map((name) => readWhole(fs, `/s/commitlog/${name}`)!)),
  );
  assert.ok(ours!.equals(theirs!));
  assert.equal(slave.store.maxOffsetInQueue('T', 0, false), 6);
});
