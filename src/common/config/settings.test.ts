import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ErrorCode, GantryError } from '../errors.ts';
import { parseAddressList, readBrokerSettings, readNamesrvSettings } from './roles.ts';
import { table } from './setting.ts';
import { type Override, Settings } from './settings.ts';

function read(text: string, overrides: Override[] = [], strict = false): Settings {
  return readBrokerSettings({ file: { path: 'broker.conf', text }, overrides, strict });
}

function refusal(text: string, code: keyof typeof ErrorCode): string {
  try {
    read(text);
  } catch (error) {
    assert.ok(error instanceof GantryError, String(error));
    assert.equal(error.code, code);
    assert.ok(!error.message.includes('\n'));
    return error.message;
  }
  assert.fail(`accepted: ${text}`);
}

test('an empty file gives the defaults, and where they come from', () => {
  const settings = read('');
  assert.equal(settings.value('listenPort'), 10_911);
  assert.equal(settings.value('flushDiskType'), 'SYNC_FLUSH');
  assert.equal(settings.text('storePathRootDir'), undefined);
  assert.equal(settings.origin('listenPort'), 'default');
  assert.deepEqual(settings.warnings, []);
});

test('a setting of RocksDB that is 0 does not refuse a start', () => {
  for (const key of ['memTableFlushIntervalMs', 'timerRocksDBRollMaxTps', 'popReviveMaxReturnSizePerRead']) {
    assert.equal(read(`${key}=0`).value(key), 0);
  }
});

test('values are typed, and an override stands over the file', () => {
  const settings = read('listenPort=1234\ntraceOn = FALSE\ngantryDiskFullRatio=.5', [
    { key: 'listenPort', value: '4321', from: '--port' },
  ]);
  assert.equal(settings.value('listenPort'), 4321);
  assert.equal(settings.origin('listenPort'), '--port');
  assert.equal(settings.value('traceOn'), false);
  assert.equal(settings.origin('traceOn'), 'broker.conf line 2');
  assert.equal(settings.value('gantryDiskFullRatio'), 0.5);
});

test('fill replaces what was given, and nothing else', () => {
  const settings = read('flushDiskType=SYNC_FLUSH\nmaxMessageSize=1000');
  const defaults = { flushDiskType: 'ASYNC_FLUSH', maxMessageSize: 4, syncFlushTimeout: 2500, ours: 'kept' };
  assert.deepEqual(settings.fill(defaults), { ...defaults, flushDiskType: 'SYNC_FLUSH', maxMessageSize: 1000 });
});

test('misspelt settings are swallowed: an unknown key is named with the nearest known one', () => {
  const settings = read('brokerIp1=10.0.0.5\n\nsomethingElse=1');
  assert.equal(settings.text('brokerIP1'), undefined);
  assert.deepEqual(settings.warnings, [
    'broker.conf: unknown settings, ignored: brokerIp1 (line 1; did you mean brokerIP1?), somethingElse (line 3)',
  ]);
  assert.throws(
    () => read('brokerIp1=10.0.0.5', [], true),
    /unknown settings: brokerIp1 \(line 1; did you mean brokerIP1\?\)/,
  );
});

test('a trailing blank does not count', () => {
  assert.equal(read('fileReservedTime = 168 ').value('fileReservedTime'), 168);
});

test('a bad enumeration value is refused with the list of those allowed', () => {
  assert.equal(
    refusal('# flush\nflushDiskType=SYNCFLUSH', 'CONFIG_VALUE'),
    'flushDiskType=SYNCFLUSH (broker.conf line 2) is not allowed: use ASYNC_FLUSH or SYNC_FLUSH',
  );
});

test('a repeated key is named and the last one counts; an empty one is named and the default counts', () => {
  const settings = read('maxMessageSize=1\nmaxMessageSize=2\nmappedFileSizeCommitLog=');
  assert.equal(settings.value('maxMessageSize'), 2);
  assert.equal(settings.value('mappedFileSizeCommitLog'), 1_073_741_824);
  assert.deepEqual(settings.warnings, [
    'broker.conf: given more than once, the last one counts: maxMessageSize (lines 1 and 2)',
    'broker.conf: without a value, the default counts: mappedFileSizeCommitLog (line 3)',
  ]);
});

test('a value of the wrong type or out of range says what is allowed', () => {
  const cases: Array<[text: string, end: string]> = [
    ['listenPort=ten', 'use a whole number from 0 to 65535 (port)'],
    ['listenPort=70000', 'use a whole number from 0 to 65535 (port)'],
    ['maxMessageSize=4194304.5', 'use a whole number from 1 to 2147483647 (bytes)'],
    ['mappedFileSizeCommitLog=2147483648', 'use a whole number from 1024 to 2147483647 (bytes)'],
    ['traceOn=yes', 'use true or false'],
    ['gantryDiskFullRatio=2', 'use a number from 0.01 to 1 (fraction)'],
    ['sendMessageThreadPoolNums=1O', 'use a whole number up to 2147483647 (threads)'],
  ];
  for (const [text, end] of cases) {
    const message = refusal(text, 'CONFIG_VALUE');
    assert.ok(message.startsWith(`${text} (broker.conf line 1) is not allowed: `) && message.endsWith(end), message);
  }
  assert.throws(
    () => read('', [{ key: 'listenPort', value: 'x', from: '--port' }]),
    /^GantryError: --port x is not allowed: use a whole number/,
  );
});

