// One package delivers a timed message, and starts again with its clock set back. Only gantry/timer-progress.json then
// says that this message is delivered. The other package must not deliver it again.
//
// That file matters only when the timer reads its queue anew, so the timer's log is removed in between. The other
// checks must open that log, which is why this one has a store of its own.

import assert from 'node:assert/strict';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Check, Subject } from './check.ts';
import { deploy, FILES } from './layouts.ts';
import { Clients, textsOf, WAIT_MS } from './state.ts';

const SINCE_FORMAT = 11;

export function timerProgress({ current, release, released }: Subject): Check[] {
  const run: Check['run'] = async (folder) => {
    const deployment = await deploy(FILES, folder, {});
    const { file, store } = deployment.brokers[0]!;
    const clients = new Clients(deployment);
    const errors: string[] = [];
    const stop = async (): Promise<void> => {
      await clients.close();
      errors.push(...(await deployment.stop()));
    };
    try {
      await deployment.start(released, WAIT_MS);
      await clients.createTopic('reminders');
      const producer = await clients.producer();
      await producer.send({ topic: 'reminders', body: 'delivered', delayMs: 2000 });
      await producer.send({ topic: 'reminders', body: 'waiting', delayMs: WAIT_MS });
      await (await clients.popper('before', 'reminders')).take(1);
      await stop();
      await deployment.start(released);
      await stop();
      const { delivered } = JSON.parse(readFileSync(join(store, 'gantry/timer-progress.json'), 'utf8'));
      assert.equal(delivered.length, 1, 'the earlier progress of the timer is not stored');

      rmSync(join(store, 'timerlog'), { recursive: true });
      await deployment.start(current, 3 * WAIT_MS);
      // A repeat would be due before the message that waits.
      const bodies = textsOf(await (await clients.popper('after', 'reminders')).take(2));
      assert.deepEqual(bodies, ['delivered', 'waiting'], `the topic begins with [${bodies}]`);
      await stop();
      await deployment.command(current, ['store', 'verify', store, '-c', file]).succeeded();
      return { compared: bodies.length, breaks: errors.map((detail) => ({ id: 'store has caused an error', detail })) };
    } finally {
      await clients.close();
      await deployment.close();
    }
  };
  return release.storeFormat >= SINCE_FORMAT ? [{ name: 'progress of the timer', run }] : [];
}
