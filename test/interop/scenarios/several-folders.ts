// A log in three folders goes from RocketMQ to Gantry and back. Both are killed while they take messages.

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, renameSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Row } from '../child.ts';
import { assertAcknowledged, assertContains, assertUnique, drain } from '../drained.ts';
import { sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { type RunningBroker, SMALL_COMMIT_LOG_FILE } from '../system.ts';

const TOPIC = 'Folders';
const BODY_BYTES = 1000;
const FILES_OF_A_RUN = 6;

async function killUnderLoad(env: Env, broker: RunningBroker, prefix: string): Promise<Row[]> {
  const options = { namesrv: broker.namesrvAddr, topic: TOPIC, prefix, size: BODY_BYTES, threads: 4 };
  const load = env.java.start('load', { ...options, 'compress-over': 1_000_000 });
  const enough = (FILES_OF_A_RUN * SMALL_COMMIT_LOG_FILE) / BODY_BYTES;
  await load.until('enough for several files', () => sent(load.rows).length >= enough);
  await broker.kill();
  return sent(await load.finish());
}

/** Asserts that each file lies in the folder that RocketMQ's rule gives it. */
function assertPlaces(folders: readonly string[], writer: string): void {
  for (const [place, folder] of folders.entries()) {
    const places = readdirSync(folder).map((name) => (Number(name) / SMALL_COMMIT_LOG_FILE) % folders.length);
    assert.deepEqual([...new Set(places)], [place], `the files of ${folder} after ${writer}`);
  }
}

export const severalFolders: Suite = {
  name: 'several-folders',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    {
      name: 'a store of RocketMQ on three folders goes to Gantry and back, with kills',
      async run(env) {
        const folders = ['a', 'b', 'c'].map((disk) => join(env.dir, disk, 'commitlog'));
        const conf = { storePathCommitLog: folders.toReversed().join(',') };
        const { addr: namesrvAddr } = await env.startNamesrv('gantry');
        const options = {
          namesrvAddr,
          storeDir: join(env.dir, 'store'),
          smallFiles: true,
          brokerName: 'folders-broker',
          conf,
        };
        const sends = await killUnderLoad(env, await env.startBroker('java', options), 'java');
        assertPlaces(folders, 'RocketMQ');

        const unmounted = folders[1]!;
        renameSync(unmounted, `${unmounted}.disk`);
        mkdirSync(unmounted);
        await assert.rejects(env.startBroker('gantry', options), ({ message }: Error) =>
          message.includes(`${unmounted} has no log files`),
        );
        rmdirSync(unmounted);
        renameSync(`${unmounted}.disk`, unmounted);

        const gantry = await env.startBroker('gantry', options);
        const ofJava = await drain(env.java, gantry, [TOPIC]);
        assertAcknowledged(ofJava, sends);
        sends.push(...(await killUnderLoad(env, gantry, 'gantry')));
        assertPlaces(folders, 'Gantry');
        assert.ok(existsSync(join(options.storeDir, 'abort')), 'a killed broker leaves the abort file');

        const java = await env.startBroker('java', options);
        const ofBoth = await drain(env.java, java, [TOPIC]);
        assertContains(ofBoth, ofJava, 'RocketMQ reads its own messages again');
        assertAcknowledged(ofBoth, sends);
        assertUnique(ofBoth);
      },
    },
  ],
};
