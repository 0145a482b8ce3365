// A reset that drops retries, against a broker that runs version 0.9.0.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_JOB_PAGE } from '../../protocol/index.ts';
import { type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { AdminRequests } from './admin-requests.ts';
import { QUEUE_END, type ResetPlan } from './reset.ts';
import { previewDroppedRetries, resetAndDropRetries } from './reset-retries.ts';

const retries = { count: 1003, twice: 0, perhapsTwice: 0, isKnown: true, isPulled: false, retryTopics: ['%RETRY%G_T'] };
const moves = [{ address: 'broker', brokerName: 'a', queueId: 0, retries }];
const plan = { spec: { group: 'G', topic: 'T', to: QUEUE_END }, masters: ['broker'], moves } as unknown as ResetPlan;

/** The last of the broker's jobs waits in `place`, behind a full page. `changes` lists the requests that change something. */
function oldBroker(place: 'head' | 'popped'): { requests: AdminRequests; changes: string[] } {
  const changes: string[] = [];
  const places = [...Array(MAX_JOB_PAGE).fill('popped'), place];
  const jobs = places.map((one, at) => ({ rank: `${String(at).padStart(16, '0')},a,T,0,${one},${at}` }));
  const counts = { running: 0, held: 0, waiting: 1001, ready: 2, changed: 1001, errors: [], left: [], pulled: [] };
  const requests = new AdminRequests(async (_, code, fields = {}) => {
    const page = jobs.filter(({ rank }) => rank > String(fields['after'] ?? '')).slice(0, Number(fields['count'] ?? 0));
    let answer: object = { ...counts, jobs: page };
    if (code === RequestCode.GANTRY_PREVIEW_RESET) answer = moves;
    if (code === RequestCode.GANTRY_CHANGE_JOBS) changes.push(`${fields['action']} ${fields['topic']}`);
    if (code === RequestCode.INVOKE_BROKER_TO_RESET_OFFSET) {
      changes.push(`reset ${fields['topic']}`);
      answer = { offsetTable: {} };
    }
    const body = Buffer.from(JSON.stringify(answer));
    return { code: ResponseCode.SUCCESS, ext: {}, body } as unknown as RemotingResponse;
  });
  return { requests, changes };
}

test('on version 0.9.0, the retries of a group without order are dropped before its offsets move', async () => {
  const { changes, requests } = oldBroker('popped');
  assert.equal((await previewDroppedRetries(requests, plan)).dropped, 1003);
  assert.equal((await resetAndDropRetries(requests, plan)).dropped, 1003);
  assert.deepEqual(changes, ['drop T', 'reset %RETRY%G_T', 'reset T']);
});

test('on version 0.9.0, an ordered group is refused, since a drop would release the skipped messages', async () => {
  const { changes, requests } = oldBroker('head');
  await assert.rejects(previewDroppedRetries(requests, plan), /runs Gantry 0\.9\.0/);
  await assert.rejects(resetAndDropRetries(requests, plan), /runs Gantry 0\.9\.0/);
  assert.deepEqual(changes, []);
});
