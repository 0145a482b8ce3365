// Protects a name server or a controller. Unlike in RocketMQ, these servers can require a signature for every request
// that changes something. The inner user and the brokers' super users (super-users.ts) may change everything, and anyone
// may read.

import { type BaseDependencies, listText, toJsonBytes } from '../common/index.ts';
import {
  type RemotingServer,
  type Request,
  RequestCode,
  ResponseCode,
  requestRow,
  splitAddress,
  withBodyLimit,
} from '../remoting/index.ts';
import { AuditLog, quoted } from './audit-log.ts';
import { changeExposureWarning } from './exposure.ts';
import { MemberAddresses, type MemberSources } from './member-addresses.ts';
import { ReplicaTrust } from './replica-trust.ts';
import type { SecurityPolicy } from './security-policy.ts';
import { Signers } from './signature.ts';
import { FollowedUsers, openUsers, type SuperUsersAnswer, type UsersPlace } from './super-users.ts';

export interface ChangeGuardOptions extends BaseDependencies {
  readonly policy: SecurityPolicy;
  /** The address that the server listens on. */
  readonly host: string;
  /** The name of the server in a warning, if it is neither a name server nor a controller. */
  readonly name?: string;
  /** A controller names the other controllers, and the request code of the Raft messages that they send. */
  readonly raft?: { readonly code: number; readonly members: MemberSources };
  /** Without it, the server knows only the two users of its settings. */
  readonly users?: UsersPlace;
}

const UNSIGNED =
  'this server takes only signed changes: sign as a super user of the brokers, give a server the same ' +
  'innerClientAuthenticationCredentials as this one, or write gantrySignatureRequired=false here';

/**
 * Guards the server as the policy says, and warns if it stays open. It must be called before the server listens.
 * @throws GantryError CONFIG_FILE
 */
export function guardChanges(server: RemotingServer, options: ChangeGuardOptions): void {
  const { clock, host, logger, policy, raft } = options;
  const isRequired = policy.requiresSignatures;
  const users = new FollowedUsers(isRequired ? options.users : undefined, policy);
  const members = raft && new MemberAddresses(raft.members, options);
  // The first message of a peer must not find the list empty.
  if (policy.replicas.gate === 'members') members?.refresh();
  const trust = new ReplicaTrust(
    policy,
    () => users.told,
    (ip) => members?.has(ip) === true,
  );
  const name = options.name ?? (raft === undefined ? 'name server' : 'controller');
  const exposure = changeExposureWarning(host, name, isRequired);
  if (exposure !== undefined) logger.warn(exposure);
  const signers = new Signers((username) => users.passwordsOf(username));
  const audit = new AuditLog(clock, logger);
  const follow = (request: Request): SuperUsersAnswer => {
    if (request.bodyEnd === request.bodyStart) return { known: users.known };
    const { changed, ...answer } = users.adopt(openUsers(request.bodyCopy(), signers.passwordIn(request)!));
    const by = request.header.get('AccessKey')!;
    const at = request.channel.remoteAddress;
    if (changed.length > 0) audit.changed(by, at, `told the state of the super users ${listText(changed)}`);
    return answer;
  };
  const answer = (request: Request): void =>
    request.respond(ResponseCode.SUCCESS, null, null, isRequired ? toJsonBytes(follow(request)) : null);
  if (options.users !== undefined) {
    server.register(
      RequestCode.GANTRY_SUPER_USERS,
      withBodyLimit(answer, requestRow(RequestCode.GANTRY_SUPER_USERS).maxBodyBytes),
    );
  }
  if (!isRequired && policy.replicas.gate === 'anybody') return;

  const refusalOf = (request: Request): string | undefined => {
    const { channel, code } = request;
    if (code === raft?.code)
      return trust.sent(request) ? undefined : quoted(trust.refusal(channel.peerCertificate), 600);
    return !isRequired || requestRow(code).kind === 'lookup' || signers.passwordIn(request) !== undefined
      ? undefined
      : UNSIGNED;
  };
  server.setGuard({
    // A forged PROXY header would put a wrong address into the audit log.
    trustsProxy: () => false,
    admits(request) {
      const refusal = refusalOf(request);
      if (refusal === undefined) return true;
      const { channel, code, header } = request;
      audit.notAuthenticated(
        header.get('AccessKey') ?? '',
        splitAddress(channel.remoteAddress).host,
        `${code}`,
        refusal,
      );
      request.respond(ResponseCode.NO_PERMISSION, refusal);
      return false;
    },
  });
}
