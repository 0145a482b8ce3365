// Reads the key and certificates of one side of a TLS connection. They are read again while the process runs.

import { X509Certificate } from 'node:crypto';
import type * as tls from 'node:tls';
import type { SecureContext, SecureContextOptions } from 'node:tls';
import { type BaseDependencies, errorText, GantryError, timeText } from '../common/index.ts';
import { readableKey } from './tls-keys.ts';

/** The paths of PEM files. */
export interface TlsPaths {
  readonly keyPath?: string | undefined;
  readonly keyPassword?: string | undefined;
  readonly certPath?: string | undefined;
  /** One of the certificates in this file must have signed the peer's certificate. */
  readonly trustCertPath?: string | undefined;
}

export interface TlsDependencies extends BaseDependencies {
  /** Returns the text of a file, or throws. It is needed only if paths are given. */
  readonly read?: (path: string) => string;
}

export interface LoadedTls {
  /** The content of the files, kept to notice a change. */
  readonly given: SecureContextOptions;
  /** The same content, in the form that Node takes. */
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
}

/** When the certificates of a file stop working. */
export interface Expiry {
  readonly path: string;
  readonly atMs: number;
}

/** The files are read again when a new connection needs them, but at most once in this time. */
const RELOAD_MS = 1_000;
const CERTIFICATES = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
/** The bytes that `openssl x509 -addtrust serverAuth -addtrust clientAuth` appends to a certificate. */
const TRUSTED_FOR_TLS = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex');

/** Loads node:tls on first use. Most processes never need it. */
export function nodeTls(): typeof tls {
  return process.getBuiltinModule('node:tls');
}

/** Returns the certificates of a PEM text. @throws if one of them is damaged. */
export function certificatesIn(pem: string): X509Certificate[] {
  return (pem.match(CERTIFICATES) ?? []).map((one) => new X509Certificate(one));
}

/**
 * Marks a certificate of a trust file as trusted for TLS. Java trusts each such certificate, even an intermediate one.
 * OpenSSL demands a chain up to a root, unless a certificate on the way has this mark. The option
 * allowPartialTrustChain would do the same, but Node's servers don't take it.
 */
function asAnchor(pem: string): string {
  const { issuer, raw, subject } = new X509Certificate(pem);
  if (issuer === subject) return pem;
  const lines = Buffer.concat([raw, TRUSTED_FOR_TLS])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n');
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
}

export class TlsFiles {
  readonly #paths: TlsPaths;
  readonly #base: SecureContextOptions;
  readonly #deps: TlsDependencies;
  #loaded: LoadedTls;
  #readAt: number;
  #lastFailure = '';

  /** `base` holds the options that don't come from files. @throws GantryError CONFIG_FILE */
  constructor(paths: TlsPaths, base: SecureContextOptions, deps: TlsDependencies) {
    this.#paths = paths;
    this.#base = base;
    this.#deps = deps;
    this.#readAt = deps.clock.monotonic();
    this.#loaded = this.#load(this.#read());
    // Clients that don't check certificates still work, so this doesn't prevent the start.
    const fault = this.#dateFault(this.#loaded.options);
    if (fault !== undefined) deps.logger.warn(`${fault}: peers that check it will not connect`);
  }

  /** Returns the newest usable content. It is the same object until a file changes. */
  current(): LoadedTls {
    const now = this.#deps.clock.monotonic();
    if (now - this.#readAt >= RELOAD_MS) {
      this.#readAt = now;
      this.#reload();
    }
    return this.#loaded;
  }

  /**
   * A chain ends with its first certificate to expire. A trust file may hold authorities that nobody uses, so only those
   * count that have signed one of `own`, if there are any, and of them the last.
   */
  expiries(own: readonly X509Certificate[]): Expiry[] {
    const { certPath, trustCertPath } = this.#paths;
    const { ca, cert } = this.current().given;
    const ends = (list: readonly X509Certificate[]): number[] => list.map(({ validTo }) => Date.parse(validTo));
    const trusted = certificatesIn(String(ca));
    const issuers = trusted.filter((authority) => own.some((one) => one.verify(authority.publicKey)));
    return [
      { path: certPath, atMs: Math.min(...ends(certificatesIn(String(cert)))) },
      { path: trustCertPath, atMs: Math.max(...ends(issuers.length > 0 ? issuers : trusted)) },
    ].flatMap(({ atMs, path }) => (path !== undefined && Number.isFinite(atMs) ? { path, atMs } : []));
  }

  #reload(): void {
    const { logger } = this.#deps;
    try {
      const options = this.#read();
      if (JSON.stringify(options) === JSON.stringify(this.#loaded.given)) return;
      const loaded = this.#load(options);
      const fault = options.cert === this.#loaded.options.cert ? undefined : this.#dateFault(options);
      if (fault !== undefined) throw new GantryError('CONFIG_FILE', fault);
      this.#loaded = loaded;
      this.#lastFailure = '';
      logger.info(`new TLS connections use the changed ${this.#names()}`);
    } catch (error) {
      const failure = errorText(error);
      if (failure !== this.#lastFailure) logger.warn(`${failure}; the previous certificates stay in use`);
      this.#lastFailure = failure;
    }
  }

  #read(): SecureContextOptions {
    const { certPath, keyPassword, keyPath, trustCertPath } = this.#paths;
    const options = { ...this.#base, passphrase: keyPassword };
    if (keyPath !== undefined) options.key = this.#pem(keyPath, 'PRIVATE KEY');
    if (certPath !== undefined) options.cert = this.#pem(certPath, 'CERTIFICATE');
    if (trustCertPath !== undefined) options.ca = this.#pem(trustCertPath, 'CERTIFICATE');
    return options;
  }

  #pem(path: string, kind: string): string {
    const text = this.#deps.read?.(path) ?? '';
    if (new RegExp(`-----END [A-Z ]*${kind}-----`).test(text)) return text;
    throw new GantryError('CONFIG_FILE', `${path} holds no ${kind.toLowerCase()} in PEM format`);
  }

  #load(given: SecureContextOptions): LoadedTls {
    try {
      const options = { ...given };
      if (given.key !== undefined) options.key = readableKey(String(given.key), given.passphrase);
      if (given.ca !== undefined) options.ca = String(given.ca).replace(CERTIFICATES, asAnchor);
      return { given, options, context: nodeTls().createSecureContext(options) };
    } catch (error) {
      throw new GantryError('CONFIG_FILE', `TLS cannot use ${this.#names()}: ${errorText(error)}`, { cause: error });
    }
  }

  #dateFault({ cert }: SecureContextOptions): string | undefined {
    const { certPath } = this.#paths;
    if (certPath === undefined) return undefined;
    const { validFrom, validTo } = new X509Certificate(String(cert));
    const now = this.#deps.clock.now();
    const fromMs = Date.parse(validFrom);
    const toMs = Date.parse(validTo);
    if (now > toMs) return `the certificate ${certPath} expired on ${timeText(toMs)}`;
    return now < fromMs ? `the certificate ${certPath} is not valid before ${timeText(fromMs)}` : undefined;
  }

  #names(): string {
    const { certPath, keyPath, trustCertPath } = this.#paths;
    return [keyPath, certPath, trustCertPath].filter((path) => path !== undefined).join(', ') || 'its settings';
  }
}
