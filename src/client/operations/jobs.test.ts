// What the client says and sends when a broker is slow, or runs version 0.9.0.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GantryError } from '../../common/index.ts';
import { type ExtFields, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { AdminRequests } from './admin-requests.ts';
import { changeJobs, type JobScope, listJobs, previewOfReset } from './jobs.ts';
import { dropOldRetries } from './old-retries.ts';

const NOTHING = {
  running: 0,
  held: 0,
  waiting: 0,
  ready: 0,
  changed: 0,
  errors: [],
  left: [],
  jobs: [],
  pulled: [],
  pops: true,
};

function answerOf(code: number, part: object, remark?: string): RemotingResponse {
  return {
    code,
    remark,
    ext: {},
    body: Buffer.from(JSON.stringify({ ...NOTHING, ...part })),
  } as unknown as RemotingResponse;
}

function scopeOf(answer: (code: number, fields: ExtFields) => RemotingResponse): JobScope {
  return {
    group: 'G',
    masters: ['broker'],
    requests: new AdminRequests(async (_, code, fields) => answer(code, fields ?? {})),
  };
}

test('after a time-out, the error gives the count of the earlier answers only as a minimum', async () => {
  const timeOut = (): never => {
    throw new GantryError('REMOTING_TIMEOUT', 'no answer');
  };
  const slowLater = scopeOf((_, { resume }) =>
    resume ? timeOut() : answerOf(ResponseCode.SUCCESS, { changed: 256, resume: 'on' }),
  );
  await assert.rejects(changeJobs(slowLater, 'drop'), {
    code: 'REMOTING_TIMEOUT',
    message: /^at least 256 jobs were changed, and perhaps more/,
  });
  await assert.rejects(changeJobs(scopeOf(timeOut), 'drop'), /an unknown number of jobs may have changed/);
});

test('a name that version 0.9.0 does not find comes with a note that it may exist', async () => {
  const { notes, unmatched } = await listJobs(
    scopeOf(() => answerOf(ResponseCode.SUCCESS, {})),
    { key: 'k' },
  );
  assert.deepEqual(unmatched, { msgIds: [], keys: ['k'] });
  assert.match(notes.join(), /runs Gantry 0\.9\.0/);
});

test('version 0.9.0 gets no action that it would take for one on more jobs', async () => {
  let actions = 0;
  const release = scopeOf((code, { action }) => {
    if (code === RequestCode.GANTRY_LIST_JOBS) return answerOf(ResponseCode.SUCCESS, { waiting: 9 });
    if (action === undefined)
      return answerOf(ResponseCode.INVALID_PARAMETER, {}, 'action must be one of retry, drop, dead-letter');
    actions++;
    return answerOf(ResponseCode.SUCCESS, { waiting: 1, changed: 1 });
  });
  for (const dryRun of [true, false]) {
    for (const options of [{ limit: 1 }, { msgIds: ['a', 'b'] }, { key: 'a', keys: ['b'] }]) {
      await assert.rejects(changeJobs(release, 'drop', { ...options, dryRun }), /runs Gantry 0\.9\.0/);
    }
  }
  await assert.rejects(previewOfReset(release, 'mails'), /runs Gantry 0\.9\.0/);
  await assert.rejects(
    dropOldRetries(release, 'mails', () => 17),
    /runs Gantry 0\.9\.0/,
  );
  await assert.rejects(listJobs(release, { keys: ['a', 'b'] }), /runs Gantry 0\.9\.0/);
  assert.equal(actions, 0);
  const { changed, unmatched } = await changeJobs(release, 'drop', { msgIds: ['a'], key: 'k' });
  assert.deepEqual({ changed, unmatched }, { changed: 1, unmatched: undefined });
});

test('the errors of version 0.9.0 keep their texts, because it cannot select jobs by a kind of error', async () => {
  const errors = [1, 2].map((order) => ({ error: `order ${order} failed`, count: 1 }));
  const listed = async (more: object) =>
    (await listJobs(scopeOf(() => answerOf(ResponseCode.SUCCESS, { waiting: 2, errors, ...more })))).errors;
  assert.deepEqual(await listed({}), errors);
  assert.deepEqual(await listed({ matched: { msgIds: [], keys: [] } }), [{ error: 'order # failed', count: 2 }]);
});
