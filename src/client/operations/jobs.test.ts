// What the client says and sends when a broker is slow, or runs an earlier version.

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

const OF_0_10 = { matched: { msgIds: [], keys: [] } };
const OF_TODAY = { ...OF_0_10, keyUses: { asShardingKey: [], besideShardingKey: [] } };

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

test('the errors of version 0.9.0 keep their texts, because it selects jobs only by those', async () => {
  const errors = ['request #', 'request 7'].map((error) => ({ error, count: 3 }));
  const listed = async (more: object) =>
    (await listJobs(scopeOf(() => answerOf(ResponseCode.SUCCESS, { waiting: 6, errors, ...more })))).errors;
  assert.deepEqual(await listed({}), errors);
  for (const version of [OF_0_10, OF_TODAY])
    assert.deepEqual(await listed(version), [{ error: 'request #', count: 6 }]);
});

/** Two brokers that answer with these fields. Returns the actions that they have carried out. */
function twoBrokers(parts: Record<'a' | 'b', object>): { scope: JobScope; actions: string[] } {
  const actions: string[] = [];
  const requests = new AdminRequests(async (address, code) => {
    if (code === RequestCode.GANTRY_CHANGE_JOBS) actions.push(address);
    return answerOf(ResponseCode.SUCCESS, { waiting: 1, ...parts[address as 'a' | 'b'] });
  });
  return { scope: { group: 'G', masters: ['a', 'b'], requests }, actions };
}

test('no broker gets an action by kind or by sharding key while any broker runs version 0.10.0', async () => {
  const { actions, scope } = twoBrokers({ a: OF_TODAY, b: OF_0_10 });
  for (const selection of [{ kind: 'timeout' }, { shardingKey: '42' }, { shardingKeys: ['7', '42'] }]) {
    await assert.rejects(listJobs(scope, selection), /b runs Gantry 0\.10\.0 or earlier/);
    await assert.rejects(changeJobs(scope, 'drop', selection), /b runs Gantry 0\.10\.0 or earlier/);
  }
  assert.deepEqual(actions, []);
  await changeJobs(scope, 'drop', { key: '42', error: 'timeout' });
  assert.deepEqual(actions, ['a', 'b']);
});

test('an action by kind lacks the fields in which version 0.10.0 looks for it, in case it has become master', async () => {
  const scope = scopeOf((code, { action, actionV2 }) => {
    if (code === RequestCode.GANTRY_LIST_JOBS) return answerOf(ResponseCode.SUCCESS, OF_TODAY);
    assert.equal(action ?? actionV2, undefined);
    return answerOf(ResponseCode.INVALID_PARAMETER, {}, 'action must be one of retry, drop, dead-letter');
  });
  await assert.rejects(changeJobs(scope, 'drop', { kind: 'timeout', limit: 1 }), /runs Gantry 0\.10\.0 or earlier/);
});

test('a key is ambiguous even if its two uses are on different brokers', async () => {
  const using = (keyUses: object) => ({ ...OF_TODAY, keyUses: { ...OF_TODAY.keyUses, ...keyUses } });
  const a = using({ asShardingKey: ['42'] });
  const { actions, scope } = twoBrokers({ a, b: using({ besideShardingKey: [['42', 'Acme Europe']] }) });
  await assert.rejects(changeJobs(scope, 'drop', { key: '42' }), {
    code: 'CONFIG_VALUE',
    message: /--key 42 --sharding-key 'Acme Europe'$/,
  });
  assert.deepEqual(actions, []);
  const unrelated = twoBrokers({ a, b: using({ besideShardingKey: [['43', '7']] }) });
  await changeJobs(unrelated.scope, 'drop', { keys: ['42', '43'] });
  assert.deepEqual(unrelated.actions, ['a', 'b']);
});

test('a broker that cannot select dead letters is named before any broker changes something', async () => {
  const refusals = [
    [answerOf(ResponseCode.INVALID_PARAMETER, {}, 'state must be running or waiting'), /runs Gantry 0.10.0 or earlier/],
    [
      answerOf(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, {}),
      /runs RocketMQ .* dead letters; "gantry dead-letters replay"/,
    ],
  ] as const;
  for (const [refusal, message] of refusals) {
    const codes: number[] = [];
    const scope = scopeOf((code) => (codes.push(code) === 1 ? answerOf(ResponseCode.SUCCESS, OF_TODAY) : refusal));
    await assert.rejects(changeJobs({ ...scope, masters: ['new', 'old'] }, 'drop', { state: 'dead' }), message);
    assert.ok(!codes.includes(RequestCode.GANTRY_CHANGE_JOBS));
  }
});
