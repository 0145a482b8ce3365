// Each of these takes out the remedy for one fault of a real network, which then causes a long outage.
// `npm run mutations -- --only network` shows that the simulation of real brokers notices.

import type { Change, Mutation } from '../mutation-list.ts';

function fault(name: string, episode: string, ...changes: Change[]): Mutation {
  return { name: `network: ${name}`, histories: '--brokers --mode controller', episode, changes };
}

export const NETWORK_MUTATIONS: readonly Mutation[] = [
  fault('a connection that a firewall has forgotten is kept', 'a firewall forgets', {
    file: 'remoting/outgoing-requests.js',
    find: 'askAgain && new LinkWatch(',
    replace: 'undefined && new LinkWatch(',
  }),
  fault("one-way messages go to a machine's old address", 'another address', {
    file: 'remoting/link-watch.js',
    find: 'this.#lastCode = code;',
    replace: 'if (isOneway) return; this.#lastCode = code;',
  }),
  fault(
    'clients stay with a name server that is cut off',
    'loses its peers',
    {
      file: 'client/connection/name-servers.js',
      find: 'this.addresses.filter((address) => address !== current)',
      replace: '[]',
    },
    { file: 'namesrv/cut-off.js', find: 'if (wasPaused)', replace: 'if (true)' },
  ),
  fault('slaves with every acknowledged message cannot be elected', 'loses only the other brokers', {
    file: 'controller/eligible.js',
    find: 'if (!isShort || ids.length === 0)',
    replace: 'if (true)',
  }),
];
