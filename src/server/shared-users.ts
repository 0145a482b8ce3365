// Gives the name server and the controller of `gantry start` the users of its brokers. They then require signatures.

import { randomBytes } from 'node:crypto';
import { authConfigOf, innerCredentials } from '../auth/index.ts';
import type { Override, Settings } from '../common/config/index.ts';
import { splitEntries } from '../common/index.ts';
import type { Credentials } from '../remoting/index.ts';

const INNER = 'innerClientAuthenticationCredentials';

/** Returns the users of a broker with access control as settings. `key` stands in for a missing inner user. */
export function usersOfBroker(broker: Settings, key?: Credentials): Override[] {
  if (!authConfigOf(broker).enabled) return [];
  const users = [INNER, 'initAuthenticationUser'].flatMap((name) => {
    const value = broker.text(name);
    return value === undefined ? [] : { key: name, value, from: broker.origin(name) };
  });
  return key === undefined ? users : [...users, { key: INNER, value: JSON.stringify(key), from: 'this start' }];
}

/**
 * Makes up credentials for one start, if a broker has access control but no inner user with which it could sign its
 * registration. No other server can know them, so there are none with several name servers or a controller.
 */
export function ownNamesrvKey(broker: Settings, namesrv: Settings): Credentials | undefined {
  const hasInnerUser = (innerCredentials(broker) ?? innerCredentials(namesrv)) !== undefined;
  const nameServers = splitEntries(broker.text('namesrvAddr') ?? '');
  const hasOthers = nameServers.length > 1 || namesrv.value('enableControllerInNamesrv') === true;
  if (!authConfigOf(broker).enabled || hasInnerUser || hasOthers) return undefined;
  return { accessKey: 'gantry-start', secretKey: randomBytes(24).toString('hex') };
}
