import type { Command } from 'commander';
import type { StartOptions } from '../../server/start-front.ts';
import { command, type Ends, wholeNumber } from './frame.ts';
import { addBrokerOptions, addServerOptions } from './server-options.ts';

export function addStart(program: Command, ends: Ends): void {
  addBrokerOptions(
    addServerOptions(
      command(program, 'start', 'Start a name server and a broker in one process.'),
      'port of the broker (default: 10911)',
    ),
  )
    .option('--brokers <count>', 'run this many brokers, each on its own core; auto: one for each core', (text) =>
      text === 'auto' ? text : wholeNumber(text),
    )
    .option('--replicas <count>', 'run this many replicas of each broker, with automatic failover', wholeNumber)
    .option('--definitions <file>', 'create the topics, groups, users and quotas of this YAML file')
    .option('--namesrv-port <port>', 'port of the name server (default: 9876)')
    .option('--namesrv-config <file>', "read RocketMQ's configuration file of a name server")
    .option('--proxy-port <port>', 'port for gRPC clients (default: 8081)')
    .option('--proxy-config <file>', "read RocketMQ's configuration file of a proxy, rmq-proxy.json")
    .addHelpText(
      'after',
      `
Both listen on 127.0.0.1, until --host, --advertise or the file names an outside address.

Examples:
  gantry start
  gantry start --store /var/lib/mq --host 0.0.0.0
  gantry start --port 0 --namesrv-port 0 --proxy-port 0 --json   free ports, for a test that reads them
  gantry start -c broker.conf
  gantry start --brokers 4
  gantry start --replicas 3
  docker run -p 127.0.0.1:9876:9876 -p 127.0.0.1:10911:10911 -e GANTRY_ADVERTISE=localhost ...`,
    )
    .action(async (options: StartOptions) => {
      const { start } = await import('../../server/start.ts');
      ends(await start(options, process.env));
    });
}
