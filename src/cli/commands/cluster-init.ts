import { type Command, InvalidArgumentError } from 'commander';
import type { InitOptions } from '../cluster-init/cluster-init.ts';
import { command, wholeNumber } from './frame.ts';

export function addInit(cluster: Command): void {
  command(cluster, 'init', 'Write the configuration files and systemd units of a cluster that loses nothing.', {
    notes: `Nothing is started, and no machine is contacted. With --acl the passwords are GANTRY_ADMIN_PASSWORD and
GANTRY_CLUSTER_SECRET of the environment, or else random.`,
    failsIf: 'a server would refuse a setting, or the files cannot be written',
    examples: [
      'gantry cluster init --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --acl',
      'gantry cluster init --hosts a1,a2,a3,b1,b2,b3 --controllers c1,c2,c3 --set gantryKeepConsumedHours=168',
    ],
  })
    .requiredOption('--hosts <hosts>', 'the machines of the brokers, with commas; neighbours form a group', list)
    .option('--replicas <count>', 'brokers in each group', wholeNumber, 3)
    .option('--controllers <hosts>', 'the machines of name servers and controllers (default: the first three)', list)
    .option('--out <directory>', 'write a folder for each machine here', 'gantry-cluster')
    .option('--only <host>', "write only this machine's files, straight into that directory")
    .option('--force', 'overwrite files in that directory')
    .option('--store <path>', 'the absolute path at which each machine keeps its data', path, '/var/lib/gantry')
    .option('--listen <address>', "listen on this address, such as 0.0.0.0 (default: each machine's own)")
    .option('--port <port>', 'port of the brokers; replicas use the next one', wholeNumber, 10_911)
    .option('--namesrv-port <port>', 'port of the name servers', wholeNumber, 9876)
    .option('--controller-port <port>', 'port of the controllers', wholeNumber, 9878)
    .option('--proxy-port <port>', 'port of the proxies', wholeNumber, 8081)
    .option('--metrics-port <port>', 'serve metrics and health checks on this port and the next two', wholeNumber)
    .option('--acl', 'let all servers demand a login')
    .option('--tls <path>', 'demand TLS, with tls.crt, tls.key and ca.crt from this folder of each machine', path)
    .option('--set <key=value>', 'one more setting for the servers that know it; may be repeated', setting)
    .action(async (options: InitOptions) => {
      const { initCluster } = await import('../cluster-init/cluster-init.ts');
      initCluster(options, process.env);
    });
}

function list(text: string): string[] {
  return text.match(/[^\s,;]+/g) ?? [];
}

function path(text: string): string {
  if (!/^[^\p{Cc}]+$/u.test(text)) throw new InvalidArgumentError('It must be a path.');
  return text.replace(/(?<=.)\/+$/, '');
}

function setting(text: string, earlier: Record<string, string> = {}): Record<string, string> {
  const [, key, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('It must be KEY=VALUE.');
  return { ...earlier, [key]: value! };
}
