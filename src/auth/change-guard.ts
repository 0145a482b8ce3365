// Protects a name server or a controller. Unlike in RocketMQ, these servers can require a signature for every request
// that changes something. They keep no table of users. The inner user and the initial user from their settings may
// change everything, and anyone may read.

import type { Settings } from '../common/config/index.ts';
import type { BaseDependencies } from '../common/index.ts';
import { type RemotingServer, type Request, RequestCode, ResponseCode, splitAddress } from '../remoting/index.ts';
import { AuditLog, quoted } from './audit-log.ts';
import { credentialsIn, notAllowed } from './auth-config.ts';
import { changeExposureWarning } from './exposure.ts';
import { ReplicaTrust } from './replica-trust.ts';
import { Signers } from './signature.ts';

export interface ChangeGuardOptions extends BaseDependencies {
  readonly settings: Settings;
  /** The address that the server listens on. */
  readonly host: string;
  /** The name of the server in a warning, if it is neither a name server nor a controller. */
  readonly name?: string;
  /** On a controller, this is the request code of the Raft messages that the other controllers send. */
  readonly raftCode?: number;
}

const REQUIRED = 'gantrySignatureRequired';
const UNSIGNED =
  `${REQUIRED} is on: sign this request with the innerClientAuthenticationCredentials or the ` +
  'initAuthenticationUser of this server';

/** Any other request counts as a change, so that a new kind of request is never left unprotected by mistake. */
const READS = new Set<number>([
  RequestCode.GET_ROUTEINFO_BY_TOPIC,
  RequestCode.GET_BROKER_CLUSTER_INFO,
  RequestCode.GET_BROKER_MEMBER_GROUP,
  RequestCode.GET_KV_CONFIG,
  RequestCode.GET_KVLIST_BY_NAMESPACE,
  RequestCode.GET_NAMESRV_CONFIG,
  RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
  RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS,
  RequestCode.GET_TOPICS_BY_CLUSTER,
  RequestCode.GET_UNIT_TOPIC_LIST,
  RequestCode.GET_HAS_UNIT_SUB_TOPIC_LIST,
  RequestCode.GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST,
  RequestCode.CONTROLLER_GET_METADATA_INFO,
  RequestCode.CONTROLLER_GET_REPLICA_INFO,
  RequestCode.CONTROLLER_GET_SYNC_STATE_DATA,
  RequestCode.GET_CONTROLLER_CONFIG,
]);

/**
 * Guards the server as its settings say, and warns if it stays open. It must be called before the server listens.
 * @throws GantryError CONFIG_VALUE or CONFIG_FILE
 */
export function guardChanges(server: RemotingServer, options: ChangeGuardOptions): void {
  const { clock, host, logger, raftCode, settings } = options;
  const isRequired = settings.value(REQUIRED) === true;
  const trust = new ReplicaTrust(settings, server.tls);
  if (isRequired && trust.credentials === undefined) {
    throw notAllowed(settings, REQUIRED, 'set innerClientAuthenticationCredentials as on the brokers, too');
  }
  const name = options.name ?? (raftCode === undefined ? 'name server' : 'controller');
  const exposure = changeExposureWarning(host, name, isRequired);
  if (exposure !== undefined) logger.warn(exposure);
  if (!isRequired && !trust.namesCertificates) return;

  const admin = credentialsIn(settings, 'initAuthenticationUser', 'username', 'password');
  const signers = new Signers([trust.credentials, admin]);
  const audit = new AuditLog(clock, logger);
  const refusalOf = (request: Request): string | undefined => {
    const { channel, code } = request;
    if (code === raftCode) return trust.sent(request) ? undefined : quoted(trust.refusal(channel.peerCertificate), 600);
    return !isRequired || READS.has(code) || signers.signed(request) ? undefined : UNSIGNED;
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
