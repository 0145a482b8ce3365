// The files in config/: what RocketMQ's own classes read of them is the same before and after Gantry has changed and saved them.

import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defaultBrokerConfig } from '../../../src/broker/base/broker-config.ts';
import type { ConfigDependencies, ConfigManager } from '../../../src/broker/base/config-manager.ts';
import {
  NO_ORDER_TABLES,
  QueueLevelConsumerManager,
} from '../../../src/broker/consume/pending/queue-level-consumer-manager.ts';
import { MessageRequestModeManager } from '../../../src/broker/state/assignment/message-request-mode-manager.ts';
import { ConsumerOffsetManager } from '../../../src/broker/state/offset/consumer-offset-manager.ts';
import { SubscriptionGroupManager } from '../../../src/broker/state/subscription/subscription-group-manager.ts';
import { TopicConfigManager } from '../../../src/broker/state/topic/topic-config-manager.ts';
import { FakeClock, onlyLogging, parseJson, silentLogger } from '../../../src/common/index.ts';
import { nodeFileSystem } from '../../../src/io/index.ts';
import type { Env, Suite } from '../runner.ts';
import { ROOT } from '../toolchain.ts';

const config = {
  ...defaultBrokerConfig(),
  brokerClusterName: 'GoldenCluster',
  brokerName: 'golden-a',
  reviveQueueNum: 1,
};

const TABLES: Record<string, (environment: ConfigDependencies) => ConfigManager> = {
  'topics.json': (environment) => new TopicConfigManager(environment, config, () => {}),
  'subscriptionGroup.json': (environment) => new SubscriptionGroupManager(environment, config),
  'consumerOffset.json': (environment) => new ConsumerOffsetManager(environment, config),
  'consumerOrderInfo.json': (environment) => new QueueLevelConsumerManager(environment, NO_ORDER_TABLES),
  'messageRequestMode.json': (environment) => new MessageRequestModeManager(environment),
};

type Tables = Record<string, Record<string, unknown>>;

/** The file with fields of a newer RocketMQ: at the top, and in each topic and group. */
function ofNewer(name: string, text: string): string {
  const newer = '"newer":{"list":[1,{"a":null}],"long":9223372036854775807},';
  const isOfBeans = name === 'topics.json' || name === 'subscriptionGroup.json';
  return text.replace(isOfBeans ? /^\{|^\t\t"[^"]+":\{$/gm : /^\{/, (open) => `${open}${newer}`);
}

async function readByBoth(env: Env): Promise<void> {
  const java = env.java.start('config-files', {});
  const before = join(env.dir, 'before');
  const after = join(env.dir, 'after');
  for (const folder of [before, after]) mkdirSync(folder);
  for (const [name, open] of Object.entries(TABLES)) {
    const text = readFileSync(join(ROOT, 'test/fixtures/broker-config/550-plain-clean', name), 'utf8');
    writeFileSync(join(before, name), ofNewer(name, text));
    copyFileSync(join(before, name), join(after, name));
    const table = open({ fs: nodeFileSystem, clock: new FakeClock(), ...onlyLogging(silentLogger), folder: after });
    assert.equal(table.load(), 'file');
    table.persist();
    for (const folder of [before, after]) java.write(join(folder, name));
  }
  const rows = await java.until('all are read', (all) => all.length >= 2 * Object.keys(TABLES).length && all);
  await java.close();
  for (const [i, name] of Object.keys(TABLES).entries()) {
    const [theirs, ours] = [rows[2 * i]!, rows[2 * i + 1]!].map((row) => {
      assert.equal(row['failure'], undefined, `${name}: ${row['failure']}`);
      return parseJson(String(row['understood'])) as Tables;
    });
    // Never loaded.
    delete theirs!['pullOffsetTable'];
    for (const [table, entries] of Object.entries(theirs!)) {
      if (typeof entries !== 'object') assert.deepEqual(ours![table], entries, `${name} ${table}`);
      // The broker's own topics and groups come to those of the file.
      else assert.deepEqual({ ...ours![table], ...entries }, ours![table], `${name} ${table}`);
    }
  }
}

export const configFiles: Suite = {
  name: 'config-files',
  needs: ['java'],
  shared: 'none',
  scenarios: [{ name: 'RocketMQ reads the same of a table before and after Gantry has saved it', run: readByBoth }],
};
