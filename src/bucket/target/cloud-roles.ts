// Gets the credentials of a role: from an instance's metadata service, or from the token service of Alibaba or Tencent
// in exchange for a pod's token. None of these requests is signed.

import {
  type CredentialsDependencies,
  type CredentialsService,
  fieldsOf,
  fromFields,
  requireText,
  type S3Credentials,
} from './credential-formats.ts';
import { HttpConnections } from './http-exchange.ts';
import { endpointOf, PRINTABLE } from './s3-address.ts';
import { quoted } from './s3-answers.ts';

interface MetadataService {
  readonly endpoint: string;
  /**
   * The path of the credentials. If it ends with a slash, a GET of it returns the name of the role, which is then
   * appended.
   */
  readonly path: string;
  /** Where a PUT gets a session token, and the header that carries it. */
  readonly session?: readonly [path: string, header: string];
}

const METADATA_SERVICES: Readonly<Record<string, MetadataService>> = {
  aws: {
    endpoint: 'http://169.254.169.254',
    path: '/latest/meta-data/iam/security-credentials/',
    session: ['/latest/api/token', 'X-aws-ec2-metadata-token'],
  },
  alibaba: {
    endpoint: 'http://100.100.100.200',
    path: '/latest/meta-data/ram/security-credentials/',
    session: ['/latest/api/token', 'X-aliyun-ecs-metadata-token'],
  },
  tencent: { endpoint: 'http://metadata.tencentyun.com', path: '/latest/meta-data/cam/security-credentials/' },
  huawei: {
    endpoint: 'http://169.254.169.254',
    path: '/openstack/latest/securitykey',
    session: ['/meta-data/latest/api/token', 'X-Metadata-Token'],
  },
};

const MAX_ANSWER_BYTES = 64 * 1024;

/** `endpoint` replaces the cloud's usual address. */
export function instanceRole(
  cloud: string,
  endpoint: string | undefined,
  deps: CredentialsDependencies,
): CredentialsService {
  const service = METADATA_SERVICES[cloud];
  if (service === undefined) {
    throw new Error(`gantryBucketInstanceRole is one of ${Object.keys(METADATA_SERVICES).join(', ')}`);
  }
  const ofAws = cloud === 'aws' ? deps.env['AWS_EC2_METADATA_SERVICE_ENDPOINT'] : undefined;
  const server = endpointOf(endpoint || ofAws || service.endpoint, 'the address of a metadata service');
  const fetch = async (): Promise<S3Credentials> => {
    const headers: Record<string, string> = {};
    if (service.session !== undefined) {
      const [path, header] = service.session;
      const { status, text } = await ask(server, 'PUT', path, { [`${header}-ttl-seconds`]: '60' }, '', deps);
      // An older service has no sessions, and answers without a token.
      if (status === 200 && PRINTABLE.test(text)) headers[header] = text;
    }
    let { path } = service;
    if (path.endsWith('/')) {
      const { status, text } = await ask(server, 'GET', path, headers, '', deps);
      if (status !== 200 || !/^[\w+=,.@-]+$/.test(text)) {
        throw new Error(`it names no role of this instance (HTTP ${status})`);
      }
      path += text;
    }
    return credentialsIn(await ask(server, 'GET', path, headers, '', deps));
  };
  return { name: `the metadata service at ${server.host}`, fetch };
}

/** Returns undefined unless Alibaba's ACK (RRSA) or Tencent's TKE has given this pod a role. */
export function podRole(endpoint: string | undefined, deps: CredentialsDependencies): CredentialsService | undefined {
  const { clock, env, fs } = deps;
  const ofAlibaba = env['ALIBABA_CLOUD_OIDC_TOKEN_FILE'];
  const ofTencent = env['TKE_WEB_IDENTITY_TOKEN_FILE'];
  const file = ofAlibaba || ofTencent;
  if (!file) return undefined;
  const server = endpointOf(endpoint || (ofAlibaba ? 'https://sts.aliyuncs.com' : 'https://sts.tencentcloudapi.com'));
  const variable = (name: string): string => {
    if (!env[name]) throw new Error(`${name} is not set`);
    return env[name];
  };
  const askAlibaba = (token: string): Promise<Answer> => {
    const time = encodeURIComponent(new Date(clock.now()).toISOString().replace(/\.\d+/, ''));
    const form = new URLSearchParams({
      RoleArn: variable('ALIBABA_CLOUD_ROLE_ARN'),
      OIDCProviderArn: variable('ALIBABA_CLOUD_OIDC_PROVIDER_ARN'),
      OIDCToken: token,
      RoleSessionName: 'gantry',
    });
    const path = `/?Action=AssumeRoleWithOIDC&Version=2015-04-01&Format=JSON&Timestamp=${time}`;
    return ask(server, 'POST', path, { 'Content-Type': 'application/x-www-form-urlencoded' }, `${form}`, deps);
  };
  const askTencent = (token: string): Promise<Answer> => {
    const headers = {
      'Content-Type': 'application/json',
      Authorization: 'SKIP',
      'X-TC-Action': 'AssumeRoleWithWebIdentity',
      'X-TC-Version': '2018-08-13',
      'X-TC-Region': variable('TKE_REGION'),
      'X-TC-Timestamp': `${Math.floor(clock.now() / 1000)}`,
    };
    const role = { ProviderId: variable('TKE_PROVIDER_ID'), RoleArn: variable('TKE_ROLE_ARN') };
    const body = JSON.stringify({ ...role, WebIdentityToken: token, RoleSessionName: 'gantry' });
    return ask(server, 'POST', '/', headers, body, deps);
  };
  const fetch = async (): Promise<S3Credentials> => {
    // Kubernetes replaces the token from time to time.
    const token = requireText(fs, file);
    return credentialsIn(await (ofAlibaba ? askAlibaba : askTencent)(token), [token]);
  };
  return { name: `the token service at ${server.host}`, fetch };
}

interface Answer {
  readonly status: number;
  readonly text: string;
}

async function ask(
  server: URL,
  method: string,
  path: string,
  given: Record<string, string>,
  text: string,
  deps: CredentialsDependencies,
): Promise<Answer> {
  const connections = new HttpConnections(server, deps);
  const body = [Buffer.from(text)];
  const headers = method === 'GET' ? given : { ...given, 'Content-Length': `${body[0]!.length}` };
  try {
    const answer = await connections.exchange({ method, path, headers, body, maxAnswerBytes: MAX_ANSWER_BYTES });
    return { status: answer.status, text: answer.body.toString().trim() };
  } finally {
    connections.close();
  }
}

function credentialsIn({ status, text }: Answer, secrets: string[] = []): S3Credentials {
  const fields = fieldsOf(text);
  const credentials = status === 200 ? fromFields(fields) : undefined;
  if (credentials !== undefined) return credentials;
  const said = [fields['Code'], fields['Message']].map((value) => quoted(value, secrets.filter(Boolean)));
  throw new Error(`its answer has no credentials (${[`HTTP ${status}`, ...said].filter(Boolean).join(', ')})`);
}
