// Provides TLS for the connections that a server accepts and opens. One port serves both TLS and plain clients: the
// first byte tells them apart. RocketMQ does this in TlsHelper and TlsModeHandler.

import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { ConnectionOptions, SecureContextOptions, Server, TLSSocket } from 'node:tls';
import { RateLimitedWarning } from '../common/index.ts';
import { addressText, plainIp } from './address.ts';
import { selfSignedCertificate } from './certificate.ts';
import {
  certificatesIn,
  type Expiry,
  type LoadedTls,
  nodeTls,
  type TlsDependencies,
  TlsFiles,
  type TlsPaths,
} from './tls-files.ts';
import { writeInPieces } from './tls-writes.ts';

/**
 * A `disabled` port refuses TLS, a `permissive` one takes both kinds of clients, and an `enforcing` one requires TLS.
 */
export type TlsMode = 'disabled' | 'permissive' | 'enforcing';

/** How a server encrypts the connections that it accepts and opens. */
export interface TlsConfig {
  /** Whether clients must, may or must not use TLS. The default is `permissive`. */
  readonly mode?: TlsMode;
  /** Without a key, a self-signed certificate is made on first use. */
  readonly server?: TlsPaths;
  /** Whether clients must show a certificate. The default is none. */
  readonly clientAuth?: 'none' | 'optional' | 'require';
  /** Whether outgoing connections use TLS. */
  readonly outgoing?: boolean;
  readonly client?: TlsPaths;
  /** Whether outgoing connections check the server's certificate. */
  readonly authServer?: boolean;
  /** Limits the ciphers and versions. */
  readonly limits?: Pick<SecureContextOptions, 'ciphers' | 'minVersion' | 'maxVersion'>;
}

/** Supplies the TLS options of outgoing connections. */
export interface TlsDialer {
  /** Returns the options for the next outgoing connection, or undefined for plain TCP. */
  clientOptions(): ConnectionOptions | undefined;
}

/** The first byte that a TLS client sends. */
export const TLS_HELLO = 0x16;
export const HANDSHAKE_MS = 10_000;

/** Does the TLS handshakes of one server, and follows changes of its key and certificate files. */
export class Tls implements TlsDialer {
  readonly mode: TlsMode;
  readonly config: TlsConfig;
  readonly #deps: TlsDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #clientFiles: TlsFiles | undefined;
  #serverFiles: TlsFiles | undefined;
  /**
   * There is one server for each application protocol. They never listen, but do the handshakes of the sockets that we
   * hand them.
   */
  readonly #servers = new Map<string | undefined, { server: Server; loaded: LoadedTls }>();
  /** Handshakes in progress, by the two ends of the connection. */
  readonly #handshakes = new Map<string, (socket: TLSSocket) => void>();

  /** @throws GantryError CONFIG_FILE if a key or certificate can't be used. */
  constructor(config: TlsConfig, deps: TlsDependencies) {
    this.mode = config.mode ?? 'permissive';
    this.config = config;
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    // What the operator has configured is checked now, so that no client is the first to meet an error.
    const given = [...Object.values(config.server ?? {}), ...Object.values(config.limits ?? {})];
    if (this.mode !== 'disabled' && given.some((value) => value !== undefined)) this.#files();
    if (config.outgoing) this.#clientFiles = new TlsFiles(config.client ?? {}, { ...config.limits }, deps);
  }

