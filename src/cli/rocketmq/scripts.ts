// `gantry mqbroker` and the like stand in for RocketMQ's scripts. Each runs Gantry's own command, with RocketMQ's
// defaults and with all options of the JVM that name a place.

import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import type { Command } from 'commander';
import { attempt } from '../../common/index.ts';
import { jvmOptions, propertiesIn } from '../../server/jvm-options.ts';
import { CommandFailure } from '../../server/terminal/index.ts';

/** These options of the JVM replace environment variables. */
const VARIABLES: Readonly<Record<string, string>> = {
  'user.home': process.platform === 'win32' ? 'USERPROFILE' : 'HOME',
  'rocketmq.home.dir': 'ROCKETMQ_HOME',
  'rocketmq.namesrv.addr': 'NAMESRV_ADDR',
};

/** Prepares the program and the environment for one of the scripts, and returns the arguments to run. */
export async function prepareScript(program: Command, script: string, args: readonly string[]): Promise<string[]> {
  const options = jvmOptions(process.env);
  for (const [name, variable] of Object.entries(VARIABLES)) {
    const value = options.get(name)?.value;
    if (value) process.env[variable] = value;
  }
  if (script === 'mqadmin') {
    return (await import('./mqadmin.ts')).prepareMqadmin(program, args, installed('conf/tools.yml'));
  }
  process.env['GANTRY_PROXY_PUBLIC'] = 'true';
  program.hook('preAction', (_program, server) => setDefaults(server));
  return [script.slice('mq'.length), ...args];
}

function setDefaults(server: Command): void {
  const { configFile, enableProxy } = server.opts();
  const name = server.name();
  const byDefault = (key: string, value: string | undefined): void => {
    server.setOptionValue(key, server.getOptionValue(key) ?? value);
  };
  if (name === 'broker') checkLauncher('bin/runbroker.sh');
  if (name !== 'broker' || enableProxy) checkLauncher('bin/runserver.sh');
  server.setOptionValue('asRocketMq', true);
  const proxyHome = process.env['RMQ_PROXY_HOME'] || undefined;
  if (enableProxy || (name === 'proxy' && configFile === undefined)) {
    const named = jvmOptions(process.env).get('com.rocketmq.proxy.configPath')?.value;
    byDefault('proxyConfigPath', named || installed('conf/rmq-proxy.json', proxyHome));
  }
  // As in RocketMQ, only a broker in a proxy's process has a default file.
  if (enableProxy) byDefault('configFile', installed('conf/broker.conf', proxyHome));
  if (name === 'proxy') byDefault('defaultBrokerFile', installed('conf/broker.conf', proxyHome));
  if (name === 'controller' && configFile === undefined) byDefault('store', `${homedir()}/DLedgerController`);
}

/** Returns the path of a file of RocketMQ's installation, if it is there. */
function installed(file: string, home = process.env['ROCKETMQ_HOME']): string | undefined {
  return home && existsSync(`${home}/${file}`) ? `${home}/${file}` : undefined;
}

/** Compose files mount edited launchers into the image. Nothing runs those, so their TLS or store would be lost. */
function checkLauncher(file: string): void {
  const path = installed(file);
  if (path === undefined) return;
  const code = (attempt(() => readFileSync(path, 'utf8')) ?? '').replace(/^\s*#.*/gm, '');
  const given = jvmOptions(process.env);
  const lost = propertiesIn(code)
    .filter(([name]) => (name.startsWith('tls.') || name === 'user.home') && !given.has(name))
    .map(([name, value]) => `-D${name}=${name.endsWith('Password') ? '…' : value}`);
  if (lost.length > 0) throw new CommandFailure(`Gantry does not run ${path}: add ${lost.join(' ')} to JAVA_OPT_EXT`);
}
