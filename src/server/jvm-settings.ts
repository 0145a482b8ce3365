// Turns options of the JVM into settings of a server.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { nearMiss, type Override, Settings, TLS_SETTINGS } from '../common/config/index.ts';
import { GantryError } from '../common/index.ts';
import { JVM_VARIABLES, type JvmOption } from './jvm-options.ts';
import { readSettingsFile } from './settings-file.ts';

type Options = ReadonlyMap<string, JvmOption>;

const TLS_FILE = 'tls.config.file';
const AS_ROCKETMQ = "RocketMQ's default";
/** RocketMQ takes these from the JVM alone. For all other keys, tls.properties overrules an option. */
const NOT_FROM_TLS_FILE: readonly string[] = ['tls.server.mode', 'tls.enable'];

/**
 * Returns what the options add to `own`, the settings from a server's file and command line.
 * @throws GantryError CONFIG_VALUE if an option contradicts a file, since either may be the one that protects.
 */
export function jvmOverrides(own: Settings, options: Options, asRocketMq: boolean): Override[] {
  return [...tlsOverrides(own, options, asRocketMq), ...(asRocketMq ? scriptDefaults(own, options) : [])];
}

/** A server without TLS settings of its own shares those of the broker beside it, which has the JVM's options too. */
export function hasOwnTlsSettings(settings: Settings): boolean {
  const shared: readonly string[] = [...JVM_VARIABLES, AS_ROCKETMQ];
  return TLS_SETTINGS.settings.some(({ key }) => settings.isGiven(key) && !shared.includes(settings.origin(key)));
}

export function tlsOptionsIn(options: Options): Override[] {
  return TLS_SETTINGS.settings.flatMap(({ key }) => (options.has(key) ? { key, ...options.get(key)! } : []));
}

/**
 * Returns a warning for each option that only looks like a TLS setting.
 * @throws GantryError CONFIG_VALUE for a misspelt one, which would leave the server unprotected.
 */
export function warningsOfUnknownTls(options: Options): string[] {
  const unknown = [...options].filter(
    ([name]) => /^tls/i.test(name) && !TLS_SETTINGS.settings.some(({ key }) => key === name),
  );
  const misses = unknown.flatMap(([key, { value, from }]) => nearMiss({ key, value }, from, [TLS_SETTINGS]) ?? []);
  if (misses.length > 0) throw new GantryError('CONFIG_VALUE', misses.join('; '));
  return unknown.map(([name, { from }]) => `-D${name} (${from}) is not a TLS setting, and has no effect`);
}

function tlsOverrides(own: Settings, options: Options, asRocketMq: boolean): Override[] {
  const given = tlsOptionsIn(options);
  if (given.length === 0 && !asRocketMq) return [];
  const ofJvm = new Settings({ tables: [TLS_SETTINGS], overrides: given });
  const path = (own.isGiven(TLS_FILE) ? own : ofJvm).text(TLS_FILE);
  const file = path !== undefined && existsSync(path) ? readSettingsFile(path) : undefined;
  const ofTlsFile = new Settings({ tables: [TLS_SETTINGS], file });
  const overrides: Override[] = [];
  for (const option of given) {
    const { key } = option;
    if (own.isGiven(key)) expectSame(key, ofJvm, own);
    else if (!ofTlsFile.isGiven(key) || key === TLS_FILE) overrides.push(option);
    else if (NOT_FROM_TLS_FILE.includes(key)) expectSame(key, ofJvm, ofTlsFile);
  }
  // Otherwise a server without a configuration file would not read the default tls.properties, as RocketMQ does.
  if (file !== undefined && !own.isGiven(TLS_FILE) && !ofJvm.isGiven(TLS_FILE)) {
    overrides.push({ key: TLS_FILE, value: file.path, from: AS_ROCKETMQ });
  }
  return overrides;
}

function expectSame(key: string, ofJvm: Settings, other: Settings): void {
  if (ofJvm.value(key) === other.value(key)) return;
  const line = `${key}=${ofJvm.setting(key).isHidden ? '…' : ofJvm.value(key)}`;
  throw new GantryError(
    'CONFIG_VALUE',
    `-D${line} (${ofJvm.origin(key)}) contradicts ${other.origin(key)}: write ${line} there, or remove the option`,
  );
}

function scriptDefaults(own: Settings, options: Options): Override[] {
  const domain = options.get('rocketmq.namesrv.domain');
  const subGroup = options.get('rocketmq.namesrv.domain.subgroup');
  const defaults = {
    storePathRootDir: { value: `${homedir()}/store`, from: AS_ROCKETMQ },
    rmqAddressServerDomain: domain,
    rmqAddressServerSubGroup: subGroup,
    // A proxy would prefer this setting to its addresses, but the option only stands in for them.
    namesrvDomain: own.isGiven('namesrvAddr') ? undefined : domain,
    namesrvDomainSubgroup: subGroup,
  };
  return Object.entries(defaults).flatMap(([key, option]) =>
    option !== undefined && own.knows(key) && !own.isGiven(key) ? { key, ...option } : [],
  );
}
