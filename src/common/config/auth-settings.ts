// The settings of access control. RocketMQ calls them AuthConfig. A broker keeps all users in memory, so the settings
// of caches have no effect.

import { JAVA_ONLY_AUTH } from './java-only-servers.ts';
import { type SettingTable, table } from './setting.ts';

const REPLICA_CERTIFICATES = {
  gantryHaTrustedSubjects: {
    type: 'text',
    public: true,
    default: null,
    text: 'Under mutual TLS, the subjects of the certificates that may replicate, such as CN=broker-0;CN=broker-1,O=Shop.',
  },
  gantryHaTrustCertPath: {
    type: 'text',
    public: true,
    default: null,
    text: 'Under mutual TLS, a PEM file with the certificates that may replicate, or with the authority that has issued them.',
  },
} as const;

/** These settings are Gantry's own, for name servers and controllers. */
export const SIGNATURE_SETTINGS: SettingTable = table('signatures', {
  gantrySignatureRequired: {
    type: 'bool',
    default: null,
    text: 'Whether every request that changes something must be signed by a super user. Default: if innerClientAuthenticationCredentials is set.',
  },
  innerClientAuthenticationCredentials: {
    type: 'text',
    default: null,
    secret: true,
    text: 'The user with which brokers, controllers and name servers sign their requests: {"accessKey":"NAME","secretKey":"PASSWORD"}.',
  },
  initAuthenticationUser: {
    type: 'text',
    default: null,
    secret: true,
    text: 'The user with which administrators sign their requests: {"username":"NAME","password":"PASSWORD"}.',
  },
  ...REPLICA_CERTIFICATES,
});

export const AUTH_SETTINGS: SettingTable = table('access control', JAVA_ONLY_AUTH, {
  authenticationEnabled: {
    type: 'bool',
    default: false,
    text: 'Whether clients must prove who they are. If unset, authorizationEnabled turns it on, and a separate proxy follows its brokers.',
  },
  authorizationEnabled: {
    type: 'bool',
    default: false,
    text: 'Whether clients may do only what they were allowed to. If unset, authenticationEnabled turns it on once a rule exists, and a separate proxy follows its brokers.',
  },
  initAuthenticationUser: {
    type: 'text',
    default: null,
    secret: true,
    text: 'A super user that is created unless it exists or was deleted: {"username":"NAME","password":"PASSWORD"}.',
  },
  innerClientAuthenticationCredentials: {
    type: 'text',
    default: null,
    secret: true,
    text: 'The super user with which brokers and proxies sign their requests: {"accessKey":"NAME","secretKey":"PASSWORD"}.',
  },
  enableACL: { type: 'bool', default: false, text: 'The switch of older proxies. It works like aclEnable.' },
  migrateAuthFromV1Enabled: {
    type: 'bool',
    default: false,
    text: 'Whether each start adds the new users of plain_acl.yml.',
  },
  gantryPlainAclDir: {
    type: 'text',
    public: true,
    default: null,
    text: 'Folder of plain_acl.yml. Default: conf in ROCKETMQ_HOME, or else the folder of this file.',
  },
  authenticationWhitelist: {
    type: 'text',
    public: true,
    default: null,
    text: 'Request codes and gRPC requests that need no signature.',
  },
  authorizationWhitelist: {
    type: 'text',
    public: true,
    default: null,
    text: 'Request codes and gRPC requests that need no permission.',
  },
  authenticationStrategy: {
    type: 'text',
    public: true,
    default: null,
    text: 'By default every signature is checked. StatefulAuthenticationStrategy trusts a connection after a good one.',
  },
  statefulAuthenticationCacheExpiredSecond: {
    type: 'int',
    default: 60,
    unit: 's',
    min: 0,
    text: 'How long it trusts that connection.',
  },
  gantrySignatureMaxAgeSecond: {
    type: 'int',
    default: 0,
    unit: 's',
    min: 0,
    text: 'Refuses gRPC calls whose signed time is further from ours than this. 0 accepts any time, like RocketMQ.',
  },
  gantryTrustedProxies: {
    type: 'text',
    public: true,
    default: null,
    text: 'Addresses or ranges of load balancers. With access control, only their PROXY headers are believed.',
  },
  authenticationMetadataProvider: {
    type: 'text',
    public: true,
    default: null,
    text: "Not needed. Naming RocketMQ's class makes a broker keep users even while access control is off.",
  },
  gantryHaAllowedAddresses: {
    type: 'text',
    public: true,
    default: null,
    text: 'Addresses or ranges that may connect to haListenPort and to the port of DLedger. Default: under access control the members of the group, and otherwise all.',
  },
  gantryHaLoginRequired: {
    type: 'bool',
    default: null,
    text: 'Whether replicas must prove that they have innerClientAuthenticationCredentials, which Java brokers cannot do. false opens the ports to all. If unset, access control admits a login or the address of a member, and with mutual TLS only a login.',
  },
  ...REPLICA_CERTIFICATES,
  gantryHaTlsEnable: {
    type: 'bool',
    default: null,
    text: 'Whether replication requires TLS, which Java brokers cannot do. Default: if tls.server.mode is enforcing.',
  },
  authenticationProvider: {
    type: 'text',
    public: true,
    default: null,
    text: "Not needed. Only RocketMQ's own class is accepted.",
  },
  authorizationProvider: {
    type: 'text',
    public: true,
    default: null,
    text: "Not needed. Only RocketMQ's own class is accepted.",
  },
  authorizationMetadataProvider: {
    type: 'text',
    public: true,
    default: null,
    text: "Not needed. Only RocketMQ's own classes are accepted.",
  },
  authorizationStrategy: {
    type: 'text',
    public: true,
    default: null,
    text: "Not needed. Only RocketMQ's own classes are accepted.",
  },
});