test('a setting that decides who may write, who may connect, what is durable or where data lies refuses the start', () => {
  const refused = [
    'duplicationEnable=true',
    'configManagerVersion=v3',
    'messageStorePlugIn=com.example.OwnStore',
    'tieredBackendServiceProvider=com.example.OssSegment',
  ];
  for (const line of refused) {
    const message = refusal(`\n${line}`, 'CONFIG_UNSUPPORTED');
    assert.ok(message.startsWith(`${line} (broker.conf line 2) is not supported: `), message);
  }
  assert.match(
    refusal('popConsumerFSServiceInit=false', 'CONFIG_UNSUPPORTED'),
    /no unacknowledged message is delivered again/,
  );
  read('popConsumerFSServiceInit=true');
  const harmless = refused.map((line) => line.replace('=true', '=false'));
  for (const line of harmless.filter((l) => l.endsWith('=false') || l.endsWith('_MASTER'))) read(line);
  read('storeType=DEFAULT\nmessageStorePlugIn=\nreadOnlyCommitLogStorePaths=\nconfigManagerVersion=v1');
});

test('settings of a group that contradict each other are named', () => {
  assert.deepEqual(read('brokerRole=SYNC_MASTER').warnings, []);
  assert.deepEqual(read('brokerRole=SLAVE\nbrokerId=1').warnings, []);
  assert.match(refusal('brokerRole=SLAVE', 'CONFIG_VALUE'), /needs a brokerId of 1 or more/);
  assert.match(refusal('enableControllerMode=true', 'CONFIG_VALUE'), /needs controllerAddr/);
});

test('known settings without effect are named once, and only where they differ from the default', () => {
  const settings = read(
    'maxSlaveResendLength=268435456\nisolateLogEnable=true\nsearchBcqByCacheEnable=true\nsendMessageThreadPoolNums=16',
  );
  assert.deepEqual(settings.warnings, [
    'broker.conf: only RocketMQ needs them, ignored: isolateLogEnable (line 2), sendMessageThreadPoolNums (line 4)',
  ]);
  const tables = [table('test', { later: { type: 'bool', default: false, text: 'Later.', missing: 'Nothing.' } })];
  assert.deepEqual(new Settings({ tables, file: { path: 'a.conf', text: 'later=true' } }).warnings, [
    'a.conf: not supported yet, ignored: later (line 1)',
  ]);
});

test('checks that need more than one setting', () => {
  assert.match(refusal('maxIndexNum=200000000', 'CONFIG_VALUE'), /each index file would have 4020000040 bytes/);
  assert.match(refusal('messageDelayLevel=1s 5x', 'CONFIG_VALUE'), /^messageDelayLevel=1s 5x .*use times such as/);
  for (const hours of ['24', '4am', '04,16', '-1']) {
    assert.match(refusal(`deleteWhen=${hours}`, 'CONFIG_VALUE'), /^deleteWhen=.*use hours from 00 to 23/);
  }
  for (const hours of ['04', '4', '00;12;23', '4;']) assert.deepEqual(read(`deleteWhen=${hours}`).warnings, []);
  assert.match(refusal('namesrvAddr=localhost', 'CONFIG_VALUE'), /localhost is not an address: use host:port/);
  assert.match(refusal('brokerName=', 'CONFIG_VALUE'), /^brokerName= .*must not be empty/);
  assert.match(read('brokerId=3').warnings.join(), /brokerId=3 .* is ignored/);
  assert.match(read(`storePathRootDir=\${user.home}/store`).warnings.join(), /is not replaced/);
});

test('address lists', () => {
  assert.deepEqual(parseAddressList(' a:1;[::1]:9876 ;', 'x'), ['a:1', '[::1]:9876']);
  for (const bad of ['a', ':1', 'a:0', 'a:70000', '::1:9876', 'a:b']) {
    assert.throws(() => parseAddressList(bad, 'x'), /is not an address/, bad);
  }
});

test('a name server file has its own defaults and guards', () => {
  const settings = readNamesrvSettings({ file: { path: 'namesrv.conf', text: 'controllerType=jRaft' } });
  assert.equal(settings.value('listenPort'), 9876);
  assert.throws(
    () => readNamesrvSettings({ file: { path: 'namesrv.conf', text: 'controllerType=Paxos' } }),
    /is not supported: there is no such type/,
  );
});

