// Derives from a server's settings whom its ports serve, and how it signs and encrypts its own connections. Every
// listener and every outgoing connection asks this policy, so that one protection covers all ports. Only a value that
// the user has written opens a port again.

import type { Settings } from '../common/config/index.ts';
import type { DiskDependencies } from '../io/index.ts';
import type { Credentials, Tls } from '../remoting/index.ts';
import { type AuthConfig, authConfigOf, credentialsIn, innerCredentials, notAllowed, rangesIn } from './auth-config.ts';
import { tlsOf } from './tls-settings.ts';

/**
 * Who counts as a replica. `proof` asks for a login, a signature or a named certificate. `members` also takes the address
 * of a member of the group, because Java brokers can give no proof on these ports.
 */
export type ReplicaGate = 'anybody' | 'members' | 'proof';

/** Protects haListenPort, DLedger's port, and the Raft messages of controllers. */
export interface ReplicaPolicy {
  readonly gate: ReplicaGate;
  /** If there are any, only these addresses may connect at all. */
  readonly addresses: readonly string[];
  /** Whether haListenPort requires TLS. */
  readonly encrypts: boolean;
  /** Each subject is a list of attributes such as `CN=broker-0`, all of which a certificate must have. */
  readonly subjects: ReadonlyArray<readonly string[]>;
  readonly authorityPath: string | undefined;
}

export interface SecurityPolicy {
  /** The checks of a broker, a proxy and a dashboard. */
  readonly auth: AuthConfig;
  /** The user with which this server signs its own requests. */
  readonly inner: Credentials | undefined;
  /** The user of initAuthenticationUser. */
  readonly admin: Credentials | undefined;
  readonly tls: Tls;
  /** Whether a name server, a controller or a container takes a change only if it is signed. */
  readonly requiresSignatures: boolean;
  readonly replicas: ReplicaPolicy;
}

const SIGNATURES = 'gantrySignatureRequired';
const LOGIN = 'gantryHaLoginRequired';
export const SUBJECTS = 'gantryHaTrustedSubjects';
export const AUTHORITY = 'gantryHaTrustCertPath';

/**
 * Without settings, nothing is protected. `tlsSettings` are those of the broker beside a server that has none of its own.
 * @throws GantryError CONFIG_FILE, CONFIG_VALUE or CONFIG_UNSUPPORTED
 */
export function securityPolicy(
  settings: Settings | undefined,
  deps: DiskDependencies,
  tlsSettings: Settings | undefined = settings,
): SecurityPolicy {
  const tls = tlsOf(tlsSettings, deps);
  const auth = authConfigOf(settings?.knows('authenticationEnabled') ? settings : undefined);
  const inner = innerCredentials(settings);
  for (const key of [SIGNATURES, LOGIN]) {
    if (inner !== undefined || written(settings, key) !== true) continue;
    throw notAllowed(settings!, key, 'set innerClientAuthenticationCredentials as on the other servers, too');
  }
  const policy = {
    auth,
    inner,
    admin: settings && credentialsIn(settings, 'initAuthenticationUser', 'username', 'password'),
    tls,
    requiresSignatures: settings !== undefined && requiresSignatures(settings),
  };
  return { ...policy, replicas: replicaPolicy(settings, policy) };
}

/** A server that knows the inner user requires signatures, since all other servers can then give one. */
export function requiresSignatures(settings: Settings): boolean {
  return settings.knows(SIGNATURES) && (written(settings, SIGNATURES) ?? innerCredentials(settings) !== undefined);
}

/** Returns a switch as the user has written it, or undefined. */
function written(settings: Settings | undefined, key: string): boolean | undefined {
  return settings?.isGiven(key) ? settings.value(key) === true : undefined;
}

function replicaPolicy(settings: Settings | undefined, policy: Omit<SecurityPolicy, 'replicas'>): ReplicaPolicy {
  const { auth, inner, requiresSignatures, tls } = policy;
  const addresses = settings?.isGiven('gantryHaAllowedAddresses') ? rangesIn(settings, 'gantryHaAllowedAddresses') : [];
  const encrypts = written(settings, 'gantryHaTlsEnable') ?? tls.mode === 'enforcing';
  const subjects = settings === undefined ? [] : subjectsIn(settings);
  const authorityPath = settings?.text(AUTHORITY);
  const namesCertificates = subjects.length > 0 || authorityPath !== undefined;
  const clientAuth = tls.config.clientAuth ?? 'none';
  if (namesCertificates && clientAuth === 'none') {
    const advice = 'no peer is asked for a certificate; set tls.server.need.client.auth and tls.server.trustCertPath';
    throw notAllowed(settings!, authorityPath === undefined ? SUBJECTS : AUTHORITY, advice);
  }
  const gate = (): ReplicaGate => {
    const asksForProof = written(settings, LOGIN) ?? written(settings, SIGNATURES);
    if (namesCertificates || asksForProof === true) return 'proof';
    if (asksForProof === false || !(auth.enabled || requiresSignatures)) return 'anybody';
    // No Java broker can replicate over mutual TLS, so none needs to be admitted by its address.
    if (auth.enabled && encrypts && clientAuth === 'require' && inner !== undefined) return 'proof';
    return addresses.length > 0 ? 'anybody' : 'members';
  };
  return { gate: gate(), addresses, encrypts, subjects, authorityPath };
}

/** Semicolons separate subjects, and commas their attributes. A comma inside a value is written `\,`. */
function subjectsIn(settings: Settings): string[][] {
  const texts = (settings.text(SUBJECTS) ?? '').split(';').filter((text) => text.trim() !== '');
  const subjects = texts.map((text) => text.split(/(?<!\\),/).map((one) => one.trim().replace(/\s*=\s*/, '=')));
  if (subjects.flat().every((attribute) => /^[\w.]+=./.test(attribute))) return subjects;
  throw notAllowed(settings, SUBJECTS, 'use subjects such as CN=broker-0,O=Shop, with a semicolon between two');
}
