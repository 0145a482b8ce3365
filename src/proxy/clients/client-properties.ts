// Checks the properties with which an application describes its client. Nothing verifies them, so they serve only for
// diagnosis. The limits are those of `Settings.client_properties` in rocketmq-apis.

import { codecOf } from '../protocol/codec.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import type { Settings } from '../protocol/types.ts';

const MAX_PROPERTIES = 32;
const MAX_VALUE_LENGTH = 256;
const MAX_ENCODED_BYTES = 4096;
const KEY = /^[a-zA-Z][a-zA-Z0-9_.-]{0,63}$/;

/** @throws ProxyError INVALID_CLIENT_PROPERTIES */
export function checkClientProperties({ clientProperties = {} }: Settings): void {
  const fault = faultOf(clientProperties);
  if (fault !== undefined) throw new ProxyError(Code.INVALID_CLIENT_PROPERTIES, `client properties: ${fault}`);
}

function faultOf(clientProperties: Readonly<Record<string, string>>): string | undefined {
  const entries = Object.entries(clientProperties);
  if (entries.length === 0) return undefined;
  if (entries.length > MAX_PROPERTIES) return `there are ${entries.length}, the limit is ${MAX_PROPERTIES}`;
  for (const [key, value] of entries) {
    if (!KEY.test(key)) return `the key ${JSON.stringify(key.slice(0, 65))} does not match ${KEY.source}`;
    // A character may take two UTF-16 units, so the characters must be counted. The first test only avoids doing that
    // for a huge value.
    if (value.length > 2 * MAX_VALUE_LENGTH || [...value].length > MAX_VALUE_LENGTH) {
      return `the value of ${key} has more than ${MAX_VALUE_LENGTH} characters`;
    }
  }
  const bytes = codecOf<Partial<Settings>>('Settings').encode({ clientProperties }).length;
  return bytes > MAX_ENCODED_BYTES ? `they take ${bytes} bytes, the limit is ${MAX_ENCODED_BYTES}` : undefined;
}
