import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, type JsonObject, onlyLogging, silentLogger } from '../../../../common/index.ts';
import { type SettingDependencies, SettingKind } from './setting-kind.ts';

const KEY = 'timerMaxDelaySec';

function start(saved: Map<string, JsonObject>, copyId: string | undefined, inFile: string, ...changes: string[]) {
  return startWith(saved, { copyId: () => copyId }, inFile, ...changes);
}

/** Starts a broker whose file has `inFile`, makes the given changes, and returns the value in force. */
function startWith(
  saved: Map<string, JsonObject>,
  { file, ...given }: Partial<SettingDependencies> & { file?: 'mounted' | 'temporary' },
  inFile: string | undefined,
  ...changes: string[]
) {
  let value = inFile;
  let listener = (_change: { key: string; value: string }): void => {};
  const set = (next: string): void => {
    listener({ key: KEY, value: next });
    value = next;
  };
  const settings = {
    hasOwnFile: true,
    hasMountedFile: file === 'mounted',
    mayLoseChanges: file === 'temporary',
    knows: () => true,
    value: () => value ?? 'the default',
    isGiven: () => value !== undefined,
    origin: () => 'the file',
    beforeChange: (given: typeof listener) => (listener = given),
    change: (body: Uint8Array) => set(Buffer.from(body).toString().trim().split('=')[1]!),
  };
  const table = {
    keys: () => saved.keys(),
    entry: saved.get.bind(saved),
    persistIfChanged() {},
    adoptEntry: saved.set.bind(saved),
  };
  const around = {
    clock: new FakeClock(),
    ...onlyLogging(silentLogger),
    isMaster: () => true,
    isMember: () => false,
    copyId: () => undefined,
    folderId: () => 'original',
  };
  new SettingKind({ ...around, settings, table, ...given } as unknown as SettingDependencies).restore();
  for (const change of changes) set(change);
  return value;
}

test('every restore with the original file gets the live setting, also of a store that was restored before', () => {
  const saved = new Map<string, JsonObject>();
  start(saved, undefined, '1', '2');
  start(saved, undefined, '2', '3');
  assert.equal(start(saved, 'first copy', '1'), '3');
  assert.equal(start(saved, 'second copy', '1'), '3');
});

test('an edit of the file is not undone, neither in the original nor after a restore', () => {
  const saved = new Map<string, JsonObject>();
  start(saved, undefined, '1', '2');
  assert.equal(start(saved, undefined, '1'), '1');
  assert.equal(start(saved, 'copy', '1'), '1');
  start(saved, 'copy', '1', '3');
  assert.equal(start(new Map(saved), 'second copy', '7'), '7');
  assert.equal(start(saved, 'second copy', '1'), '3');
  assert.equal(start(saved, 'second copy', '1'), '1');
});

test('a change outlasts a temporary file, until that file names another value', () => {
  const saved = new Map<string, JsonObject>();
  const from = (inFile: string, ...changes: string[]) => startWith(saved, { file: 'temporary' }, inFile, ...changes);
  from('1', '2');
  assert.equal(from('1', '3'), '3');
  assert.deepEqual([from('1'), from('7'), from('1')], ['3', '7', '1']);
});

test('a mounted file wins when it is edited or deployed again, also over a change of 0.11.0', () => {
  const saved = new Map<string, JsonObject>();
  startWith(saved, { file: 'mounted' }, '168', '24');
  assert.equal(startWith(saved, { file: 'mounted' }, '168'), '168');
  const old = { value: '24', atMs: 1, atStart: '168', wasGiven: true, original: '168', inGroup: false, isKept: true };
  assert.equal(startWith(new Map([[KEY, old]]), { file: 'mounted' }, '168'), '168');
  assert.equal(startWith(new Map([[KEY, old]]), { file: 'temporary' }, '168'), '24');
});

test('a default that was set stays written after a temporary file is replaced', () => {
  const saved = new Map<string, JsonObject>();
  startWith(saved, { file: 'temporary' }, undefined, 'the default');
  assert.equal(startWith(saved, { file: 'temporary' }, undefined), 'the default');
});

test('a former master saves an adopted value that a failed request has already put in force', () => {
  const values = { inForce: '1', inFile: '1' };
  let listener = (_change: { key: string; value: string }): void => {};
  const settings = {
    value: () => values.inForce,
    isGiven: () => true,
    origin: () => 'the file',
    beforeChange: (given: typeof listener) => (listener = given),
    change: (body: Uint8Array) => (values.inFile = Buffer.from(body).toString().trim().split('=')[1]!),
  };
  const saved = new Map<string, JsonObject>();
  const table = { entry: saved.get.bind(saved), persistIfChanged() {}, adoptEntry: saved.set.bind(saved) };
  const around = {
    clock: new FakeClock(),
    ...onlyLogging(silentLogger),
    isMaster: () => true,
    folderId: () => 'original',
    copyId: () => undefined,
  };
  const kind = new SettingKind({ ...around, settings, table } as unknown as SettingDependencies);
  listener({ key: KEY, value: '2' });
  values.inForce = '2';
  kind.adopt({
    entries: { [KEY]: { value: '2', atMs: around.clock.now() + 1 } },
    keys: [KEY],
    fields: undefined,
    isWhole: false,
  });
  assert.equal(values.inFile, '2');
});

const memberIn = (folder: string): Partial<SettingDependencies> => ({ isMember: () => true, folderId: () => folder });

test("a member on a copy of a single broker's store gets its live settings, once", () => {
  const saved = new Map<string, JsonObject>();
  start(saved, undefined, '1', '2');
  start(saved, undefined, '2');
  assert.equal(startWith(saved, memberIn('copy'), '1'), '2');
  assert.equal(startWith(saved, memberIn('copy'), '1'), '1');
});

test('a change that an edit of the file has undone does not come back when a single broker becomes a group', () => {
  const saved = new Map<string, JsonObject>();
  start(saved, undefined, '1', '2');
  assert.equal(startWith(new Map(saved), memberIn('original'), '1'), '1');
  start(saved, undefined, '1');
  assert.equal(startWith(saved, memberIn('copy'), '1'), '1');
});
