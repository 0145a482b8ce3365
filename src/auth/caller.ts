// The user behind a request. It is kept with whatever outlives the request, such as a waiting pull or a producer's
// registration, so that the user's rights can be checked again when a message leaves.

import type { ExtFields, HeaderView } from '../remoting/index.ts';

export interface Caller {
  /** Empty if a whitelist has admitted the request without a valid signature. */
  readonly username: string;
  readonly sourceIp: string;
  /** A request that has come through a dashboard has two addresses, and the user's rules must allow both. */
  readonly secondIp?: string | undefined;
  /** Whether the user's ACL decides. It doesn't without authorization, or for a request on its whitelist. */
  readonly isChecked: boolean;
}

/** Any user may send this field, because a second address can only take rights away. */
export const SECOND_IP_FIELD: string = 'gantryUserSecondIp';

/** The fields in which a proxy or a broker names the client whose request it passes on. */
export const CALLER_FIELDS: readonly string[] = ['gantryUser', 'gantryUserIp', 'gantryUserChecked', SECOND_IP_FIELD];

/** Without a caller the fields are undefined. Put them after the client's own fields, which they must replace. */
export function callerFields(caller: Caller | undefined): ExtFields {
  return {
    gantryUser: caller?.username,
    gantryUserIp: caller?.sourceIp,
    gantryUserChecked: caller?.isChecked,
    [SECOND_IP_FIELD]: caller?.secondIp,
  };
}

export function namedCaller(header: HeaderView): Caller | undefined {
  const username = header.get('gantryUser');
  if (username === undefined) return undefined;
  return {
    username,
    sourceIp: header.get('gantryUserIp') ?? '',
    secondIp: header.get(SECOND_IP_FIELD),
    isChecked: header.bool('gantryUserChecked', true),
  };
}
