// Protects haListenPort and DLedger's port. They carry the whole CommitLog, and RocketMQ's protocols on these ports
// have no notion of users.

import type { Socket } from 'node:net';
import type { Settings } from '../common/config/index.ts';
import { type Clock, type Logger, RateLimitedWarning } from '../common/index.ts';
import {
  type Credentials,
  peerCertificateOf,
  type Request,
  type RequestGuard,
  ResponseCode,
  type Tls,
} from '../remoting/index.ts';
import type { Accounts } from './account.ts';
import { AccountStore } from './account-store.ts';
import { addressMatcher } from './address-ranges.ts';
import { quoted } from './audit-log.ts';
import { authConfigOf, notAllowed, rangesIn } from './auth-config.ts';
import { askLogin } from './replica-login.ts';
import { ReplicaTrust } from './replica-trust.ts';

const LOGIN_REQUIRED = 'gantryHaLoginRequired';
const LOGIN_MS = 5000;

export class ReplicaAccess implements RequestGuard {
  /** These TLS settings are for connections to the master's haListenPort. */
  readonly tls: Tls | undefined;
  /** With these credentials, this broker proves to others that it is a replica. */
  readonly credentials: Credentials | undefined;
  /** Whether the port is closed to peers that are not replicas, by address, certificate or login. */
  readonly isRestricted: boolean;
  readonly #serverTls: Tls;
  readonly #clock: Clock;
  readonly #warnings: RateLimitedWarning;
  readonly #isAllowed: (ip: string) => boolean;
  /** Undefined if peers need not prove that they are replicas. */
  readonly #trust: ReplicaTrust | undefined;

  /** `serverTls` is that of the broker's main port. @throws GantryError CONFIG_VALUE or CONFIG_FILE */
  constructor(
    settings: Settings | undefined,
    serverTls: Tls,
    { accounts, clock, logger }: { accounts?: Accounts; clock: Clock; logger: Logger },
  ) {
    const ranges = settings === undefined ? [] : rangesIn(settings, 'gantryHaAllowedAddresses');
    const encrypts = settings?.value('gantryHaTlsEnable') ?? serverTls.mode === 'enforcing';
    const trust = new ReplicaTrust(settings, serverTls, () => superUsersIn(accounts));
    const { credentials } = trust;
    // An operator who has set up both mutual TLS and users does not expect that an application's certificate is enough
    // to copy the log.
    const isExpected =
      encrypts && serverTls.config.clientAuth === 'require' && authConfigOf(settings).authentication.enabled;
    const needsLogin = settings?.value(LOGIN_REQUIRED) ?? (isExpected && credentials !== undefined);
    if (needsLogin && credentials === undefined) {
      throw notAllowed(settings!, LOGIN_REQUIRED, 'set innerClientAuthenticationCredentials, too');
    }
    this.tls = encrypts ? serverTls.with({ mode: 'enforcing', outgoing: true }) : undefined;
    this.credentials = credentials;
    this.#serverTls = serverTls;
    this.#clock = clock;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#isAllowed = ranges.length === 0 ? () => true : addressMatcher(ranges);
    this.#trust = needsLogin || trust.namesCertificates ? trust : undefined;
    this.isRestricted = ranges.length > 0 || this.#trust !== undefined;
  }

  /** Closes a connection from an address that is not allowed, and returns false then. */
  readonly admit = (socket: Socket): boolean => {
    if (this.#isAllowed(socket.remoteAddress ?? '')) return true;
    this.#serverTls.refuse(socket, 'gantryHaAllowedAddresses does not name it');
    return false;
  };

  /** Checks a new connection on haListenPort, and either passes it to `ready` or closes it. */
  accept(socket: Socket, ready: (socket: Socket) => void): void {
    if (!this.admit(socket)) return;
    const check = (opened: Socket): void => this.#check(opened, ready);
    if (this.tls === undefined) check(socket);
    else this.tls.accept(socket, check, 'replicas must use TLS; for a Java slave, set gantryHaTlsEnable=false');
  }

  /** Guards the requests on DLedger's port. */
  admits(request: Request): boolean {
    if (this.#trust === undefined || this.#trust.sent(request)) return true;
    const { peerCertificate, remoteAddress } = request.channel;
    const reason = quoted(this.#trust.refusal(peerCertificate), 600);
    this.#warnings.warn('dledger', `DLedger's port refuses ${remoteAddress}: ${reason}`);
    request.respond(ResponseCode.NO_PERMISSION, reason);
    return false;
  }

  /** Replicas connect to each other directly. */
  trustsProxy(): boolean {
    return false;
  }

  #check(socket: Socket, ready: (socket: Socket) => void): void {
    const trust = this.#trust;
    const certificate = peerCertificateOf(socket);
    if (trust === undefined || trust.knows(certificate)) return ready(socket);
    const refuse = (): void => this.#serverTls.refuse(socket, quoted(trust.refusal(certificate), 600));
    if (this.credentials === undefined) return refuse();
    const timer = this.#clock.after(LOGIN_MS, refuse);
    const end = (): void => timer.cancel();
    socket.on('error', end).once('close', end);
    askLogin(socket, trust.logins, (isRight) => {
      end();
      if (isRight) ready(socket.resume());
      else refuse();
    });
  }
}

function superUsersIn(accounts: Accounts | undefined): Credentials[] {
  const supers = accounts instanceof AccountStore ? accounts.list().filter(({ isActiveSuper }) => isActiveSuper) : [];
  return supers.map(({ user }) => ({ accessKey: user.username, secretKey: user.password }));
}
