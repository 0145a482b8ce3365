// Names the sender of a request, for the history of events.

import { type Request, splitAddress } from '../../../remoting/index.ts';

/** Returns `user@host`, or only the host if the request names no user. The name is checked only with authentication. */
export function senderOf({ channel, header }: Pick<Request, 'channel' | 'header'>): string {
  const user = header.get('AccessKey');
  const { host } = splitAddress(channel.remoteAddress);
  return user ? `${user}@${host}` : host;
}
