// Turns the tls.* settings of a server, and its tls.properties, into a Tls.
//
// If a trust file has several authorities, the finding `certificate-expires` concerns the authority that issued the
// server's own certificate, or else the authority that expires last.

import type { SecureVersion } from 'node:tls';
import { decodeProperties, Settings, TLS_SETTINGS } from '../common/config/index.ts';
import { GantryError } from '../common/index.ts';
import { type DiskDependencies, readWhole } from '../io/index.ts';
import { Tls, type TlsConfig, type TlsMode, type TlsPaths } from '../remoting/index.ts';
import { listOf, notAllowed } from './auth-config.ts';

const VERSIONS: readonly SecureVersion[] = ['TLSv1.2', 'TLSv1.3'];

/** @throws GantryError CONFIG_FILE or CONFIG_VALUE */
export function tlsOf(settings: Settings | undefined, { clock, fs, logger }: DiskDependencies): Tls {
  const read = (path: string): string => {
    const bytes = readWhole(fs, path);
    if (bytes === undefined) throw new GantryError('CONFIG_FILE', `TLS needs ${path}, but there is no such file`);
    return decodeProperties(bytes).text;
  };
  if (settings === undefined) return new Tls({}, { clock, logger, read });
  const path = settings.text('tls.config.file');
  // A server that runs without a configuration file doesn't read the machine's default tls.properties.
  const hasFile = path !== undefined && (settings.isGiven('tls.config.file') || (settings.file && fs.stat(path)));
  const overrides = TLS_SETTINGS.settings
    .filter(({ key }) => settings.isGiven(key))
    .map(({ key }) => ({ key, value: settings.text(key) ?? '', from: settings.origin(key) }));
  const tls = new Settings({
    tables: [TLS_SETTINGS],
    file: hasFile ? { path, text: read(path) } : undefined,
    overrides,
  });
  for (const warning of tls.warnings) logger.warn(warning);
  const config = configOf(tls, settings.knows('useTLS') && settings.value('useTLS') === true);
  if (config.clientAuth === 'require' && config.mode !== 'enforcing') {
    logger.warn(
      'clients without TLS need no certificate: remove tls.server.mode, or set it to enforcing, to keep them out',
    );
  }
  return new Tls(config, { clock, logger, read });
}

function configOf(tls: Settings, useTls: boolean): TlsConfig {
  const flag = (key: string, fallback: boolean): boolean => (tls.isGiven(key) ? tls.value(key) === true : fallback);
  const clientAuth = tls.value('tls.server.need.client.auth') as NonNullable<TlsConfig['clientAuth']>;
  // A client without TLS shows no certificate.
  const impliesTls = clientAuth === 'require' && !tls.isGiven('tls.server.mode');
  const mode = impliesTls ? 'enforcing' : (tls.value('tls.server.mode') as TlsMode);
  const server = pathsOf(tls, 'tls.server');
  const named = pathsOf(tls, 'tls.client');
  // Outgoing connections trust what the server trusts. Servers without a key make up their certificates, which no
  // authority has signed.
  const client = { ...named, trustCertPath: named.trustCertPath ?? (server.keyPath && server.trustCertPath) };
  const checksClients = flag('tls.server.authClient', true) && server.trustCertPath !== undefined;
  if (clientAuth === 'require' && !checksClients) {
    const advice = 'any certificate would pass; set tls.server.trustCertPath and tls.server.authClient=true';
    throw notAllowed(tls, 'tls.server.need.client.auth', advice);
  }
  if (mode === 'enforcing' && server.keyPath === undefined && tls.value('tls.test.mode.enable') === false) {
    throw notAllowed(tls, 'tls.test.mode.enable', 'set tls.server.keyPath and tls.server.certPath, too');
  }
  return {
    mode,
    server,
    clientAuth: checksClients ? clientAuth : 'none',
    outgoing: useTls || flag('tls.enable', mode === 'enforcing'),
    client: client.keyPath === undefined && checksClients ? { ...server, trustCertPath: client.trustCertPath } : client,
    authServer: flag('tls.client.authServer', client.trustCertPath !== undefined),
    limits: { ...versionsOf(tls), ciphers: listOf(tls.text('tls.ciphers')).map(opensslName).join(':') || undefined },
  };
}

function pathsOf(tls: Settings, side: string): TlsPaths {
  const [keyPath, certPath, keyPassword, trustCertPath] = ['keyPath', 'certPath', 'keyPassword', 'trustCertPath'].map(
    (name) => tls.text(`${side}.${name}`),
  );
  if (keyPath && !certPath) throw notAllowed(tls, `${side}.keyPath`, `set ${side}.certPath, too`);
  if (certPath && !keyPath) throw notAllowed(tls, `${side}.certPath`, `set ${side}.keyPath, too`);
  return { keyPath, certPath, keyPassword, trustCertPath };
}

/** Versions before TLSv1.2 are ignored if the setting lists them. */
function versionsOf(tls: Settings): NonNullable<TlsConfig['limits']> {
  const names = listOf(tls.text('tls.protocols'));
  if (names.length === 0) return {};
  const versions = VERSIONS.filter((version) => names.includes(version));
  if (versions.length === 0) throw notAllowed(tls, 'tls.protocols', 'use TLSv1.2, TLSv1.3 or both');
  return { minVersion: versions[0], maxVersion: versions.at(-1) };
}

/** Java's TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 is OpenSSL's ECDHE-RSA-AES128-GCM-SHA256. TLS 1.3 has one spelling. */
function opensslName(cipher: string): string {
  if (!cipher.includes('_WITH_')) return cipher;
  return cipher.replace(/^TLS_(RSA_)?|WITH_|CBC_|(?<=POLY1305)_SHA256|(?<=AES)_/g, '').replaceAll('_', '-');
}
