// All commands that start a server have these options.

import { type Command, Option } from 'commander';
import { safeText, usage } from '../../server/terminal/index.ts';

const PROXY_FILE: OptionText = ['--proxyConfigPath <file>', "read the proxy's rmq-proxy.json; also -pc"];
const UNUSED_NAME_SERVERS: OptionText = ['-n, --namesrvAddr <addresses>', 'has no effect, as in RocketMQ'];

type OptionText = readonly [flags: string, description: string];

/** The further options of RocketMQ's start script for each server. */
const SCRIPT_OPTIONS: Readonly<Record<string, readonly OptionText[]>> = {
  namesrv: [UNUSED_NAME_SERVERS],
  controller: [UNUSED_NAME_SERVERS],
  broker: [['--enable-proxy', 'also serve gRPC clients'], PROXY_FILE],
  proxy: [
    PROXY_FILE,
    ['--proxyMode <mode>', 'cluster, or local to run a broker in this process; also -pm'],
    ['--brokerConfigPath <file>', "in local mode, read the broker's configuration file; also -bc"],
  ],
  container: [
    ['-m, --printImportantConfig', 'print the important settings in force, and exit'],
    ['-b, --brokerConfigFiles <files>', "the brokers' files, separated by colons, instead of brokerConfigPaths"],
  ],
};
const TWO_LETTERS: Readonly<Record<string, string>> = {
  '-pc': '--proxyConfigPath',
  '-pm': '--proxyMode',
  '-bc': '--brokerConfigPath',
};

/** Commander would read `-pc` as `-p -c`. It still does for a command that runs no proxy. */
function addScriptOptions(cmd: Command): Command {
  for (const [flags, description] of SCRIPT_OPTIONS[cmd.name()] ?? []) cmd.option(flags, description);
  const parse = cmd.parseOptions.bind(cmd);
  cmd.parseOptions = (words) => {
    if (cmd.name() !== 'proxy' && !words.includes('--enable-proxy')) return parse(words);
    return parse(words.map((word) => word.replace(/^-\w\w(?==|$)/, (flag) => TWO_LETTERS[flag] ?? flag)));
  };
  return cmd;
}

/**
 * Tutorials write a setting after the options, as in `-n localhost:9876 autoCreateTopicEnable=true`. RocketMQ ignores
 * such a word in silence. Applying it would make the same line mean something else here.
 */
function checkArguments(cmd: Command): void {
  for (const word of cmd.args) {
    const [, key] = /^([\w.]+)=/.exec(word) ?? [];
    if (key === undefined) usage(`gantry ${cmd.name()} takes no argument "${safeText(word)}"; see --help`);
    // The value may be a secret.
    const setting = /=(true|false)$/.test(word) ? safeText(word) : `${key}=…`;
    const advice = 'a setting takes effect only in the file that -c names';
    if (cmd.opts()['strict']) usage(`the argument ${setting} would be ignored: ${advice}`);
    process.stderr.write(`gantry: the argument ${setting} is ignored, as in RocketMQ: ${advice}\n`);
  }
}

export function addServerOptions(cmd: Command, port: string): Command {
  return addScriptOptions(cmd)
    .allowExcessArguments()
    .hook('preAction', checkArguments)
    .option('-c, --configFile <file>', "read RocketMQ's configuration file")
    .option('-p, --printConfigItem', 'print all settings in force, and exit')
    .option('--host <address>', 'listen on this address; 0.0.0.0 means all of this machine')
    .option('--port <port>', port)
    .option('--strict', 'refuse unknown settings instead of warning')
    .option('--json', 'when it is ready, print the addresses as one line of JSON')
    .option('--log-json', 'log lines of JSON')
    .addOption(
      new Option('--log-level <level>', 'least level that is logged')
        .choices(['debug', 'info', 'warn', 'error'])
        .default('info'),
    );
}

export function addBrokerOptions(cmd: Command): Command {
  return cmd
    .option('-n, --namesrvAddr <addresses>', 'register with these name servers: host:port;host:port')
    .option('-m, --printImportantConfig', 'print the important settings in force, and exit')
    .option('--store <directory>', 'keep the store here (default: ./gantry-data, or ~/store with -c)')
    .option('--dashboard-port <port>', 'serve the web page on this port (default for gantry start: 8082)')
    .option('--no-dashboard', 'serve no web page')
    .option('--advertise <host[:port]>', 'tell clients to connect here; also GANTRY_ADVERTISE in the environment');
}
