// A setting that is unset counts as not written, on every member and after every kind of start.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Override, readBrokerSettings, type SettingsFile } from '../../../../common/config/index.ts';
import { type FileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { FILES, Pair } from './pair.test.support.ts';

const KEY = 'fileReservedTime';
const FILE = '/store/broker.conf';
const TABLE = '/store/config/gantrySettings.json';
const UNWRITTEN = [72, false];

const stateOf = ({ internals: { store } }: Broker) => [store.config.fileReservedTime, store.isGiven(KEY)];
const textOf = (fs: FileSystem, path: string): string => Buffer.from(readWhole(fs, path)!).toString();
const ask = (pair: Pair, broker: Broker, gantryUnset: string) =>
  pair.group.ask(broker, RequestCode.UPDATE_BROKER_CONFIG, { gantryUnset });

async function unset(pair: Pair, broker: Broker, key = KEY): Promise<string> {
  const { code, ext, remark } = await ask(pair, broker, key);
  assert.deepEqual([code, ext['gantryUnset']], [ResponseCode.SUCCESS, key], remark ?? '');
  return remark ?? '';
}

interface Source {
  readonly file?: Omit<SettingsFile, 'path'>;
  readonly overrides?: Override[];
  readonly passed?: { fileReservedTime: number };
}

/** Starts a broker as a server does, which fills the store's config from the settings. */
async function startFrom(pair: Pair, { file, overrides = [], passed }: Source, before?: Broker): Promise<Broker> {
  await before?.stop();
  const fs = before?.internals.fs ?? pair.group.newDisk();
  const settings = readBrokerSettings({ file: file && { ...file, path: FILE }, overrides });
  const store = { ...FILES, ...settings.givenOf({ fileReservedTime: 0 }), ...passed };
  const broker = await pair.group.start({}, store, { internals: { fs } }, { settings });
  if (file !== undefined) writeWhole(fs, FILE, file.text, true);
  return broker;
}

test('a slave follows each set and unset, and keeps the last through a failover', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  for (const hours of [24, 72, undefined, 72, undefined]) {
    if (hours === undefined) await unset(pair, master);
    else await pair.must(master, 'UPDATE_BROKER_CONFIG', {}, `${KEY}=${hours}`);
    await pair.current(master, slave);
    for (const broker of [master, slave]) assert.deepEqual(stateOf(broker), hours ? [hours, true] : UNWRITTEN);
  }
  const next = await pair.promote(master, slave);
  assert.deepEqual(stateOf(next), UNWRITTEN);
  assert.deepEqual(stateOf(await pair.slaveOf(next, master)), UNWRITTEN);
});

test('all lines of the setting leave the file, and writing one again counts', async (t) => {
  const pair = new Pair(t);
  const first = await startFrom(pair, { file: { text: `# a\n${KEY}=1\r\ntraceOn=false\n${KEY} = \\\n 48` } });
  assert.equal(await unset(pair, first), '');
  assert.deepEqual(stateOf(first), UNWRITTEN);
  assert.equal(textOf(first.internals.fs, FILE), '# a\ntraceOn=false\n');
  assert.deepEqual(stateOf(await startFrom(pair, { file: { text: `${KEY}=72` } }, first)), [72, true]);
});

const option = (value: string): Override[] => [{ key: KEY, value, from: '--set' }];
const KEPT: Record<string, (hours: number) => Source> = {
  'an option': (hours) => ({ overrides: option(`${hours}`) }),
  'a temporary file': (hours) => ({ file: { text: `${KEY}=${hours}`, isTemporary: true } }),
  'a shared file': (hours) => ({ file: { text: `${KEY}=${hours}`, isShared: true } }),
};
for (const [name, source] of Object.entries(KEPT)) {
  test(`the store keeps an unset against ${name}, until that names another value`, async (t) => {
    const pair = new Pair(t);
    let broker = await startFrom(pair, source(72));
    assert.match(await unset(pair, broker), /^the store keeps the change, .*: fileReservedTime \([^)]+\)$/);
    for (let i = 0; i < 2; i++) {
      broker = await startFrom(pair, source(72), broker);
      assert.deepEqual(stateOf(broker), UNWRITTEN);
    }
    assert.deepEqual(stateOf(await startFrom(pair, source(48), broker)), [48, true]);
  });
}

test("the store keeps an unset against a program's value", async (t) => {
  const pair = new Pair(t);
  const source = { passed: { fileReservedTime: 48 } };
  const first = await startFrom(pair, source);
  assert.match(await unset(pair, first), /^the store keeps the change, .*\(the program\)$/);
  assert.deepEqual(stateOf(first), UNWRITTEN);
  assert.deepEqual(stateOf(await startFrom(pair, source, first)), UNWRITTEN);
});

for (const source of [{ overrides: option('48') }, { passed: { fileReservedTime: 48 } }]) {
  test(`with a file of its own, a broker says that a start writes the setting again: ${Object.keys(source)}`, async (t) => {
    const pair = new Pair(t);
    const first = await startFrom(pair, { ...source, file: { text: '' } });
    assert.match(await unset(pair, first), /^overridden at a start with the same options: fileReservedTime \(/);
    assert.deepEqual(stateOf(first), UNWRITTEN);
    assert.deepEqual(stateOf(await startFrom(pair, { ...source, file: { text: '' } }, first)), [48, true]);
  });
}

test('a member whose earlier release took an unset for a written default unsets it after its upgrade', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await unset(pair, master);
  await pair.current(master, slave);
  await slave.stop();
  const { fs } = slave.internals;
  const saved = JSON.parse(textOf(fs, TABLE));
  assert.equal(saved.table[KEY].value, '72');
  delete saved.table[KEY].isUnset;
  writeWhole(fs, TABLE, JSON.stringify(saved), true);
  assert.deepEqual(stateOf(await pair.slaveOf(master, slave)), UNWRITTEN);
});

test('a written default that was removed from the file does not reach a new slave', async (t) => {
  const pair = new Pair(t);
  const first = await startFrom(pair, { file: { text: '' } });
  await pair.must(first, 'UPDATE_BROKER_CONFIG', {}, `${KEY}=72`);
  const master = await startFrom(pair, { file: { text: '' } }, first);
  assert.deepEqual(stateOf(await pair.slaveOf(master)), UNWRITTEN);
});

test('an unset is refused where a set is, and leaves alone what is not written', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const refusals = {
    fileReservedTim: /did you mean fileReservedTime/,
    authenticationEnabled: /cannot be changed by a request/,
    configBlackList: /black list/,
    reviveQueueNum: /only a start reads/,
  };
  for (const [key, reason] of Object.entries(refusals)) {
    const { code, remark } = await ask(pair, master, key);
    assert.notEqual(code, ResponseCode.SUCCESS, key);
    assert.match(remark!, reason);
  }
  const { brokerIP1 } = master.internals.config;
  for (const key of ['brokerIP1', 'brokerId']) await unset(pair, master, key);
  await pair.current(master, slave);
  assert.deepEqual([master.internals.config.brokerIP1, slave.internals.findings.list()], [brokerIP1, []]);
});
