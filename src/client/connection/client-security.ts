// Decides how a client signs and encrypts its requests, from its options or else from the environment.

import type { ConnectionOptions } from 'node:tls';
import { attempt, checkArgument, GantryError, is, isRecord, type Rules } from '../../common/index.ts';
import { type Disk, type FileSystem, nodeFileSystem, readWhole } from '../../io/index.ts';
import { type Credentials, certificatesIn, nodeTls, type TlsDialer } from '../../remoting/index.ts';

/** These options say how a client signs and encrypts its requests. */
export interface SecurityOptions {
  /**
   * Requests are signed with these credentials, or not at all if this is null. The default comes from the environment
   * variables ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY.
   */
  credentials?: Credentials | null | undefined;
  /**
   * Encrypts all connections. `true` checks servers as Node does; an object is passed to `tls.connect`.
   * The default comes from the environment variables GANTRY_TLS, GANTRY_TLS_CA, GANTRY_TLS_SERVER_NAME, GANTRY_TLS_CERT
   * and GANTRY_TLS_KEY.
   */
  tls?: boolean | ConnectionOptions | TlsDialer | undefined;
}

export const SECURITY_RULES: Rules<SecurityOptions> = {
  credentials: {
    allowed: 'null, or an object with the strings accessKey and secretKey',
    passes: (value) =>
      value === null ||
      (isRecord(value) &&
        is.either(is.text, is.finite).passes(value['accessKey'] ?? '') &&
        is.either(is.text, is.bytes).passes(value['secretKey'] ?? '') &&
        is.text.passes(value['securityToken'] || '')),
  },
  tls: { ...is.either(is.boolean, is.object), allowed: 'true, false, or an object with options of tls.connect' },
};

/** These can be passed to a RemotingClient as options. */
export interface ClientSecurity {
  credentials: Credentials | undefined;
  tls: TlsDialer | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Works out the credentials and TLS settings of a client.
 * @throws GantryError CONFIG_VALUE
 */
export function clientSecurity(
  options: SecurityOptions & { fs?: Disk } = {},
  environment: Environment = process.env,
): ClientSecurity {
  checkArgument('the options of clientSecurity', options, is.object);
  checkArgument('credentials', options.credentials ?? null, SECURITY_RULES.credentials);
  checkArgument('tls', options.tls ?? false, SECURITY_RULES.tls);
  checkArgument('environment', environment, is.object);
  const credentials = options.credentials === null ? undefined : (options.credentials ?? credentialsIn(environment));
  if (credentials !== undefined && !(credentials.accessKey && credentials.secretKey)) {
    const names = options.credentials ? 'accessKey and secretKey' : 'ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY';
    throw new GantryError('CONFIG_VALUE', `credentials need both ${names}`);
  }
  const tls = options.tls ?? tlsIn(environment, (options.fs as FileSystem | undefined) ?? nodeFileSystem);
  if (tls === false) return { credentials, tls: undefined };
  const given = tls === true ? {} : tls;
  return { credentials, tls: 'clientOptions' in given ? given : { clientOptions: () => given } };
}

function credentialsIn(environment: Environment): Credentials | undefined {
  const { ROCKETMQ_ACCESS_KEY: accessKey = '', ROCKETMQ_SECRET_KEY: secretKey = '' } = environment;
  return accessKey === '' && secretKey === '' ? undefined : { accessKey, secretKey };
}

function tlsIn(environment: Environment, fs: FileSystem): ConnectionOptions | false {
  const isImplied = ['GANTRY_TLS_CA', 'GANTRY_TLS_CERT', 'GANTRY_TLS_SERVER_NAME'].some((name) => environment[name]);
  const mode = environment['GANTRY_TLS'] || String(isImplied);
  if (mode === 'false') return false;
  if (mode !== 'true' && mode !== 'insecure') {
    throw new GantryError('CONFIG_VALUE', `GANTRY_TLS=${mode} is not allowed: use true, false or insecure`);
  }
  const [ca, cert, key] = ['GANTRY_TLS_CA', 'GANTRY_TLS_CERT', 'GANTRY_TLS_KEY'].map((name) => {
    const path = environment[name];
    if (!path) return undefined;
    const bytes = readWhole(fs, path);
    if (bytes === undefined) throw new GantryError('CONFIG_VALUE', `${name}=${path}: there is no such file`);
    return Buffer.from(bytes);
  });
  const options = { ca, cert, key, rejectUnauthorized: mode === 'true' };
  const name = environment['GANTRY_TLS_SERVER_NAME'];
  if (ca === undefined && !name) return options;
  if (name === '*') return { ...options, checkServerIdentity: () => undefined };
  const pinned = attempt(() => certificatesIn(String(ca))) ?? [];
  return {
    ...options,
    // A certificate that is itself in the file identifies its server better than any name.
    checkServerIdentity: (host, shown) =>
      pinned.some(({ raw }) => raw.equals(shown.raw)) ? undefined : nodeTls().checkServerIdentity(name || host, shown),
  };
}
