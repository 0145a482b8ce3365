// Chooses the settings with which the restored files are built. They must be the broker's, or it refuses the files.

import { BROKER_TABLES, EXPIRY_SETTINGS, Settings } from '../../common/config/index.ts';
import { GantryError } from '../../common/index.ts';
import { defaultSettings, type StoreSettings } from '../../offline/index.ts';
import type { Manifest } from '../format/index.ts';

export interface RestoreSettings {
  readonly store: StoreSettings;
  /**
   * The settings that the broker's configuration file must contain. It is empty if the settings came from such a file.
   */
  readonly needed: Readonly<Record<string, string>>;
}

/**
 * `given` has the settings of the broker that will run on the store. Without it, the manifest's settings are used.
 * @throws GantryError CONFIG_VALUE
 */
export function settingsFor(
  root: string,
  manifest: Manifest,
  given: Partial<StoreSettings> | undefined,
): RestoreSettings {
  const defaults = defaultSettings(root);
  const ofLog = {
    mappedFileSizeCommitLog: manifest.fileSize,
    enableDLegerCommitLog: manifest.entriesFrom !== undefined,
  };
  if (given !== undefined) {
    const store = { ...defaults, ...given, storePathRootDir: root };
    for (const [key, value] of Object.entries(ofLog)) {
      if (store[key as keyof typeof ofLog] === value) continue;
      throw new GantryError('CONFIG_VALUE', `the log in the bucket needs ${key}=${value} in the broker's file`);
    }
    return { store, needed: {} };
  }
  const known = new Settings({ tables: BROKER_TABLES });
  // Settings that are paths are dropped: a backup must never decide where files are written.
  const overrides = Object.entries({ ...manifest.settings, ...ofLog, brokerName: manifest.brokerName })
    .concat([['brokerClusterName', manifest.cluster]])
    .filter(([key]) => known.knows(key) && !key.includes('Path'))
    .map(([key, value]) => ({ key, value: String(value), from: 'the backup' }));
  const settings = new Settings({ tables: BROKER_TABLES, overrides });
  const store = settings.fill(defaults);
  if (store.enableDLegerCommitLog && !/^[\w.-]+$/.test(store.dLegerSelfId ?? '')) {
    throw new GantryError('CONFIG_VALUE', "this is the log of a DLedger group; name the member's broker.conf with -c");
  }
  const needed = overrides.filter(
    ({ key }) => key === 'brokerName' || EXPIRY_SETTINGS.includes(key) || settings.value(key) !== known.value(key),
  );
  return { store, needed: Object.fromEntries(needed.map(({ key, value }) => [key, value])) };
}
