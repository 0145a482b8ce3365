// The settings of connections. RocketMQ calls them NettyServerConfig, NettyClientConfig and TlsSystemConfig. RocketMQ
// reads the tls.* keys from system properties or from tls.properties. In Gantry, the configuration file takes the place
// of system properties.

import { JAVA_ONLY_CLIENT, JAVA_ONLY_SERVER } from './java-only-servers.ts';
import { type SettingTable, table } from './setting.ts';

export const SERVER_SETTINGS: SettingTable = table('listening side', JAVA_ONLY_SERVER, {
  bindAddress: {
    type: 'text',
    public: true,
    default: '0.0.0.0',
    text: 'Address that this server listens on. 0.0.0.0 means every address of this machine. Use 127.0.0.1 if only clients on this machine may connect. If unset, gantry start listens on the loopback until an outside address is named.',
  },
  serverChannelMaxIdleTimeSeconds: {
    type: 'int',
    default: 120,
    unit: 's',
    text: 'How long nothing may arrive on a connection before it is closed. This is checked every 5 seconds. 0 means never.',
  },
  serverSocketSndBufSize: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: "Size of the system's send buffer for each connection. 0 leaves it to the system. Another value needs Linux or macOS, and the optional package koffi.",
  },
  serverSocketRcvBufSize: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: "Size of the system's receive buffer for each connection. 0 leaves it to the system. Another value needs Linux or macOS, and the optional package koffi.",
  },
  writeBufferHighWaterMark: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: 'Amount of unsent data above which no more requests are read from a connection. It counts only together with writeBufferLowWaterMark. 0 means 8 MiB.',
  },
  writeBufferLowWaterMark: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: 'Amount of unsent data at which requests are read from that connection again. It counts only together with writeBufferHighWaterMark. 0 means 4 MiB.',
  },
  gantryMaxAnswerBytes: {
    type: 'int',
    default: 16_777_216,
    unit: 'bytes',
    text: 'Longest answer to a request for a whole table. A longer one is refused, because Java clients and slaves would close the connection. Raise it together with their com.rocketmq.remoting.frameMaxLength.',
  },
  serverSocketBacklog: {
    type: 'int',
    default: 1024,
    unit: 'connections',
    text: 'How many new connections may wait until they are accepted. The system may allow fewer, on Linux net.core.somaxconn.',
  },
  enableShutdownGracefully: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Let a graceful shutdown keep serving for shutdownWaitTimeSeconds, while clients find other servers. A broker leaves the name servers first.',
  },
  shutdownWaitTimeSeconds: {
    type: 'int',
    default: 30,
    unit: 's',
    live: true,
    text: 'How long a graceful shutdown keeps serving if enableShutdownGracefully is on. Clients ask for routes every 30 seconds.',
  },
  serverOnewaySemaphoreValue: {
    type: 'int',
    default: 256,
    unit: 'requests',
    text: 'How many one-way requests to clients may wait for the thread that writes them.',
    unneeded: 'They are written at once, so none waits.',
  },
  serverAsyncSemaphoreValue: {
    type: 'int',
    default: 0,
    rocketmq: 64,
    unit: 'requests',
    text: 'How many requests of this server to clients may await their answers at once. Others wait their turn. 0 means no limit.',
  },
});

