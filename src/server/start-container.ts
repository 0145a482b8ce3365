// Runs `gantry container`: RocketMQ's broker container. Each broker has its own configuration file, and mqadmin adds
// and removes brokers while the others run.

import { guardChanges, securityPolicy } from '../auth/index.ts';
import { systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { RemotingServer, serverOptionsOf } from '../remoting/index.ts';
import { formatAddress } from './advertised-address.ts';
import { BrokerContainer, configPaths, Supervisor } from './container/index.ts';
import { checkListening, listenHost } from './open-broker.ts';
import { run } from './run-server.ts';
import { type ContainerOptions, containerSettings, type EnvironmentVariables, printed } from './server-settings.ts';
import { ExitCode } from './terminal/index.ts';

const STOP_GRACE_MS = 1_000;

export async function startContainer(options: ContainerOptions, environment: EnvironmentVariables): Promise<number> {
  const settings = containerSettings(options);
  if (printed(settings, options)) return ExitCode.OK;
  // Without a file, listen only locally: there is no access control.
  const host = settings.file === undefined && options.host === undefined ? '127.0.0.1' : listenHost(settings);
  await checkListening(settings, host, '--port');
  return run(options, [settings], async (running, logger) => {
    const deps = { clock: systemClock, logger };
    const policy = securityPolicy(settings, { ...deps, fs: nodeFileSystem });
    const server = new RemotingServer({ ...deps, tls: policy.tls, ...serverOptionsOf(settings) });
    guardChanges(server, { policy, host, name: 'container', ...deps });
    const supervisor = new Supervisor({ logLevel: options.logLevel }, deps);
    const container = new BrokerContainer(settings, {
      supervisor,
      environment,
      logger,
      strict: options.strict ?? false,
    });
    running.push(
      () => container.stop(),
      () => supervisor.stopState,
    );
    await container.add(configPaths(settings.text('brokerConfigPaths') ?? ''));
    container.serve(server);
    running.push(() => server.close(STOP_GRACE_MS));
    const port = await server.listen(host, settings.number('listenPort'));
    return { namesrv: undefined, broker: undefined, container: formatAddress(host, port), members: supervisor.lines };
  });
}