test('all settings are listed once, the important ones apart', () => {
  const settings = read('brokerName=b');
  const all = settings.entries();
  assert.equal(new Set(all.map(([key]) => key)).size, all.length);
  assert.ok(all.some(([key, value]) => key === 'brokerName' && value === 'b'));
  assert.ok(!all.some(([key]) => key === 'haMasterAddress'));
  const important = settings.entries('important');
  assert.ok(important.length > 20 && important.length < 80);
  assert.ok(important.some(([key, value]) => key === 'listenPort' && value === '10911'));
});

test('blanks, tabs, Windows line ends and blanks from web pages around a value do not count', () => {
  for (const blank of [' ', '\t', '\u00a0', '\u200b', '\u3000']) {
    const settings = read(`${blank}enableLmq${blank}=${blank}true${blank}\n${blank}\nbrokerName=b${blank}`);
    assert.equal(settings.value('enableLmq'), true, JSON.stringify(blank));
    assert.equal(settings.value('brokerName'), 'b', JSON.stringify(blank));
    assert.deepEqual(settings.warnings, []);
  }
  assert.equal(read('enableLmq=true\r\nbrokerName=b\r\n').value('enableLmq'), true);
});

test('a remark behind a value is understood where the value cannot hold one, and named otherwise', () => {
  const settings = read('fileReservedTime=48 # hours\nflushDiskType=SYNC_FLUSH\t// safe\nbrokerName=broker-a # master');
  assert.equal(settings.value('fileReservedTime'), 48);
  assert.equal(settings.value('flushDiskType'), 'SYNC_FLUSH');
  assert.equal(settings.value('brokerName'), 'broker-a # master');
  assert.deepEqual(settings.warnings, [
    'broker.conf: remarks after a value, which RocketMQ does not understand: put them on lines of their own: fileReservedTime (line 1), flushDiskType (line 2)',
    'broker.conf: the text after # belongs to the value: put remarks on lines of their own: brokerName (line 3)',
  ]);
});

test('a percentage may have its sign', () => {
  assert.equal(read('diskMaxUsedSpaceRatio=75 %').value('diskMaxUsedSpaceRatio'), 75);
  assert.match(refusal('fileReservedTime=75%', 'CONFIG_VALUE'), /use a whole number/);
});

test('a Windows path with single backslashes is named, since they are lost', () => {
  const settings = read('storePathRootDir=E:\\mq\nstorePathCommitLog=E:\\\\mq\\\\log\nregionId=\\u0041');
  assert.equal(settings.value('storePathRootDir'), 'E:mq');
  assert.equal(settings.value('storePathCommitLog'), 'E:\\mq\\log');
  assert.deepEqual(settings.warnings, [
    'broker.conf: a single backslash is left out of the value: write two: storePathRootDir (line 1)',
  ]);
});

test('settings that RocketMQ 5 ignores too are told apart, and have no misleading proposal', () => {
  assert.deepEqual(read('mapedFileSizeConsumeQueue=300000\nstorePathIndex=/a').warnings, [
    'broker.conf: old settings, ignored by RocketMQ 5 too: mapedFileSizeConsumeQueue (line 1), storePathIndex (line 2)',
  ]);
  assert.throws(() => read('storePathIndex=/a', [], true), /unknown settings: storePathIndex \(line 1\)/);
});

test('a file of another product is one short warning, not a list of all its settings', () => {
  const text = Array.from({ length: 300 }, (_, i) => `zzz${i}=1`).join('\n');
  assert.match(read(text).warnings.join(), /zzz19 \(line 20\) and 280 more$/);
});

test('a refusal says why, what to do, and which other settings are refused', () => {
  assert.match(
    refusal('duplicationEnable=true\nmessageStorePlugIn=x', 'CONFIG_UNSUPPORTED'),
    /^duplicationEnable=true \(broker.conf line 1\) is not supported: .+; .+; the same goes for messageStorePlugIn \(/,
  );
});

test('quotation marks and letters of an unknown encoding in a text are named', () => {
  const file = { path: 'broker.conf', text: 'brokerName="b"\nregionId=\u00e4', encoding: 'latin1' } as const;
  assert.deepEqual(readBrokerSettings({ file }).warnings, [
    'broker.conf: the quotation marks belong to the value: leave them out if they should not: brokerName (line 1)',
    'broker.conf: the file is not UTF-8, so these values may be misread: save it as UTF-8: regionId (line 2)',
  ]);
});

test('each folder in a list may begin with ~, and a semicolon between folders is pointed out', () => {
  const expandHome = (path: string): string => path.replace('~', '/home');
  const file = {
    path: '/b.conf',
    text: 'storePathCommitLog=~/a, ~/b,/c~\nreadOnlyCommitLogStorePaths=/d,~/e',
    expandHome,
  };
  const settings = readBrokerSettings({ file });
  assert.equal(settings.text('storePathCommitLog'), '/home/a, /home/b,/c~');
  assert.equal(settings.text('readOnlyCommitLogStorePaths'), '/d,/home/e');
  assert.match(read('storePathCommitLog=/a;/b').warnings.join(), /put commas between the folders/);
});
