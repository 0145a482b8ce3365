// Runs every mqadmin sub-command against a Java cluster and the system under test, with the same topics, groups,
// messages and consumers. The output must match, except where the command list notes a difference.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { ALL_COMMANDS, BEFORE, COMMANDS, CONTROLLED, type Command, FRESH } from '../mqadmin/commands.ts';
import { difference, type Pair } from '../mqadmin/compare.ts';
import { EXACT_SCENARIOS } from '../mqadmin/exact.ts';
import { Cluster, Runner } from '../mqadmin/systems.ts';
import { call } from '../probe.ts';
import { startController } from '../replicas.ts';
import type { Env, Suite } from '../runner.ts';
import type { SystemKind } from '../system.ts';
import { InteropError } from '../wait.ts';

const CONF = {
  // The defaults of these differ, and exportConfigs prints them.
  flushDiskType: 'ASYNC_FLUSH',
  fileReservedTime: 72,
  enableLmq: true,
  enableMultiDispatch: true,
  authenticationMetadataProvider:
    'org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider',
  authorizationMetadataProvider: 'org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider',
};
const VIEW_BROKER_STATS_DATA = 315;

/** Returns the runs of a command that print something else than with Java. */
async function fault(runner: Runner, command: Command, clusters: readonly [Cluster, Cluster]): Promise<string[]> {
  const pairs: Pair[] = [];
  for (const run of command.runs) pairs.push(await runner.both(command, run, clusters));
  const differing = pairs.filter(({ java, gantry }) => java !== gantry);
  return differing.map(({ words, java, gantry }) => `${words} differs\n${difference(java, gantry)}`);
}

/** The figures that monitors ask for by name: each is there, or missing, on both. */
async function figures([java, gantry]: readonly [Cluster, Cluster]): Promise<string[]> {
  const keys = ['AdminTopic', 'AdminTopic@G-AdminLive', java.broker.clusterName, 'SELF_TEST_TOPIC'];
  const names = [
    'TOPIC_PUT_NUMS',
    'TOPIC_PUT_SIZE',
    'GROUP_GET_NUMS',
    'GROUP_GET_SIZE',
    'BROKER_PUT_NUMS',
    'BROKER_GET_NUMS',
  ];
  const faults: string[] = [];
  for (const statsName of names) {
    for (const statsKey of keys) {
      const [a, b] = await Promise.all(
        [java, gantry].map(async ({ broker }) => {
          const { code, remark, body } = await call(broker.brokerAddr, VIEW_BROKER_STATS_DATA, { statsName, statsKey });
          return `${code} ${remark ?? ''} ${body.toString('utf8').replaceAll(/\d+(\.\d+)?/g, 'N')}`;
        }),
      );
      if (a !== b) faults.push(`${statsName} ${statsKey}\njava   ${a}\ngantry ${b}`);
    }
  }
  return faults;
}

async function start(env: Env): Promise<[Cluster, Cluster]> {
  const java = await env.startBroker('java', { storeDir: join(env.dir, 'store-1'), conf: CONF });
  const other = await env.startBroker(env.sutKind, { storeDir: join(env.dir, 'store-2'), conf: CONF });
  return [new Cluster(java, join(env.dir, 'files-1')), new Cluster(other, join(env.dir, 'files-2'))];
}

async function startControlled(env: Env, kind: SystemKind, n: number): Promise<Cluster> {
  const { namesrvAddr, controllerAddr } = await startController(env, kind, `controller-${n}`);
  const storeDir = join(env.dir, `store-${n}`);
  const conf = { enableControllerMode: true, controllerAddr };
  const cluster = new Cluster(
    await env.startBroker(kind, { storeDir, namesrvAddr, conf }),
    join(env.dir, `files-${n}`),
  );
  cluster.values['controller'] = controllerAddr;
  return cluster;
}

export const mqadmin: Suite = {
  name: 'mqadmin',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    {
      name: 'every sub-command prints what it prints with Java, or what the list says',
      async run(env) {
        const runner = new Runner(env);
        const clusters = await start(env);
        const named = [...(await runner.help()).matchAll(/^ {3}(\S+) /gm)].map(([, name]) => name!);
        const listed = ALL_COMMANDS.map(({ name }) => name);
        assert.deepEqual(named.sort(), listed.sort());
        const faults: string[] = [];
        for (const command of FRESH) faults.push(...(await fault(runner, command, clusters)));
        faults.push(...(await figures(clusters)));
        for (const command of BEFORE) faults.push(...(await fault(runner, command, clusters)));
        await Promise.all(clusters.map((cluster) => cluster.fill(env, 'AdminTopic', 'G-AdminLive')));
        for (const command of COMMANDS) faults.push(...(await fault(runner, command, clusters)));
        faults.push(...(await figures(clusters)));
        if (faults.length > 0) throw new InteropError(faults.join('\n\n'));
        const [java, gantry] = clusters.map((cluster) => cluster.received());
        assert.ok(java!.length > 8);
        assert.deepEqual(gantry, java, 'messages that came to the consumer, some of them by command');
        for (const cluster of clusters) await cluster.close();
      },
    },
    {
      name: 'the sub-commands for a controller print what they print with Java',
      async run(env) {
        const runner = new Runner(env);
        const clusters = [await startControlled(env, 'java', 1), await startControlled(env, env.sutKind, 2)] as const;
        const faults: string[] = [];
        for (const command of CONTROLLED) faults.push(...(await fault(runner, command, clusters)));
        if (faults.length > 0) throw new InteropError(faults.join('\n\n'));
      },
    },
    ...EXACT_SCENARIOS,
  ],
};
