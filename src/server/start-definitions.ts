// Applies the file of `gantry start --definitions` to the brokers of that start.

import { createReadStream } from 'node:fs';
import { credentialsIn, innerCredentials, tlsOf } from '../auth/index.ts';
import type { Master } from '../client/definitions/index.ts';
import type { Settings } from '../common/config/index.ts';
import { GantryError, isSlaveRole, type Logger, loggedFindings, systemClock, waitFor } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { EnvironmentVariables } from './server-settings.ts';

/** `nameServer` is that of this process, and `names` are its broker groups. */
type ApplyDefinitions = (nameServer: string, names: readonly string[], logger: Logger) => Promise<void>;

const MAX_ELECTION_MS = 60_000;

/** Checks the file before anything is opened. @throws GantryError CONFIG_FILE */
export async function planDefinitions(
  path: string | undefined,
  settings: Settings,
  environment: EnvironmentVariables,
): Promise<ApplyDefinitions | undefined> {
  if (path === undefined) return undefined;
  const { applyFile, changeText, loadDefinitions } = await import('../client/definitions/index.ts');
  const { AdminRequests, routesAt } = await import('../client/index.ts');
  const { MASTER_ID, RemotingClient } = await import('../remoting/index.ts');
  const entries = await loadDefinitions(path, { fs: nodeFileSystem, environment, stream: createReadStream });
  if (isSlaveRole(settings.value('brokerRole'))) {
    throw new GantryError('CONFIG_VALUE', '--definitions needs a master; a slave copies what its master has');
  }
  return async (nameServer, names, logger) => {
    const deps = { clock: systemClock, logger, findings: loggedFindings(logger) };
    const credentials =
      innerCredentials(settings) ?? credentialsIn(settings, 'initAuthenticationUser', 'username', 'password');
    const client = new RemotingClient({ ...deps, credentials, tls: tlsOf(settings, { ...deps, fs: nodeFileSystem }) });
    const requests = new AdminRequests((...request) => client.invoke(...request));
    let masters: Master[] = [];
    const areElected = async (): Promise<boolean> => {
      const { brokers } = await routesAt(requests, nameServer);
      masters = brokers.filter(({ brokerId, brokerName }) => brokerId === MASTER_ID && names.includes(brokerName));
      return masters.length === names.length;
    };
    // A laptop has none of the brokers that a file from production names, and still needs their topics.
    const isAlone = settings.text('namesrvAddr') === undefined;
    const placed = entries.map((entry) =>
      isAlone && !entry.brokers?.some((name) => names.includes(name)) ? { ...entry, brokers: undefined } : entry,
    );
    try {
      if (!(await waitFor(systemClock, areElected, { limitMs: MAX_ELECTION_MS, everyMs: 100 }))) {
        throw new GantryError('NO_ROUTE', `${path} cannot be applied, since a broker group has no master`);
      }
      const scope = { requests, masters, nowMs: systemClock.now(), caller: credentials?.accessKey };
      const { changes, risks } = await applyFile(scope, placed);
      for (const risk of risks) logger.warn(risk);
      for (const change of changes) logger.info(`${path}: ${changeText(change)}`);
    } finally {
      await client.close();
    }
  };
}
