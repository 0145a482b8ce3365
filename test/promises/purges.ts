// A purge leaves its messages in the log, so only its marks keep them from coming back. Those marks must outlast an
// upgrade, and a rollback to a release that does not know them.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Check, Subject } from './check.ts';
import { deploy, FILES } from './layouts.ts';
import type { Package } from './releases.ts';
import { ALL_DUE_MS, Clients, textsOf, WAIT_MS } from './state.ts';

const SINCE_FORMAT = 12;

export function purgesOfRelease({ current, release, released }: Subject): Check[] {
  return release.storeFormat >= SINCE_FORMAT ? [purges(released, [], current)] : [];
}

export function purgesAcrossRollback({ current, released }: Subject): Check {
  return purges(current, [released], current);
}

function purges(purger: Package, between: readonly Package[], reader: Package): Check {
  const run: Check['run'] = async (folder) => {
    const deployment = await deploy(FILES, folder, {});
    const clients = new Clients(deployment);
    const errors: string[] = [];
    const stop = async (): Promise<void> => {
      await clients.close();
      errors.push(...(await deployment.stop()));
    };
    try {
      await deployment.start(purger);
      await clients.createTopic('drafts');
      const producer = await clients.producer();
      await producer.send({ topic: 'drafts', body: 'purged' });
      await producer.send({ topic: 'drafts', body: 'purged while it waits', delayMs: WAIT_MS });
      await deployment
        .command(purger, ['topics', 'purge', 'drafts', '--yes', '-n', deployment.namesrvAddr])
        .succeeded();
      await producer.send({ topic: 'drafts', body: 'kept' });
      await producer.send({ topic: 'drafts', body: 'kept while it waits', delayMs: 2 * WAIT_MS });
      await stop();
      assert.ok(existsSync(join(deployment.brokers[0]!.store, 'config/gantryPurges.json')), 'the purge is not stored');

      for (const other of between) {
        await deployment.start(other);
        await stop();
      }
      await deployment.start(reader, ALL_DUE_MS);
      // Each purged message would come before one that is kept.
      const bodies = textsOf(await (await clients.popper('readers', 'drafts')).take(2));
      assert.deepEqual(bodies, ['kept', 'kept while it waits'], `the topic begins with [${bodies}]`);
      await stop();
      return { compared: bodies.length, breaks: errors.map((detail) => ({ id: 'store has caused an error', detail })) };
    } finally {
      await clients.close();
      await deployment.close();
    }
  };
  return { name: 'purged messages', run };
}
