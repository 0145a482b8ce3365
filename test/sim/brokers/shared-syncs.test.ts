// Work on many items shares its syncs. The counts are those of all files and folders, unless a test names the log.

import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { applyFile, loadDefinitions } from '../../../src/client/definitions/index.ts';
import { applyUserCopy, planUserCopy, Worker } from '../../../src/client/index.ts';
import { countSyncs } from '../../operations/sync-count.ts';
import { addressOf } from './cluster.ts';
import { createGroup } from './model/feature.ts';
import { RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';
import { BROKER_NAME } from './set-up.ts';

const COUNT = 200;
const NAMES = Array.from({ length: COUNT }, (_, at) => `name${at}`);
const KEEPS_USERS = { authenticationMetadataProvider: 'LocalAuthenticationMetadataProvider' };
const SINGLE = { mode: 'single', settings: { ...KEEPS_USERS, flushDiskType: 'SYNC_FLUSH' } } as const;
const LOSES_ALL_UNSYNCED = { int: () => 0, fraction: () => 0 };
const USER = { password: { env: 'SECRET' }, acl: [{ resource: 'Topic:orders', allow: ['Pub'] }] };

/** Applies a file that gives each of NAMES the definition, and returns the number of changes. */
async function define(s: Scenario, kind: string, definition: object, prefix = ''): Promise<number> {
  const master = await s.master();
  const text = JSON.stringify({ [kind]: Object.fromEntries(NAMES.map((name) => [prefix + name, definition])) });
  const stream = () => Readable.from([Buffer.from(text)]);
  const entries = await loadDefinitions('-', { fs: master.disk, environment: { SECRET: 'secret' }, stream });
  const masters = [{ address: addressOf(master), brokerName: BROKER_NAME, cluster: 'DefaultCluster' }];
  return (await applyFile({ requests: s.operator.requests, masters, nowMs: s.time.now }, entries)).changes.length;
}

/** Without these credentials, the journal has no users. */
const SEALS_USERS = { innerClientAuthenticationCredentials: '{"accessKey":"inner","secretKey":"inner-secret"}' };

for (const [mode, kind, definition, prefix] of [
  ['single', 'topics', { queues: 2 }],
  ['single', 'groups', { retries: 3, handlerMinutes: 20 }],
  ['single', 'users', USER],
  ['single', 'quotas', { sendMessages: 50 }, 'Topic:'],
  ['controller', 'groups', { retries: 3 }],
  ['controller', 'users', USER],
] as const) {
  const options = { mode, settings: { ...SINGLE.settings, ...SEALS_USERS } };
  scenario(`the ${kind} of a file share their syncs, and are durable (${mode})`, options, async (s) => {
    const master = await s.master();
    const counts = s.cluster.members.map(({ disk }) => countSyncs(disk));
    assert.equal(await define(s, kind, definition, prefix), COUNT);
    for (const syncs of counts) assert.ok(syncs() < COUNT * 0.75, `${syncs()} syncs`);
    master.end('power cut', LOSES_ALL_UNSYNCED);
    master.start();
    await s.healthy();
    assert.equal(await define(s, kind, definition, prefix), 0);
  });
}

scenario('copied users share their syncs', SINGLE, async (s) => {
  await define(s, 'users', USER);
  const { requests } = s.operator;
  const master = await s.master();
  const { acls, users } = await planUserCopy(requests, addressOf(master));
  const wanted = [...users, { ...users[0]!, username: 'new' }].map((user) => ({ ...user, password: 'another' }));
  const syncs = countSyncs(master.disk);
  await applyUserCopy(requests, addressOf(master), { acls, users: wanted }, undefined);
  assert.ok(syncs() < COUNT / 4, `${syncs()} syncs`);
  assert.deepEqual(await planUserCopy(requests, addressOf(master)), { acls, users: wanted });
});

scenario(
  'a list of users with a bad one changes nothing, and is then made singly up to that one',
  SINGLE,
  async (s) => {
    const { requests } = s.operator;
    const address = addressOf(await s.master());
    const user = { password: 'secret', userType: 'Normal', userStatus: 'enable' } as const;
    const users = [{ ...user, username: 'first' }];
    const acl = {
      subject: 'User:nobody',
      policies: [{ entries: [{ resource: 'Topic:a', actions: ['Pub'], decision: 'Allow' }] }],
    };
    const names = async () => (await planUserCopy(requests, address)).users.map(({ username }) => username);
    const body = JSON.stringify({ changes: [{ create: users[0] }, { acl }] });
    await assert.rejects(requests.ask(address, 'GANTRY_UPDATE_ACCOUNTS', null, { body }), /User:nobody is not exist/);
    assert.deepEqual(await names(), []);
    await assert.rejects(applyUserCopy(requests, address, { users, acls: [acl] }, undefined), /the ACL of User:nobody/);
    assert.deepEqual(await names(), ['first']);
  },
);

scenario('last attempts that follow reported failures share the syncs of their pops', SINGLE, async (s) => {
  await createGroup(s, 'workers', { retryMaxTimes: 1 });
  await s.send(COUNT);
  const syncs = countSyncs((await s.master()).disk, /commitlog/);
  let finished = 0;
  const handler = ({ reconsumeTimes }: { reconsumeTimes: number }): void => {
    if (reconsumeTimes === 0) throw new Error('the mail server is away');
    finished++;
  };
  const worker = new Worker({ ...s.clientOptions(), group: 'workers', retryPolicy: 'group', handler });
  worker.subscribe(TOPIC);
  await worker.start();
  await s.until(() => finished === COUNT);
  assert.ok(syncs() < COUNT / 2, `${syncs()} syncs`);
});

// A retry with the longest delay that the timer allows waits there as a message, and not under a check point.
const SHORT_TIMER = { ...SINGLE, settings: { ...SINGLE.settings, timerMaxDelaySec: '60' } };

for (const [delay, delayMs] of [
  ['short', 1000],
  ['long', 60_000],
] as const) {
  for (const [event, count] of [
    ['nothing', 3],
    ['an expired pop', 1],
    ['a restart', 1],
  ] as const) {
    scenario(
      `after ${delay} retry delays and ${event}, a pop takes ${count} of the last attempts`,
      SHORT_TIMER,
      async (s) => {
        const pops = new RawPops(s.operator, 'workers', TOPIC);
        await createGroup(s, 'workers', { retryMaxTimes: 1 });
        await s.send(3);
        const popped = (await pops.pop({ invisibleTime: 5000 }))!;
        const failed = event === 'an expired pop' ? popped.slice(1) : popped;
        for (const one of failed) await pops.change(one, delayMs, { gantryFailed: true });
        const master = await s.master();
        await s.time.sleep(delayMs + 15_000);
        if (event === 'a restart') await s.restart(master);
        assert.equal((await s.until(() => pops.pop({ invisibleTime: 30_000 }))).length, count);
      },
    );
  }
}
