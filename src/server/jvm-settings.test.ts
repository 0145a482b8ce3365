import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, test } from 'node:test';
import { tlsOf } from '../auth/index.ts';
import { silentLogger, systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { jvmOptions } from './jvm-options.ts';
import { hasOwnTlsSettings } from './jvm-settings.ts';
import { brokerSettings, storeDirectory } from './server-settings.ts';

const folder = mkdtempSync(join(tmpdir(), 'gantry-jvm-'));
after(() => rmSync(folder, { recursive: true }));

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

function read(options: string, conf?: string, asRocketMq = false) {
  const configFile = conf && file('broker.conf', conf);
  return brokerSettings({ configFile, asRocketMq, logLevel: 'info' }, { JAVA_OPT_EXT: options });
}

test('the last option wins, and quotes are dropped', () => {
  const options = jvmOptions({ JAVA_OPT: '"-Da=1 -XX:-DisableExplicitGC -Db=x=y"', JAVA_OPT_EXT: "-Da='2'\n-Dc" });
  assert.deepEqual(
    Array.from(options, ([name, { from, value }]) => `${name}=${value} ${from}`),
    ['a=2 JAVA_OPT_EXT', 'b=x=y JAVA_OPT', 'c= JAVA_OPT_EXT'],
  );
});

test('an option that is misspelt, or contradicts the file, refuses the start', () => {
  const enforcing = 'tls.server.mode=enforcing';
  assert.equal(read(`-D${enforcing}`, enforcing).value('tls.server.mode'), 'enforcing');
  assert.throws(() => read('-Dtls.server.mode=enforce'), /JAVA_OPT_EXT\) is not allowed/);
  assert.throws(() => read('-Dtls.server.mode=disabled', enforcing), /contradicts .*broker.conf line 1/);
  assert.throws(() => read('-Dtls.server.keyPassword=new', 'tls.server.keyPassword=old'), /keyPassword=… there/);
});

test('tls.properties overrules an option, but cannot turn off enforcing', () => {
  const named = `-Dtls.config.file=${file('tls.properties', 'tls.protocols=TLSv1.3\ntls.server.mode=permissive')}`;
  const deps = { fs: nodeFileSystem, clock: systemClock, logger: silentLogger };
  assert.equal(tlsOf(read(`${named} -Dtls.protocols=TLSv1.2`), deps).config.limits?.minVersion, 'TLSv1.3');
  assert.throws(() => read(`${named} -Dtls.server.mode=enforcing`), /contradicts .*tls.properties line 2/);
});

test("options alone do not keep a server from sharing its broker's certificates", () => {
  assert.equal(hasOwnTlsSettings(read('-Dtls.server.mode=enforcing')), false);
  assert.equal(hasOwnTlsSettings(read('-Dtls.server.mode=enforcing', 'tls.protocols=TLSv1.3')), true);
});

test("other options and defaults count only under RocketMQ's names, and yield to the file", () => {
  const option = '-Drocketmq.namesrv.domain=names.test';
  const key = 'rmqAddressServerDomain';
  assert.equal(read(option).isGiven(key), false);
  assert.equal(read(option, undefined, true).value(key), 'names.test');
  assert.equal(read(option, `${key}=own.test`, true).value(key), 'own.test');
  assert.equal(storeDirectory(read('-Duser.home=/opt')), resolve('gantry-data'));
  assert.equal(storeDirectory(read('', undefined, true)), join(homedir(), 'store'));
});
