// The last release cannot read kept files. So it must refuse a store that has them, and deliver their messages after
// `gantry store append-kept`.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DAY_MS } from '../../src/common/index.ts';
import type { Check, Subject } from './check.ts';
import { deploy, FILES } from './layouts.ts';
import { Clients, pad, storeOldMessages, textsOf } from './state.ts';

const SINCE_FORMAT = 13;
const EXPIRED_MS = 4 * DAY_MS;

export function keptAcrossRollback({ current, release, released }: Subject): Check[] {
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
      await deployment.start(current);
      await storeOldMessages(clients);
      await pad(clients);
      await deployment.command(current, ['topics', 'delete', 'padding', '--yes']).succeeded();
      await stop();
      await deployment.start(current, EXPIRED_MS);
      await deployment.until('a kept file', async () => {
        await deployment.ask(deployment.master, 'DELETE_EXPIRED_COMMITLOG');
        return readdirSync(join(store, 'commitlog')).length <= 2 && readdirSync(join(store, 'kept')).length > 0;
      });
      await stop();

      await assert.rejects(deployment.start(released, EXPIRED_MS), /999999999.journal\.jsonl is a directory/);
      await deployment.kill();
      await deployment.command(current, ['store', 'append-kept', store, '-c', file, '--yes']).succeeded();
      await deployment.start(released, EXPIRED_MS);
      const bodies = textsOf(await (await clients.popper('readers', 'expired')).take(3));
      assert.deepEqual(bodies, ['old 0', 'old 1', 'old 2']);
      await stop();
      return { compared: bodies.length, breaks: errors.map((detail) => ({ id: 'store has caused an error', detail })) };
    } finally {
      await clients.close();
      await deployment.close();
    }
  };
  return release.storeFormat < SINCE_FORMAT ? [{ name: 'kept messages', run }] : [];
}
