// Checks and parses the settings of access control. RocketMQ calls this AuthConfig.

import type { Settings } from '../common/config/index.ts';
import { GantryError } from '../common/index.ts';
import type { Credentials } from '../remoting/index.ts';
import { isAddressRange } from '../remoting/index.ts';
import { parseObject, textIn } from './fields.ts';

/** One of the two checks: who the caller is, or what the caller may do. */
export interface Stage {
  readonly enabled: boolean;
  /** Whether the user has written this switch. Otherwise it follows the other one, or in a proxy the brokers. */
  readonly isGiven: boolean;
  /** Request codes and full names of gRPC requests that skip the check. */
  readonly whitelist: ReadonlySet<string>;
}

export interface AuthConfig {
  /** Whether either check is on. */
  readonly enabled: boolean;
  readonly authentication: Stage;
  readonly authorization: Stage;
  /** After one good signature, a connection is trusted for this many ms. With 0, every signature is checked. */
  readonly statefulMs: number;
  /** The time in a gRPC signature may differ from ours by this many ms. 0 allows any time. */
  readonly signatureAgeMs: number;
  readonly trustedProxies: readonly string[];
}

/**
 * Gantry does the work of RocketMQ's built-in classes. Each key is the end of a setting's name, such as `Provider` in
 * authenticationProvider. Its value is a pattern for the beginning of the class names that this setting may have.
 */
const BUILT_IN = { Provider: 'Default', MetadataProvider: '(Local|Proxy)', Strategy: '(Stateless|Stateful)' };

/** Without settings, access control is off. @throws GantryError CONFIG_VALUE or CONFIG_UNSUPPORTED */
export function authConfigOf(settings: Settings | undefined): AuthConfig {
  if (settings === undefined) {
    const off = { enabled: false, isGiven: false, whitelist: new Set<string>() };
    return {
      enabled: false,
      authentication: off,
      authorization: off,
      statefulMs: 0,
      signatureAgeMs: 0,
      trustedProxies: [],
    };
  }
  const isStateful = settings.text('authenticationStrategy')?.includes('Stateful');
  const authentication = stageOf(settings, 'authentication', 'authorization');
  const authorization = stageOf(settings, 'authorization', 'authentication');
  return {
    enabled: authentication.enabled || authorization.enabled,
    authentication,
    authorization,
    statefulMs: isStateful ? 1000 * settings.number('statefulAuthenticationCacheExpiredSecond') : 0,
    signatureAgeMs: 1000 * settings.number('gantrySignatureMaxAgeSecond'),
    trustedProxies: rangesIn(settings, 'gantryTrustedProxies'),
  };
}

/** Returns whether access control is turned on by a setting of RocketMQ 4.x. */
export function hasOldSwitch(settings: Settings): boolean {
  return ['aclEnable', 'enableACL'].some((key) => settings.knows(key) && settings.value(key) === true);
}

/** Each check implies the other, since permissions mean nothing without passwords, and rules must hold. */
function stageOf(settings: Settings, stage: string, other: string): Stage {
  const isWritten = settings.isGiven(`${stage}Enabled`);
  const enabled = settings.value(`${isWritten ? stage : other}Enabled`) === true || hasOldSwitch(settings);
  const isGiven = isWritten || hasOldSwitch(settings);
  for (const [suffix, prefix] of enabled ? Object.entries(BUILT_IN) : []) {
    const key = stage + suffix;
    const name = settings.text(key);
    if (name === undefined || new RegExp(`^(org\\.apache\\.rocketmq\\..*)?${prefix}${key}$`, 'i').test(name)) continue;
    const why = "Gantry cannot load Java classes; remove the setting to use RocketMQ's built-in behaviour";
    throw new GantryError('CONFIG_UNSUPPORTED', `${key}=${name} (${settings.origin(key)}) is not supported: ${why}`);
  }
  return { enabled, isGiven, whitelist: new Set(listOf(settings.text(`${stage}Whitelist`))) };
}

export function rangesIn(settings: Settings, key: string): string[] {
  const ranges = listOf(settings.text(key));
  if (ranges.every(isAddressRange)) return ranges;
  throw notAllowed(settings, key, 'use IP addresses or ranges such as 10.0.0.0/8, with commas');
}

export function listOf(text: string | undefined): string[] {
  return (text ?? '').split(/[\s,;]+/).filter((item) => item !== '');
}

/** Returns the user with which this server signs its own requests. @throws GantryError CONFIG_VALUE */
export function innerCredentials(settings: Settings | undefined): Credentials | undefined {
  return settings && credentialsIn(settings, 'innerClientAuthenticationCredentials', 'accessKey', 'secretKey');
}

/** Reads a setting that holds a name and a password as JSON. @throws GantryError CONFIG_VALUE */
export function credentialsIn(settings: Settings, key: string, name: string, secret: string): Credentials | undefined {
  const text = settings.text(key);
  if (text === undefined) return undefined;
  try {
    const json = parseObject(text);
    const credentials = { accessKey: textIn(json, name), secretKey: textIn(json, secret) };
    if (credentials.accessKey.trim() !== '' && credentials.secretKey.trim() !== '') return credentials;
  } catch {
    // The parser's message could quote the password.
  }
  throw notAllowed(settings, key, `use {"${name}":"NAME","${secret}":"PASSWORD"}`);
}

export function notAllowed(settings: Settings, key: string, advice: string): GantryError {
  return new GantryError('CONFIG_VALUE', `${key} (${settings.origin(key)}) is not allowed: ${advice}`);
}
