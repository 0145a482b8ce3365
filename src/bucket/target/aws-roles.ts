// Gets credentials through AWS's own library, which is large and therefore an optional peer dependency. Its default
// chain ends at the instance's metadata service, so only single providers of it are used.

import { errorText, silentLogger } from '../../common/index.ts';
import { type CredentialsService, credentialsOf, type S3Credentials } from './credential-formats.ts';
import { STALL_MS } from './http-exchange.ts';
import { httpsAgentFor } from './https-proxy.ts';
import type { Environment } from './s3-address.ts';
import { quoted } from './s3-answers.ts';

type Library = typeof import('@aws-sdk/credential-providers');
type Provider = ReturnType<Library['fromIni']>;

export interface AwsOptions {
  readonly env: Environment;
  /** The bucket's region. It is used if neither AWS_REGION nor a profile names one. */
  readonly region: string;
  /** Replaces the address of the token service. */
  readonly endpoint: string | undefined;
}

/** Returns the credentials of a profile that assumes a role, runs a program or uses single sign-on. */
export function awsProfile(
  files: { profile: string; filepath: string; configFilepath: string },
  options: AwsOptions,
): CredentialsService {
  return service(`the profile ${files.profile}`, (aws) =>
    aws.fromIni({ ...files, ...clientOf(options), ignoreCache: true }),
  );
}

/**
 * Returns undefined unless EKS or ECS has given this container a role. The library reads the other variables itself.
 */
export function awsContainerRole(options: AwsOptions): CredentialsService | undefined {
  const { env } = options;
  if (env['AWS_WEB_IDENTITY_TOKEN_FILE']) {
    return service('the web identity', (aws) => aws.fromTokenFile(clientOf(options)));
  }
  if (!env['AWS_CONTAINER_CREDENTIALS_FULL_URI'] && !env['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI']) return undefined;
  return service("the container's agent", (aws) =>
    aws.fromHttp({ logger: silentLogger, maxRetries: 1, timeout: 5000 }),
  );
}

/** Without a region, or with the defaults mode `auto`, the library would ask the metadata service for the region. */
function clientOf({ env, region: ofBucket, endpoint }: AwsOptions) {
  const region = env['AWS_REGION'] || ofBucket;
  const server =
    endpoint || env['AWS_ENDPOINT_URL_STS'] || env['AWS_ENDPOINT_URL'] || `https://sts.${region}.amazonaws.com`;
  const requestHandler = {
    httpsAgent: httpsAgentFor(new URL(server), env),
    requestTimeout: STALL_MS,
    throwOnRequestTimeout: true,
  };
  return {
    logger: silentLogger,
    parentClientConfig: { region },
    clientConfig: { requestHandler, defaultsMode: 'standard' as const, maxAttempts: 1, ...(endpoint && { endpoint }) },
  };
}

/** Each fetch makes a new provider, because an old provider would answer from its cache. */
function service(name: string, providerOf: (aws: Library) => Provider): CredentialsService {
  const fetch = async (): Promise<S3Credentials> => {
    const aws = await import('@aws-sdk/credential-providers').catch((error: NodeJS.ErrnoException) => {
      if (!error.code?.endsWith('MODULE_NOT_FOUND')) throw error;
      throw new Error(
        'this needs a library of AWS: run "npm install @aws-sdk/credential-providers" beside gantry (with -g if gantry is global)',
      );
    });
    const found = await providerOf(aws)().catch((error) => Promise.reject(new Error(quoted(errorText(error)))));
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = found;
    const credentials = credentialsOf(accessKeyId, secretAccessKey, sessionToken, expiration?.toJSON());
    if (credentials === undefined) throw new Error('its answer has no credentials');
    return credentials;
  };
  return { name, fetch };
}
