// Protects haListenPort and DLedger's port. They carry the whole CommitLog, and RocketMQ's protocols on these ports
// have no notion of users.

import type { Socket } from 'node:net';
import { type Clock, type Logger, RateLimitedWarning } from '../common/index.ts';
import type { LookupNetwork } from '../remoting/discovery/index.ts';
import {
  addressMatcher,
  type Credentials,
  peerCertificateOf,
  plainIp,
  type Request,
  type RequestGuard,
  ResponseCode,
  splitAddress,
  type Tls,
} from '../remoting/index.ts';
import type { AccessControl } from './access-control.ts';
import type { Accounts } from './account.ts';
import { AccountStore } from './account-store.ts';
import { quoted } from './audit-log.ts';
import { MemberAddresses, type MemberSources } from './member-addresses.ts';
import { askLogin } from './replica-login.ts';
import { ReplicaTrust } from './replica-trust.ts';
import type { SecurityPolicy } from './security-policy.ts';

const LOGIN_MS = 5000;

export interface ReplicaAccessDependencies {
  readonly access: Pick<AccessControl, 'accounts' | 'replicaChannels'>;
  readonly members: MemberSources;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lookupNetwork?: LookupNetwork | undefined;
}

export class ReplicaAccess implements RequestGuard {
  /** These TLS settings are for connections to the master's haListenPort. */
  readonly tls: Tls | undefined;
  /** With these credentials, this broker proves to others that it is a replica. */
  readonly credentials: Credentials | undefined;
  readonly #serverTls: Tls;
  readonly #clock: Clock;
  readonly #warnings: RateLimitedWarning;
  readonly #isAllowed: (ip: string) => boolean;
  /** Undefined if peers need not prove that they are replicas. */
  readonly #trust: ReplicaTrust | undefined;
  /** Undefined unless the address of a member is enough. */
  readonly #members: MemberAddresses | undefined;
  readonly #replicaChannels: AccessControl['replicaChannels'];

  /** @throws GantryError CONFIG_FILE */
  constructor(policy: SecurityPolicy, deps: ReplicaAccessDependencies) {
    const { access, clock, logger } = deps;
    const { addresses, encrypts, gate } = policy.replicas;
    const isMember = (ip: string): boolean => this.#hasSignedFrom(ip) || this.#members!.has(ip);
    this.tls = encrypts ? policy.tls.with({ mode: 'enforcing', outgoing: true }) : undefined;
    this.credentials = policy.inner;
    this.#serverTls = policy.tls;
    this.#clock = clock;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#isAllowed = addresses.length === 0 ? () => true : addressMatcher(addresses);
    this.#trust =
      gate === 'anybody' ? undefined : new ReplicaTrust(policy, () => superUsersIn(access.accounts), isMember);
    this.#members = gate === 'members' ? new MemberAddresses(deps.members, deps) : undefined;
    this.#replicaChannels = access.replicaChannels;
  }

  /** Closes a connection from an address that is not allowed, and returns false then. */
  readonly admit = (socket: Socket): boolean => {
    if (!this.#allows(socket)) return false;
    // On DLedger's port, the answer is then known by the time of the first request.
    this.#members?.refresh();
    return true;
  };

  /** Checks a new connection on haListenPort, and either passes it to `ready` or closes it. */
  accept(socket: Socket, ready: (socket: Socket) => void): void {
    if (!this.#allows(socket)) return;
    const open = (isMember: boolean): void => {
      if (socket.destroyed) return;
      const check = isMember ? ready : (opened: Socket): void => this.#check(opened, ready);
      if (this.tls === undefined) check(socket);
      else this.tls.accept(socket, check, 'replicas must use TLS; for a Java slave, set gantryHaTlsEnable=false');
    };
    if (this.#members === undefined) return open(false);
    const ip = plainIp(socket.remoteAddress ?? '');
    if (this.#hasSignedFrom(ip)) return open(true);
    // A Java slave can't skip a challenge, so it must be known before one is sent whether the peer is a member.
    socket.pause().on('error', () => socket.destroy());
    void this.#members.find(ip).then((isMember) => {
      open(isMember);
      socket.resume();
    });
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

  #allows(socket: Socket): boolean {
    if (this.#isAllowed(socket.remoteAddress ?? '')) return true;
    this.#serverTls.refuse(socket, 'gantryHaAllowedAddresses does not name it');
    return false;
  }

  /**
   * Returns whether a replica is logged in on the main port from this address. That covers a Java slave that registers
   * only after it has replicated, or that connects from another address than it registers.
   */
  #hasSignedFrom(ip: string): boolean {
    const names = this.#trust!.logins.map(({ accessKey }) => accessKey);
    return [...this.#replicaChannels].some(
      ([{ remoteAddress }, username]) => names.includes(username) && splitAddress(remoteAddress).host === ip,
    );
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

function superUsersIn(accounts: Accounts): Credentials[] {
  const supers = accounts instanceof AccountStore ? accounts.list().filter(({ isActiveSuper }) => isActiveSuper) : [];
  return supers.map(({ user }) => ({ accessKey: user.username, secretKey: user.password }));
}
