// Decides whether a peer is a member of this server's group: by its certificate, the inner credentials or its address.
// Mutual TLS alone can't tell, because applications have certificates of the same authority.

import type { X509Certificate } from 'node:crypto';
import { type Channel, type Credentials, type Request, splitAddress, type Tls } from '../remoting/index.ts';
import { AUTHORITY, type SecurityPolicy, SUBJECTS } from './security-policy.ts';
import { Signers } from './signature.ts';

export class ReplicaTrust {
  readonly credentials: Credentials | undefined;
  /** Whether the settings say which certificates replicas have. */
  readonly #namesCertificates: boolean;
  readonly #tls: Tls;
  readonly #subjects: ReadonlyArray<readonly string[]>;
  readonly #authorities: (() => X509Certificate[]) | undefined;
  readonly #signers: Signers;
  readonly #superUsers: () => readonly Credentials[];
  readonly #isMember: ((ip: string) => boolean) | undefined;
  readonly #admin: string | undefined;
  readonly #proven = new WeakSet<Channel>();

  /**
   * `isMember` is asked about the address of a peer without a proof, if the policy admits members.
   * @throws GantryError CONFIG_FILE
   */
  constructor(
    { admin, inner, replicas, tls }: SecurityPolicy,
    superUsers: () => readonly Credentials[],
    isMember: (ip: string) => boolean,
  ) {
    const path = replicas.authorityPath;
    this.credentials = inner;
    this.#tls = tls;
    this.#subjects = replicas.subjects;
    this.#authorities = path === undefined ? undefined : tls.authorities(path);
    this.#superUsers = superUsers;
    this.#isMember = replicas.gate === 'members' ? isMember : undefined;
    this.#admin = admin?.accessKey;
    this.#signers = new Signers((name) => this.logins.flatMap((one) => (one.accessKey === name ? one.secretKey : [])));
    this.#namesCertificates = this.#subjects.length > 0 || path !== undefined;
  }

  /**
   * The credentials that prove a replica. While the inner user is being replaced, replicas have different ones, so the
   * other super users count too. The administrator of the settings does not.
   */
  get logins(): Credentials[] {
    if (this.credentials === undefined) return [];
    return [this.credentials, ...this.#superUsers().filter(({ accessKey }) => accessKey !== this.#admin)];
  }

  /**
   * Returns whether a certificate is that of a replica. The certificate must have passed the TLS handshake. Whoever has
   * this server's own certificate and key is a replica too.
   */
  knows(certificate: X509Certificate | undefined): boolean {
    if (certificate === undefined) return false;
    if (certificate.raw.equals(this.#tls.certificate.raw)) return true;
    const attributes = (certificate.subject ?? '').split('\n');
    const isNamed = this.#subjects.some((subject) => subject.every((one) => attributes.includes(one)));
    const isIssued = this.#authorities?.().some(
      (one) => one.raw.equals(certificate.raw) || (certificate.checkIssued(one) && certificate.verify(one.publicKey)),
    );
    return this.#namesCertificates && (isNamed || this.#subjects.length === 0) && isIssued !== false;
  }

  /** Returns whether a request comes from a replica. One proof is valid for the whole connection. */
  sent(request: Request): boolean {
    const { channel } = request;
    if (this.#proven.has(channel)) return true;
    const hasProof = this.#signers.passwordIn(request) !== undefined || this.knows(channel.peerCertificate);
    if (!hasProof && !this.#isMember?.(splitAddress(channel.remoteAddress).host)) return false;
    this.#proven.add(channel);
    return true;
  }

  /** Says what a refused peer lacks. */
  refusal(certificate: X509Certificate | undefined): string {
    if (this.#isMember !== undefined) {
      return (
        'it is no known member of this group: give it the same innerClientAuthenticationCredentials as this server, ' +
        "or on a broker list the replicas' addresses in gantryHaAllowedAddresses"
      );
    }
    const shown = certificate === undefined ? 'none' : (certificate.subject ?? '').replaceAll('\n', ',');
    return (
      'a replica needs the same innerClientAuthenticationCredentials as this server, or a certificate that ' +
      `${SUBJECTS} or ${AUTHORITY} names (its certificate: ${shown})`
    );
  }
}
