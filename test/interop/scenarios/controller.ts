// Java brokers and mqadmin with Gantry's controllers.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { RequestCode } from '../../../src/remoting/index.ts';
import { Child } from '../child.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { call } from '../probe.ts';
import { type Conf, Member, underController, untilInSync } from '../replicas.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { SteadySender } from '../steady-sender.ts';
import { Steps } from '../steps.ts';
import { CLUSTER_NAME, type SystemKind } from '../system.ts';
import { until } from '../wait.ts';

const NAME = 'elected';

function confOf(env: Env, addresses: readonly string[], i: number): Conf {
  return {
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: addresses.map((address, n) => `n${n}-${address}`).join(';'),
    controllerDLegerSelfId: `n${i}`,
    controllerStorePath: `${env.dir}/controller`,
  };
}

function spawnController(env: Env, conf: Conf): Child {
  const file = `${env.dir}/${conf['controllerDLegerSelfId']}.conf`;
  writeFileSync(
    file,
    Object.entries(conf)
      .map(([key, value]) => `${key}=${value}\n`)
      .join(''),
  );
  return Child.server('controller', process.execPath, [GANTRY_ENTRY, 'controller', '-c', file], {
    logFile: `${file}.log`,
  });
}

function leaderOf(addresses: readonly string[]): Promise<string> {
  return until('a controller leads', async () => {
    const asked = addresses.map((address) => call(address, RequestCode.CONTROLLER_GET_METADATA_INFO).catch(() => {}));
    return addresses[(await Promise.all(asked)).findIndex((answer) => answer?.fields['isLeader'] === 'true')];
  });
}

async function startPair(env: Env, kind: SystemKind, controllers: readonly string[]) {
  const namesrv = await env.startNamesrv('gantry');
  const conf = { ...underController(controllers.join(';')), syncControllerMetadataPeriod: 1000 };
  await leaderOf(controllers);
  const first = await new Member(env, namesrv.addr, NAME, conf).start(kind);
  const second = await new Member(env, namesrv.addr, NAME, conf).start(kind);
  const sender = new SteadySender([first, second]);
  await sender.createTopic();
  await sender.send();
  await untilInSync(await leaderOf(controllers), NAME, 2);
  return { first, second, sender };
}

const groupOfThree: Scenario = {
  name: 'three controllers elect Java brokers, obey mqadmin, and outlive their leader',
  async run(env) {
    const addresses: string[] = [];
    for (let i = 0; i < 3; i++) addresses.push(`127.0.0.1:${await env.freePort()}`);
    const controllers = addresses.map((_, i) => spawnController(env, confOf(env, addresses, i)));
    const steps = new Steps(env.java.start('mqadmin', {}), 'output');
    try {
      const { first, second, sender } = await startPair(env, 'java', addresses);
      const admin = async (line: string): Promise<string> => {
        const words = [...line.split(' '), '-a', await leaderOf(addresses), '-n', first.broker.namesrvAddr];
        return String((await steps.run(JSON.stringify({ words }))).at(-1)!['output']);
      };
      assert.match(await admin('getControllerMetaData'), /ControllerGroup\s+controllers[\s\S]*n2:127/);
      assert.match(await admin(`getSyncStateSet -b ${NAME}`), /SyncStateSetNums\s+2/);
      assert.match(await admin('updateControllerConfig -k notifyBrokerRoleChanged -v true'), /success/);
      assert.match(await admin('getControllerConfig'), /enableElectUncleanMaster\s*=\s*false/);
      assert.match(await admin(`electMaster -c ${CLUSTER_NAME} -bn ${NAME} -b 2`), /MasterEpoch\s+2/);
      await until('the second broker is master', async () => (await sender.send()) === second);
      await untilInSync(await leaderOf(addresses), NAME, 2);

      await controllers[addresses.indexOf(await leaderOf(addresses))]!.kill();
      assert.equal(await sender.killMaster(), second);
      await sender.assertNothingLost(env);
      assert.match(await admin(`cleanBrokerMetadata -c ${CLUSTER_NAME} -bn ${NAME} -b 2`), /success/);
      assert.ok(!(await admin(`getSyncStateSet -b ${NAME}`)).includes(second.addr));
    } finally {
      await Promise.all([steps.close(), ...controllers.map((controller) => controller.kill())]);
    }
  },
};

const takeOver: Scenario = {
  name: "a controller takes over from Java's, on its files, while the brokers run",
  async run(env) {
    const address = `127.0.0.1:${await env.freePort()}`;
    const conf = { ...confOf(env, [address], 0), enableControllerInNamesrv: true, mappedFileSize: 1024 * 1024 };
    const java = await env.startNamesrv('java', undefined, conf);
    const { sender } = await startPair(env, 'gantry', [address]);
    const state = async () => {
      const { body } = await call(address, RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, Buffer.from(`["${NAME}"]`));
      return body.toString();
    };
    const before = await state();
    await java.stop();
    await env.startNamesrv('gantry', undefined, conf);
    await leaderOf([address]);
    await until('the brokers have called', async () => !(await state()).includes('"alive":false'));
    assert.deepEqual(JSON.parse(await state()), JSON.parse(before));
    await sender.killMaster();
    await sender.assertNothingLost(env);
  },
};

export const controller: Suite = {
  name: 'controller group',
  needs: ['java'],
  shared: 'none',
  scenarios: [groupOfThree, takeOver],
};
