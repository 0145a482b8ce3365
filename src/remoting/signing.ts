// Signs outgoing requests. RocketMQ calls this AclClientRPCHook.

import { createHmac } from 'node:crypto';
import type { ExtFields } from './types.ts';

/** A user's name and password. RocketMQ calls this SessionCredentials. */
export interface Credentials {
  readonly accessKey: string;
  readonly secretKey: string;
  readonly securityToken?: string;
}

/** Java turns these into `?` before it checks a signature. */
const LONE_SURROGATES = /\p{Surrogate}/gu;

/** Adds AccessKey and Signature: the HMAC-SHA1 of all values, ordered by field name, followed by the body. */
export function signedFields(credentials: Credentials, ext?: ExtFields | null, body?: Uint8Array | null): ExtFields {
  const { accessKey, secretKey, securityToken } = credentials;
  const fields: ExtFields = { ...ext, AccessKey: accessKey, SecurityToken: securityToken, Signature: undefined };
  let content = '';
  for (const name of Object.keys(fields).sort()) {
    const value = fields[name];
    if (typeof value === 'string') fields[name] = value.replace(LONE_SURROGATES, '?');
    content += fields[name] ?? '';
  }
  const hmac = createHmac('sha1', secretKey).update(content);
  if (body) hmac.update(body);
  fields['Signature'] = hmac.digest('base64');
  return fields;
}
