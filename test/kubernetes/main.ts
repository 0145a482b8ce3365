// Tests the chart on the cluster that KUBECONFIG names: it installs the latest release, and changes it step by step
// while three clients send and consume. No send may fail, and no message may be missing.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { parseArgs } from 'node:util';
import { until } from '../../src/common/until.test.support.ts';
import { prepareJava, ROOT } from '../interop/toolchain.ts';
import { RELEASES } from '../promises/releases.ts';
import { CLIENTS, Clients } from './clients.ts';
import { Namespace, PATIENCE } from './namespace.ts';

const USAGE = `usage: KUBECONFIG=FILE npm run test:kubernetes -- OPTIONS
  --image NAME:TAG        the image of this checkout
  --from-image NAME:TAG   the image of the latest release
  --java-image NAME:TAG   an image with sh, tar, and a Java that is at least as new as the javac here
  --values FILE           more values, such as a storage class (optional)
  --keep                  leave the namespace in place (optional)`;

const text = { type: 'string', default: '' } as const;
const { values: options } = parseArgs({
  options: { image: text, 'from-image': text, 'java-image': text, values: text, keep: { type: 'boolean' } },
});
// Without that file, kubectl and helm would fall back on a cluster that nobody has chosen for a test.
const isClusterNamed = (process.env['KUBECONFIG'] ?? '').split(delimiter).every((path) => existsSync(path));
const images = [options.image, options['from-image'], options['java-image']];
if (!isClusterNamed || !images.every((image) => /.:[\w.-]+$/.test(image))) {
  console.error(USAGE);
  process.exit(2);
}

const newPassword = (): string => `p${randomBytes(12).toString('hex')}`;
const imageValues = (image: string): string =>
  image.replace(/(.*):(.*)/, '--set-string=image.repository=$1,image.tag=$2');

const folder = mkdtempSync(join(tmpdir(), 'gantry-kubernetes-'));
const namespace = new Namespace(folder);
const context = (await namespace.run('kubectl', ['config', 'current-context'])).trim();
const password = newPassword();
const clients = new Clients(namespace, {
  image: options.image,
  javaImage: options['java-image'],
  password,
  java: { 'java-remoting': prepareJava(console.log), 'java-grpc': prepareJava(console.log, 'grpc/java') },
});

async function upgrade(...words: string[]): Promise<void> {
  await namespace.run('helm', ['upgrade', 'mq', join(ROOT, 'charts/gantry'), '--reuse-values', ...words]);
  await namespace.settle();
}

/** The chart must refuse this step, until it is prepared and confirmed. */
async function confirmedUpgrade(values: string, prepare: () => Promise<unknown>): Promise<void> {
  const refusal = await upgrade(values).then(() => 'the chart took the step unconfirmed', String);
  const confirmation = /confirm\.\w+=\d+/.exec(refusal) ?? assert.fail(refusal);
  await prepare();
  await upgrade(values, `--set=${confirmation[0]}`);
}

/** Takes a step that must end exactly the pods with such a name. */
async function ending(names: RegExp | undefined, step: () => Promise<void>): Promise<void> {
  const before = (await namespace.pods()).map(({ metadata }) => metadata);
  await step();
  const after = new Set((await namespace.pods()).map(({ metadata }) => metadata.uid));
  assert.deepEqual(
    before.filter(({ uid }) => !after.has(uid)).map(({ name }) => name),
    before.map(({ name }) => name).filter((name) => names?.test(name)),
  );
}

async function createTopics(): Promise<void> {
  for (const name of CLIENTS) {
    await clients.gantry(`groups create ${name}`);
    await clients.gantry(`topics create ${name} --queues 4`);
  }
}

async function install(): Promise<void> {
  const chart = join(folder, 'released.tgz');
  const tree = `${RELEASES.at(-1)!.commit}:charts`;
  execFileSync('git', ['archive', `--output=${chart}`, tree, 'gantry'], { cwd: ROOT });
  await namespace.run('helm', [
    ...['install', 'mq', chart, imageValues(options['from-image'])],
    `--set=acl.enabled=true,acl.adminPassword=${password},acl.clusterSecret=${newPassword()}`,
    ...(options.values === '' ? [] : [`--values=${options.values}`]),
  ]);
  await Promise.all([clients.createPod(), namespace.settle()]);
  await createTopics();
  await clients.start();
}

async function changeValue(): Promise<void> {
  await clients.gantry('config set timerMaxDelaySec 7200');
  await ending(/broker/, () => upgrade('--set=settings.fileReservedTime=168'));
  assert.match(await clients.gantry('config get fileReservedTime'), /\b168\b/);
  assert.match(await clients.gantry('config get timerMaxDelaySec'), /\b7200\b/, 'a change outlasts the pods');
}

async function addGroup(): Promise<void> {
  await ending(undefined, () => upgrade('--set=brokers=2'));
  await createTopics();
  for (const name of CLIENTS) {
    const isUsed = async () =>
      /"maxOffset": ?[1-9]/.test(await clients.gantry(`topics show ${name} -b broker-b --json`));
    await until(isUsed, { what: `${name} sends to the new group`, ...PATIENCE });
  }
}

async function evictNode(): Promise<void> {
  const address = /(\S+):\d+ +master/.exec(await clients.gantry('replicas -b broker-a'))![1]!.replace(/[[\]]/g, '');
  const pods = await namespace.pods();
  const { nodeName } = pods.find(({ status }) => status.podIP === address)!.spec;
  await Promise.all(pods.filter(({ spec }) => spec.nodeName === nodeName).map((pod) => namespace.evict(pod)));
  await namespace.settle();
}

async function removeGroup(): Promise<void> {
  const drain = () => clients.gantry('cluster drain -b broker-b --yes --timeout 10m');
  await ending(/broker-b/, () => confirmedUpgrade('--set=brokers=1', drain));
}

async function rotateSecret(): Promise<void> {
  const secret = newPassword();
  const create = () => clients.gantry('users create cluster-2 --super true --password-file -', secret);
  await ending(/./, () => confirmedUpgrade(`--set=acl.clusterUser=cluster-2,acl.clusterSecret=${secret}`, create));
  await clients.gantry('users delete cluster');
}

const STEPS = {
  'install the latest release': install,
  'upgrade to this version': () => ending(/./, () => upgrade(imageValues(options.image))),
  'change a value': changeValue,
  'add a group': addGroup,
  "evict the pods of a master's node": evictNode,
  'drain and remove the group': removeGroup,
  "rotate the cluster's secret": rotateSecret,
};

let passed = 0;
async function takeSteps(): Promise<void> {
  for (const [name, step] of Object.entries(STEPS)) {
    console.log(`${new Date().toISOString()} ${name}`);
    await step();
    if (await clients.judge()) passed++;
  }
}

console.log(`context ${context}, namespace ${namespace.name}, logs in ${folder}`);
await namespace.run('kubectl', ['create', 'namespace', namespace.name]);
const interrupted = new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve));
await Promise.race([takeSteps().catch(console.error), interrupted]);
writeFileSync(join(folder, 'events.log'), await namespace.run('kubectl', ['get', 'events']).catch(String));
if (!options.keep) await namespace.run('kubectl', ['delete', 'namespace', namespace.name, '--wait=false']);
const failed = Object.keys(STEPS).length - passed;
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