export const CLIENT_SETTINGS: SettingTable = table('connections to other servers', JAVA_ONLY_CLIENT, {
  connectTimeoutMillis: {
    type: 'int',
    default: 3000,
    unit: 'ms',
    text: 'How long a connection to another server may take to open. Unless it is set, a name server waits 0.3 seconds and a controller 1 second.',
  },
  channelNotActiveInterval: {
    type: 'long',
    default: 60_000,
    unit: 'ms',
    text: 'How long a name server may be silent before the connection to it is closed.',
    unneeded: 'RocketMQ 5.5.0 never runs the check that reads it.',
  },
  clientChannelMaxIdleTimeSeconds: {
    type: 'int',
    default: 120,
    unit: 's',
    text: 'How long nothing may arrive on a connection to another server before it is closed. This is checked every 5 seconds. 0 means never.',
  },
  clientSocketSndBufSize: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: "Size of the system's send buffer for connections to other servers. 0 leaves it to the system. Another value needs Linux or macOS, and the optional package koffi.",
  },
  clientSocketRcvBufSize: {
    type: 'int',
    default: 0,
    unit: 'bytes',
    text: "Size of the system's receive buffer for connections to other servers. 0 leaves it to the system. Another value needs Linux or macOS, and the optional package koffi.",
  },
  clientCloseSocketIfTimeout: {
    type: 'bool',
    default: false,
    rocketmq: true,
    text: 'Close the connection to another server if a request gets no answer in time. Without this, a silent connection is probed, and closed only if it is dead.',
  },
  clientOnewaySemaphoreValue: {
    type: 'int',
    default: 65_535,
    unit: 'requests',
    text: 'How many one-way requests to other servers may wait for the thread that writes them.',
    unneeded: 'They are written at once, so none waits.',
  },
  clientAsyncSemaphoreValue: {
    type: 'int',
    default: 0,
    rocketmq: 65_535,
    unit: 'requests',
    text: 'How many requests to other servers may await their answers at once. Others wait their turn. 0 means no limit.',
  },
  maxReconnectIntervalTimeSeconds: {
    type: 'long',
    default: 60,
    unit: 's',
    text: 'Longest pause before the next attempt to connect to another server.',
    unneeded: 'RocketMQ 5.5.0 never reads it.',
  },
  enableReconnectForGoAway: {
    type: 'bool',
    default: true,
    text: 'Send a request once more, on a new connection, if the other server answers that it is about to stop. With false the request fails.',
  },
  useTLS: { type: 'bool', default: false, text: 'The same as tls.enable.' },
  socksProxyConfig: {
    type: 'text',
    default: '{}',
    secret: true,
    text: 'SOCKS 5 proxies for requests to other servers, as JSON: {"10.0.0.0/8":{"addr":"HOST:1080","username":"NAME","password":"PASSWORD"}}. The range 0.0.0.0/0 also takes host names. As in RocketMQ, replication connects directly.',
  },
});

export const TLS_SETTINGS: SettingTable = table('TLS', {
  'tls.server.mode': {
    type: ['disabled', 'permissive', 'enforcing'],
    default: 'permissive',
    text: 'Whether clients may or must use TLS. disabled refuses TLS, permissive allows it, enforcing requires it. If unset, tls.server.need.client.auth=require enforces it.',
  },
  'tls.server.need.client.auth': {
    type: ['none', 'optional', 'require'],
    default: 'none',
    text: 'Whether clients must show a certificate.',
  },
  'tls.server.authClient': {
    type: 'bool',
    default: false,
    text: 'Whether the certificates of clients are checked. If unset, tls.server.trustCertPath turns it on.',
  },
  'tls.enable': {
    type: 'bool',
    default: false,
    text: 'Whether connections to other servers use TLS. If unset, tls.server.mode=enforcing turns it on.',
  },
  'tls.test.mode.enable': {
    type: 'bool',
    default: true,
    text: 'Whether a server that enforces TLS may make its own certificate. A configured one is always used.',
  },
  'tls.config.file': {
    type: 'text',
    public: true,
    default: '/etc/rocketmq/tls.properties',
    text: 'File with further TLS settings.',
  },
  'tls.server.keyPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file with the private key of this server.',
  },
  'tls.server.keyPassword': { type: 'text', default: null, secret: true, text: 'Password of tls.server.keyPath.' },
  'tls.server.certPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file with the certificate of this server.',
  },
  'tls.server.trustCertPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file of the authorities that sign clients.',
  },
  'tls.client.keyPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file with the key for connections to other servers.',
  },
  'tls.client.keyPassword': { type: 'text', default: null, secret: true, text: 'Password of tls.client.keyPath.' },
  'tls.client.certPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file with the certificate shown to other servers.',
  },
  'tls.client.authServer': {
    type: 'bool',
    default: false,
    text: 'Whether the certificates of other servers are checked. If unset, a file of trusted authorities turns it on.',
  },
  'tls.client.trustCertPath': {
    type: 'text',
    public: true,
    default: null,
    text: 'PEM file of the authorities that sign other servers. If unset, a server with a key takes tls.server.trustCertPath.',
  },
  'tls.ciphers': {
    type: 'text',
    public: true,
    default: null,
    text: 'Ciphers that may be used, by the names of Java or OpenSSL, with commas.',
  },
  'tls.protocols': {
    type: 'text',
    public: true,
    default: null,
    text: 'Versions that may be used: TLSv1.2, TLSv1.3 or both.',
  },
});
