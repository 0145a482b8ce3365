// Each of these takes out the remedy for one fault of a real network, which then causes a long outage.
// `npm run mutations -- --only network` shows that the simulation of real brokers notices.

import type { Change, Mutation } from '../mutation-list.ts';

function fault(name: string, episode: string, ...changes: Change[]): Mutation {
  return { name: `network: ${name}`, histories: '--brokers --mode controller', draws: [episode], changes };
}

/** Such a mutation takes something slow for dead, which the calm histories notice. */
function haste(name: string, ...changes: Change[]): Mutation {
  return { name: `slow: ${name}`, histories: '--calm --mode controller', changes };
}

function closingWhen(condition: string): Change {
  const find = 'found: (successor) => (';
  return { file: 'remoting/peer-link.js', find, replace: `${find}${condition} && channel.giveUp('it is silent'), ` };
}

export const NETWORK_MUTATIONS: readonly Mutation[] = [
  fault('a connection that a firewall has forgotten is kept', 'a firewall forgets', {
    file: 'remoting/outgoing-requests.js',
    find: 'silence && new LinkWatch(',
    replace: 'undefined && new LinkWatch(',
  }),
  fault("one-way messages go to a machine's old address", 'another address', {
    file: 'remoting/outgoing-requests.js',
    find: 'this.watch?.wrote(',
    replace: 'if (flag !== FLAG_ONEWAY) this.watch?.wrote(',
  }),
  fault(
    'clients stay with a name server that is cut off',
    'loses its peers',
    {
      file: 'client/connection/name-servers.js',
      find: 'this.addresses.filter((address) => address !== current)',
      replace: '[]',
    },
    { file: 'cluster/namesrv/cut-off.js', find: 'if (wasPaused)', replace: 'if (true)' },
  ),
  fault('slaves with every acknowledged message cannot be elected', 'loses only the other brokers', {
    file: 'cluster/controller/eligible.js',
    find: 'if (!isShort || ids.length === 0)',
    replace: 'if (true)',
  }),
  haste(
    'a drop-out resets the heartbeats, and the reset causes an election',
    closingWhen("this.#options.address.endsWith(':9878')"),
    {
      file: 'remoting/peer-exit.js',
      find: 'await client.isAbsent(address)',
      replace: 'true',
    },
  ),
  haste('an upload is closed because a second connection is answered', closingWhen("requests.isUnderWay('sends')")),
  haste('ordered sends overtake those on a replaced connection', {
    file: 'remoting/peer-link.js',
    find: 'if (this.#checks === undefined)',
    replace: 'if (true)',
  }),
  {
    name: 'slow: a heartbeat stands for a working disk',
    histories: '--brokers --mode controller',
    draws: ['disk hangs'],
    changes: [
      { file: 'store/replication/replica/disk-progress.js', find: 'return ms >= ', replace: 'return false && ms >= ' },
    ],
  },
];