  /** Returns a copy with some settings changed, for another port. */
  with(changes: TlsConfig): Tls {
    return new Tls({ ...this.config, ...changes }, this.#deps);
  }

  clientOptions(): ConnectionOptions | undefined {
    if (this.#clientFiles === undefined) return undefined;
    const { authServer = false, client } = this.config;
    const options = { secureContext: this.#clientFiles.current().context, rejectUnauthorized: authServer };
    // RocketMQ never checks the host name in a certificate. That is safe only with a private certificate authority, so
    // we skip the check only if a trust file is given.
    return client?.trustCertPath === undefined ? options : { ...options, checkServerIdentity: () => undefined };
  }

  /** Returns when each file of certificates that is in use expires, the earliest first. */
  expiries(): Expiry[] {
    const sides = [this.#serverFiles, this.#clientFiles].filter((files) => files !== undefined);
    const own = sides.flatMap((files) => certificatesIn(String(files.current().given.cert)));
    const all = sides.flatMap((files) => files.expiries(own)).sort((a, b) => a.atMs - b.atMs);
    return all.filter(({ path }, at) => all.findIndex((other) => other.path === path) === at);
  }

  /** The certificate that this server shows now. */
  get certificate(): X509Certificate {
    return certificatesIn(String(this.#files().current().options.cert))[0]!;
  }

  /**
   * Reads a file of trusted certificates. Returns a function that gives the file's current certificates.
   * @throws GantryError CONFIG_FILE
   */
  authorities(trustCertPath: string): () => X509Certificate[] {
    const file = new TlsFiles({ trustCertPath }, {}, this.#deps);
    return () => certificatesIn(String(file.current().given.ca));
  }

  /** Says why a connection that begins with this byte is not served. */
  refusal(firstByte: number | undefined): string | undefined {
    if (firstByte !== TLS_HELLO) return this.mode === 'enforcing' ? 'this port requires TLS' : undefined;
    return this.mode === 'disabled' ? 'it began with a TLS hello, and tls.server.mode is disabled' : undefined;
  }

  /**
   * Waits for a new connection's first byte. Then either `ready` gets the plain or the decrypted socket, or the
   * connection is closed.
   */
  accept(socket: Socket, ready: (socket: Socket) => void, refusalText?: string): void {
    const inTime = this.#deadline(socket);
    socket.once('data', (chunk: Buffer) => {
      inTime();
      socket.pause().unshift(chunk);
      const refusal = this.refusal(chunk[0]);
      if (refusal !== undefined) this.refuse(socket, refusalText ?? refusal);
      else if (chunk[0] === TLS_HELLO) this.handshake(socket, ready);
      else ready(socket.resume());
    });
    socket.resume();
  }

  /** Does the handshake of a paused socket whose first bytes were put back. A failure closes the socket. */
  handshake(socket: Socket, ready: (socket: TLSSocket) => void, protocol?: string): void {
    const ends = endsOf(socket);
    // If a client gives up during the handshake, its socket is closed immediately.
    const { allowHalfOpen } = socket;
    socket.allowHalfOpen = false;
    const inTime = this.#deadline(socket);
    socket.once('close', () => this.#handshakes.delete(ends));
    this.#handshakes.set(ends, (secure) => {
      this.#handshakes.delete(ends);
      inTime();
      secure.allowHalfOpen = allowHalfOpen;
      writeInPieces(secure);
      ready(secure);
    });
    this.#server(protocol).emit('connection', socket);
  }

  /** Closes a connection. Each reason is logged once a minute. */
  refuse(socket: Socket, reason: string): void {
    const { remoteAddress, remotePort = 0 } = socket;
    const peer = remoteAddress === undefined ? 'a client' : addressText(plainIp(remoteAddress), remotePort);
    this.#warnings.warn(reason, `closed the connection of ${peer}: ${reason}`);
    socket.destroy();
  }

  /** Closes the socket unless the returned function is called in time. */
  #deadline(socket: Socket): () => void {
    const timer = this.#deps.clock.after(HANDSHAKE_MS, () => socket.destroy());
    const cancel = (): void => timer.cancel();
    socket.on('error', cancel).once('close', cancel);
    return cancel;
  }

  #files(): TlsFiles {
    const { limits, server = {} } = this.config;
    if (this.#serverFiles === undefined) {
      const made = server.keyPath === undefined ? selfSignedCertificate(this.#deps.clock.now()) : {};
      this.#serverFiles = new TlsFiles(server, { ...limits, ...made }, this.#deps);
    }
    return this.#serverFiles;
  }

  #server(protocol: string | undefined): Server {
    const loaded = this.#files().current();
    const known = this.#servers.get(protocol);
    if (known?.loaded === loaded) return known.server;
    const server = nodeTls().createServer({
      ...loaded.options,
      ALPNProtocols: protocol === undefined ? undefined : [protocol],
      requestCert: (this.config.clientAuth ?? 'none') !== 'none',
      rejectUnauthorized: this.config.clientAuth === 'require',
    });
    server.on('secureConnection', (socket) => this.#secured(socket));
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      this.refuse(socket, `the TLS handshake failed: ${socket.authorizationError ?? error.code}`);
    });
    this.#servers.set(protocol, { server, loaded });
    return server;
  }

  #secured(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy());
    const ready = this.#handshakes.get(endsOf(socket));
    const isUntrusted = !socket.authorized && socket.getPeerX509Certificate() !== undefined;
    if (isUntrusted) this.refuse(socket, `the TLS handshake failed: ${socket.authorizationError}`);
    else if (ready === undefined) socket.destroy();
    else ready(socket);
  }
}

/**
 * Returns the certificate that the client of an accepted connection has shown, if the handshake has found it
 * trustworthy.
 */
export function peerCertificateOf(socket: Socket): X509Certificate | undefined {
  return 'encrypted' in socket && (socket as TLSSocket).authorized
    ? (socket as TLSSocket).getPeerX509Certificate()
    : undefined;
}

function endsOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;
}
