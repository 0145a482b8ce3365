// Starts a controller, by itself or inside a name server.

import { homedir } from 'node:os';
import { resolve } from 'node:path';
import type { Controller } from '../cluster/controller/index.ts';
import { type Override, readNamesrvSettings, type Settings } from '../common/config/index.ts';
import { type FailStop, GantryError, type Logger, systemClock, systemRandom } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { ControllerMetrics, withCertificates } from '../monitoring/metrics/index.ts';
import { splitAddress } from '../remoting/index.ts';
import { formatAddress, listenAddress } from './advertised-address.ts';
import { defaultFolder } from './data-folder.ts';
import type { StopSteps } from './running.ts';
import { type ServerOptions, settingsInput, withJvmOptions } from './server-settings.ts';
import { openMonitoring } from './start-monitoring.ts';

/**
 * A controller is ready once it has joined its group, so that the next one may restart. If there is no quorum for this
 * long, it counts as ready too, because the other servers of its machine wait for that.
 */
const JOIN_MS = 30_000;

export interface ControllerCommandOptions extends ServerOptions {
  store?: string;
}

/** Without a file, the controller is a group of one on this machine. @throws as `readNamesrvSettings`. */
export function controllerSettings(options: ControllerCommandOptions): Settings {
  const { configFile, host, port, store } = options;
  const overrides: Override[] = [];
  const add = (key: string, value: string | undefined, from: string) => value && overrides.push({ key, value, from });
  if (configFile === undefined) {
    if (host === '0.0.0.0' || host === '::') {
      throw new GantryError(
        'CONFIG_VALUE',
        `--host ${host}: brokers are told this address, so name one that they reach`,
      );
    }
    add('controllerDLegerPeers', `n0-${formatAddress(host ?? '127.0.0.1', Number(port ?? 9878))}`, '--host and --port');
    add('controllerDLegerSelfId', 'n0', 'the default');
    add('controllerStorePath', store ?? defaultFolder('./gantry-controller', 'controller'), '--store');
  } else {
    if (port !== undefined) {
      throw new GantryError('CONFIG_VALUE', `--port: set it in the list of peers in ${configFile}`);
    }
    add('bindAddress', host, '--host');
    add('controllerStorePath', store, '--store');
  }
  return withJvmOptions(readNamesrvSettings)(settingsInput(options, overrides));
}

/** `tlsSettings` are those of the brokers beside a controller that has none of its own. */
export async function openController(
  settings: Settings,
  running: StopSteps,
  logger: Logger,
  failStop: FailStop,
  tlsSettings?: Settings,
): Promise<Controller> {
  const { Controller, folderOf, planGroup } = await import('../cluster/controller/index.ts');
  const fallback = defaultFolder(`${homedir()}/${settings.text('controllerType')}Controller`, 'controller');
  const storePath = resolve(settings.text('controllerStorePath') ?? fallback);
  const folder = folderOf(storePath, planGroup(settings));
  // A controller has no messages, so the mode of its folder is left to the umask.
  const { lockForWriting } = await import('../store/index.ts');
  running.push(lockForWriting(nodeFileSystem, { storePathRootDir: folder, gantryStoreReadableByOthers: true }, logger));
  const given = settings.isGiven('bindAddress') ? settings.text('bindAddress') : undefined;
  const host = given && listenAddress(given);
  const metrics = settings.value('metricsExporterType') === 'DISABLE' ? undefined : new ControllerMetrics();
  const controller = await Controller.start({
    settings,
    tlsSettings,
    storePath,
    host,
    events: metrics,
    deps: { fs: nodeFileSystem, clock: systemClock, random: systemRandom, logger, failStop },
  });
  running.push(() => controller.stop());
  const joinEndMs = systemClock.monotonic() + JOIN_MS;
  running.checks?.push(() => {
    const isJoining = controller.metadata.controllerLeaderId === undefined && systemClock.monotonic() < joinEndMs;
    return controller.failure ?? (isJoining ? 'the controller knows no leader yet' : undefined);
  });
  if (metrics !== undefined) {
    const monitoring = await openMonitoring(settings, host ?? splitAddress(controller.address).host, running, logger);
    running.push(() => monitoring.unwatch());
    await monitoring.watch(
      withCertificates(metrics.sourceFor(controller), controller.tls),
      undefined,
      () => controller.failure,
    );
  }
  return controller;
}
