// Protects a name server or a controller. Unlike in RocketMQ, these servers can require a signature for every request
// that changes something. The inner user and the brokers' super users (super-users.ts) may change everything, and anyone
// may read.

import type { Settings } from '../common/config/index.ts';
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
import { credentialsIn, innerCredentials, notAllowed } from './auth-config.ts';
import { changeExposureWarning } from './exposure.ts';
import { ReplicaTrust } from './replica-trust.ts';
import { Signers } from './signature.ts';
import { FollowedUsers, openUsers, type SuperUsersAnswer, type UsersPlace } from './super-users.ts';

export interface ChangeGuardOptions extends BaseDependencies {
  readonly settings: Settings;
  /** The address that the server listens on. */
  readonly host: string;
  /** The name of the server in a warning, if it is neither a name server nor a controller. */
  readonly name?: string;
  /** On a controller, this is the request code of the Raft messages that the other controllers send. */
  readonly raftCode?: number;
  /** Without it, the server knows only the two users of its settings. */
  readonly users?: UsersPlace;
}

const REQUIRED = 'gantrySignatureRequired';
const UNSIGNED =
  `${REQUIRED} is on: sign this request as a super user of the brokers, or with the ` +
  'innerClientAuthenticationCredentials of this server';

/**
 * Guards the server as its settings say, and warns if it stays open. It must be called before the server listens.
 * @throws GantryError CONFIG_VALUE or CONFIG_FILE
 */
export function guardChanges(server: RemotingServer, options: ChangeGuardOptions): void {
  const { clock, host, logger, raftCode, settings } = options;
  const isRequired = settings.value(REQUIRED) === true;
  const admin = isRequired ? credentialsIn(settings, 'initAuthenticationUser', 'username', 'password') : undefined;
  const users = new FollowedUsers(isRequired ? options.users : undefined, { inner: innerCredentials(settings), admin });
  const trust = new ReplicaTrust(settings, server.tls, () => users.told);
  if (isRequired && trust.credentials === undefined) {
    throw notAllowed(settings, REQUIRED, 'set innerClientAuthenticationCredentials as on the brokers, too');
  }
  const name = options.name ?? (raftCode === undefined ? 'name server' : 'controller');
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
  if (!isRequired && !trust.namesCertificates) return;

  const refusalOf = (request: Request): string | undefined => {
    const { channel, code } = request;
    if (code === raftCode) return trust.sent(request) ? undefined : quoted(trust.refusal(channel.peerCertificate), 600);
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
