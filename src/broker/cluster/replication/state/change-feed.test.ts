// A copy of the state over a link that loses answers and connections.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GantryError } from '../../../../common/index.ts';
import { type Invoke, RequestCode } from '../../../../remoting/index.ts';
import { EntryTable } from '../../../base/entry-table.ts';
import { BrokerFixture, FakeChannel } from '../../../broker-fixture.test.support.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import { ChangeFeed } from './change-feed.ts';
import { StateRegistry, tableKind } from './registry.ts';
import { SlaveDisks } from './slave-disks.ts';
import { StateReader } from './state-reader.ts';

const ENTRIES = 3000;

async function openFeed() {
  const broker = await BrokerFixture.open();
  const { clock, fs, logger, findings, failStop, heldLog, recordEvent, store } = broker.context;
  const table = new EntryTable({ clock, fs, logger, findings, failStop, recordEvent, folder: '/tables' }, 'test.json');
  for (let i = 0; i < ENTRIES; i++) table.adoptEntry(`key${i}`, { text: 'x'.repeat(500) });
  const kind = tableKind(clock, 'test', 'test', table);
  const registry = new StateRegistry(clock, [kind]);
  const feed = new ChangeFeed({
    peerClock: clock,
    store,
    heldLog,
    registry,
    disks: new SlaveDisks({ peerClock: clock, store, countSlaves: () => 1, neededSlaves: () => 0 }),
    journalEnd: () => 0,
    maySeeSecrets: () => true,
  });
  broker.register(RequestCode.GANTRY_GET_STATE_CHANGES, (request) => feed.answer(request));
  return { broker, clock, kind, table };
}

for (const code of ['REMOTING_TIMEOUT', 'REMOTING_CLOSED'] as const) {
  test(`a copy goes on where it stopped, although answers are lost (${code})`, async () => {
    const { broker, clock, kind, table } = await openFeed();
    let channel = new FakeChannel();
    const asked: Array<{ page: number; maxChars: number }> = [];
    const invoke: Invoke = async (_address, request, ext) => {
      const fields = Object.fromEntries(Object.entries(ext).filter(([, value]) => value !== undefined));
      const answer = await broker.ask(request, fields as Record<string, string>, '', channel);
      asked.push({ page: Number(ext['page']), maxChars: Number(ext['maxChars']) });
      if (asked.length !== 2 && asked.length !== 4) return { ...answer, remark: undefined, version: 0 };
      if (code === 'REMOTING_CLOSED') {
        channel.close('lost');
        channel = new FakeChannel();
      }
      table.adoptEntry('key0', { text: `changed ${asked.length}` });
      throw new GantryError(code, 'no answer');
    };
    const reader = new StateReader(new PeerBroker(invoke, 'master:10911'), [kind], clock);
    for (let lost = 0; lost < 2; lost++) {
      await assert.rejects(reader.read(false), { code });
      assert.ok(reader.canGoOn);
    }
    const { isFirst, parts } = await reader.read(false);
    const { entries, isWhole } = parts.get(kind)!;
    assert.deepEqual([isFirst, isWhole, Object.keys(entries).length], [true, true, ENTRIES]);
    assert.equal(JSON.stringify(entries['key0']), '{"text":"changed 4"}');
    assert.deepEqual(
      asked.slice(0, 5).map(({ page }) => page),
      [0, 1, 1, 2, 2],
    );
    assert.equal(asked[2]!.maxChars < asked[1]!.maxChars, code === 'REMOTING_TIMEOUT');
  });
}

test('a request that arrives late on a replaced connection does not make the copy begin again', async () => {
  const { broker, clock, kind, table } = await openFeed();
  const [replaced, channel] = [new FakeChannel(), new FakeChannel()];
  const asked: Array<Record<string, string>> = [];
  const invoke: Invoke = async (_address, request, ext) => {
    const fields = Object.entries(ext).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
    asked.push(Object.fromEntries(fields));
    return { ...(await broker.ask(request, asked.at(-1)!, '', channel)), remark: undefined, version: 0 };
  };
  const reader = new StateReader(new PeerBroker(invoke, 'master:10911'), [kind], clock);
  for (let pass = 0; pass < 3; pass++) await reader.read(false);
  for (const late of [...asked]) {
    await broker.ask(RequestCode.GANTRY_GET_STATE_CHANGES, late, '', replaced);
    table.adoptEntry('key0', { text: `after page ${late['page']}` });
    const { isFirst, parts } = await reader.read(false);
    assert.deepEqual({ isFirst, keys: Object.keys(parts.get(kind)!.entries) }, { isFirst: false, keys: ['key0'] });
  }
});
