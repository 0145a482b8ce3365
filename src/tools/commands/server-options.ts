// All commands that start a server have these options.

import { type Command, Option } from 'commander';

export function addServerOptions(cmd: Command, port: string): Command {
  return cmd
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
