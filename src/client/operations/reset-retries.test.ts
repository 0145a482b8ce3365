// A reset that drops retries, against a broker that runs version 0.9.0.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { AdminRequests } from './admin-requests.ts';
import { QUEUE_END, type ResetPlan } from './reset.ts';
import { previewDroppedRetries, resetAndDropRetries } from './reset-retries.ts';

const retries = { count: 3, twice: 0, perhapsTwice: 0, isKnown: true, isPulled: false, retryTopics: ['%RETRY%G_T'] };
const moves = [{ address: 'broker', brokerName: 'a', queueId: 0, retries }];
const plan = { spec: { group: 'G', topic: 'T', to: QUEUE_END }, masters: ['broker'], moves } as unknown as ResetPlan;

/** The broker has one waiting job in `place`, and two due retries. `changes` lists the requests that change something. */
function oldBroker(place: 'head' | 'popped'): { requests: AdminRequests; changes: string[] } {
  const changes: string[] = [];
  const counts = { running: 0, held: 0, waiting: 1, ready: 2, changed: 1, errors: [], left: [], pulled: [] };
  const requests = new AdminRequests(async (_, code, fields = {}) => {
    let answer: object = { ...counts, jobs: [{ rank: `0000000000000001,a,T,0,${place},7` }] };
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
  assert.equal((await previewDroppedRetries(requests, plan)).dropped, 3);
  assert.equal((await resetAndDropRetries(requests, plan)).dropped, 3);
  assert.deepEqual(changes, ['drop T', 'reset %RETRY%G_T', 'reset T']);
});

test('on version 0.9.0, an ordered group is refused, since a drop would release the skipped messages', async () => {
  const { changes, requests } = oldBroker('head');
  await assert.rejects(previewDroppedRetries(requests, plan), /runs Gantry 0\.9\.0/);
  await assert.rejects(resetAndDropRetries(requests, plan), /runs Gantry 0\.9\.0/);
  assert.deepEqual(changes, []);
});
