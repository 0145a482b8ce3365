// Today's commands must act on a broker of the last release, and refuse one of the release before it. That holds for a
// super user, to whom the broker tells its version, and for a user with rights only on a group and its topic.
//
// The check `rollback …` runs an action on jobs against the brokers of the last two releases. The newer broker must
// carry it out, and the older one must be refused with no change. So must a replay of dead letters by the older
// release's command.

import assert from 'node:assert/strict';
import { HOUR_MS } from '../../src/common/index.ts';
import type { Check } from './check.ts';
import { ADMIN, type Deployment } from './deployment.ts';
import { ACCESS_CONTROL, deploy, FILES } from './layouts.ts';
import type { Package } from './releases.ts';
import { type Client, Clients } from './state.ts';

const OWNER = { accessKey: 'owner', secretKey: 'secret-of-owner' };
/** The handler fails each job with its body as the error. */
const JOBS = ['bounced', 'too large', 'timeout', 'timeout', 'timeout'];

async function failJobs(deployment: Deployment, clients: Clients, { Worker }: Client): Promise<void> {
  await clients.createTopic('mails');
  const producer = await clients.producer();
  for (const body of JOBS) await producer.send({ topic: 'mails', body });
  let failures = 0;
  const worker = new Worker({
    ...clients.options,
    group: 'mailer',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    retryDelayMs: HOUR_MS,
    handler(message) {
      failures++;
      throw new Error(message.text());
    },
  });
  worker.subscribe('mails');
  await clients.started(worker);
  await deployment.until('the failure of each job', async () => failures === JOBS.length);
  await worker.close();
}

async function createOwner(deployment: Deployment): Promise<void> {
  const { accessKey: username, secretKey: password } = OWNER;
  await deployment.ask(deployment.master, 'AUTH_CREATE_USER', { username }, { username, password, userType: 'Normal' });
  const entries = ['Group:mailer', 'Topic:*'].map((resource) => ({ resource, actions: ['All'], decision: 'Allow' }));
  const subject = `User:${username}`;
  const acl = { subject, policies: [{ policyType: 'Custom', entries }] };
  await deployment.ask(deployment.master, 'AUTH_CREATE_ACL', { subject }, acl);
}

function checkOf(name: string, current: Package, peer: Package, isRefused: boolean): Check {
  const run: Check['run'] = async (folder) => {
    const deployment = await deploy(FILES, folder, ACCESS_CONTROL);
    const clients = new Clients(deployment);
    try {
      await deployment.start(peer);
      const client = await peer.load<Client>('gantry/client');
      await failJobs(deployment, clients, client);
      await createOwner(deployment);
      const admin = await clients.started(new client.AdminClient(clients.options));
      const countWaiting = async (): Promise<number> => (await admin.listJobs('mailer')).waiting;
      await deployment.until('the waiting jobs', async () => (await countWaiting()) === JOBS.length);

      const users = [ADMIN, OWNER];
      for (const [i, user] of users.entries()) {
        const words = ['jobs', 'dead-letter', 'mailer', '--kind', `Error: ${JOBS[i]}`, '--yes'];
        const command = deployment.command(current, words, user);
        assert.equal(await command.ended, isRefused ? 1 : 0, command.output);
        if (isRefused) assert.match(command.output, /works only with \S+ or later/);
        assert.equal(await countWaiting(), isRefused ? JOBS.length : JOBS.length - i - 1);
      }
      return { compared: users.length, breaks: [] };
    } finally {
      await clients.close();
      await deployment.close();
    }
  };
  return { name, run };
}

/** The command of an older release would replay a dead letter that an operator has dropped. */
function olderReplay(current: Package, older: Package): Check {
  const run: Check['run'] = async (folder) => {
    const deployment = await deploy(FILES, folder, ACCESS_CONTROL);
    const clients = new Clients(deployment);
    try {
      await deployment.start(current);
      await failJobs(deployment, clients, await current.load<Client>('gantry/client'));
      const admin = await clients.admin();
      await deployment.until('the waiting jobs', async () => (await admin.listJobs('mailer')).waiting === JOBS.length);
      await admin.deadLetterJobs('mailer');
      assert.equal((await admin.dropDeadJobs('mailer', { error: 'too large' })).changed, 1);
      const command = deployment.command(older, ['dead-letters', 'replay', 'mailer']);
      assert.equal(await command.ended, 1, command.output);
      assert.equal((await admin.listDeadJobs('mailer')).dead, JOBS.length - 1);
      return { compared: 1, breaks: [] };
    } finally {
      await clients.close();
      await deployment.close();
    }
  };
  return { name: 'the refusal of an older command', run };
}

/** `older` is the release before `released`. */
export function peers(current: Package, released: Package, older: Package): Check[] {
  return [
    checkOf('an action on its broker', current, released, false),
    checkOf('the refusal of an older broker', current, older, true),
    olderReplay(current, older),
  ];
}
