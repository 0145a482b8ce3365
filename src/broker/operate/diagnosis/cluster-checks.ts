// Checks whether clients can reach the broker, and how its replicas are doing.

import { bytesText, countOf } from '../../../common/index.ts';
import { MASTER_ID, namesRefusal } from '../../../remoting/index.ts';
import { STALL_MS } from './store-checks.ts';
import type { BrokerSnapshot, Finding } from './types.ts';

const LOOPBACK = /^(127\.|localhost\b|::1$|\[::1\])/;

export function* wrongAddress({ address, network: { listenHost } }: BrokerSnapshot): Iterable<Finding> {
  if (listenHost === undefined || LOOPBACK.test(listenHost) === LOOPBACK.test(address)) return;
  // In a container with published ports, localhost is the right address for clients on the host.
  const isUsable = LOOPBACK.test(address);
  const why = isUsable ? 'which other machines cannot reach' : `but the broker listens only on ${listenHost}`;
  yield {
    id: 'wrong-address',
    severity: isUsable ? 'note' : 'warning',
    figures: { address, listenHost },
    text: `Clients are told to connect to ${address}, ${why}.`,
    advice: 'Set brokerIP1 or --advertise to an address that clients can reach, and listen there with --host.',
  };
}

export function* notRegistered({ network: { nameServers } }: BrokerSnapshot): Iterable<Finding> {
  for (const { address, error: reason, registered } of nameServers) {
    if (registered || reason === undefined) continue;
    yield {
      id: 'not-registered',
      severity: nameServers.some((other) => other.registered) ? 'warning' : 'error',
      figures: { address, reason },
      text: `The name server ${address} cannot tell clients about this broker: ${reason}.`,
      advice: namesRefusal(reason)
        ? 'Start that name server, or correct namesrvAddr.'
        : 'That name server may be running, although this broker cannot register with it. ' +
          'Check its log, the network from this broker to it, and namesrvAddr.',
    };
  }
}

export function* openToAll({ network: { exposure, listenHost } }: BrokerSnapshot): Iterable<Finding> {
  if (exposure === undefined) return;
  const [risk, remedy = 'authenticationEnabled=true'] = exposure.split(': set ');
  yield {
    id: 'open-to-all',
    severity: 'note',
    figures: { listenHost },
    text: `The broker is ${risk}.`,
    advice: `Set ${remedy}. Or keep the port behind a firewall.`,
  };
}

export function* replicas({ log, replication: { needed, replicas } }: BrokerSnapshot): Iterable<Finding> {
  const inSync = replicas.filter((replica) => replica.inSync).length;
  if (inSync < needed) {
    yield {
      id: 'replicas-missing',
      severity: 'error',
      figures: { inSync, needed },
      text: `Sends fail: each send needs ${countOf(needed, 'slave')} in sync, and the broker has ${inSync}.`,
      advice:
        "Start the slaves, and check that they can reach the master's haListenPort. " +
        'To accept sends with fewer replicas, lower inSyncReplicas or minInSyncReplicas.',
    };
  }
  const isHeldBack = log.waitMs.confirmed >= STALL_MS;
  for (const { address, behindBytes: bytes, inSync: counts, isCurrentLearner } of replicas) {
    if (isCurrentLearner || (counts && !(isHeldBack && bytes > 0))) continue;
    const effect = counts
      ? 'the master cannot confirm new messages until that slave has them'
      : 'does not count as in sync';
    yield {
      id: 'replica-behind',
      severity: 'warning',
      ...(counts && { watermark: 'confirmed' }),
      figures: { address, bytes },
      text: `The slave ${address} is ${bytesText(bytes)} behind, and ${effect}.`,
      advice: 'Run "gantry doctor" against that slave, and check the network to it.',
    };
  }
}

export function* noSnapshot({ replication }: BrokerSnapshot): Iterable<Finding> {
  if (replication.hasSnapshot) return;
  yield {
    id: 'snapshot-not-copied',
    severity: 'warning',
    figures: {},
    text:
      "This new replica has not copied all of its master's state yet, such as the max " +
      'offsets of queues and the contents of compacted topics. ' +
      'Until it has, it does not count as in sync, and cannot become master.',
    advice:
      "Keep the master running. If this persists after the replica's CommitLog has " +
      'caught up, the finding table-not-copied gives the reason.',
  };
}

export function* noMaster({ replication, standing, writeRefusal }: BrokerSnapshot): Iterable<Finding> {
  const { brokerId, master } = replication;
  if (master === undefined || master.connected) return;
  // The finding `replica-stopped` already says why this slave copies nothing, and its master may well be running.
  if (standing.some(({ id }) => id === 'replica-stopped')) return;
  // A master with a fixed role is a slave only while it is held back, and says so itself. Those findings don't
  // tell that its own log has failed.
  const isHeldBack = standing.some(({ id }) => id === 'election-waits' || id === 'master-behind-slave');
  if (brokerId === MASTER_ID && isHeldBack && writeRefusal === undefined) return;
  const { address, error } = master;
  const reason =
    error ?? (address === undefined ? "it does not know its master's address" : `it is not connected to ${address}`);
  yield {
    id: 'no-master',
    severity: 'error',
    watermark: 'wrote',
    figures: { address, reason },
    text: `This slave is not replicating the CommitLog: ${reason}.`,
    // The protocol has no frame for a refusal, so a slave can't tell a master that waits from one that is gone.
    advice:
      writeRefusal === undefined
        ? 'If the master is down, start it. If it is running, check brokerName, brokerIP2 and haListenPort, and ' +
          'read its log: a master that has a backup bucket may be waiting for the bucket. ' +
          "To elect a master, a quorum of the controllers, or of a DLedger group's members, must be running."
        : `The slave cannot write to its own CommitLog: ${writeRefusal}. ` +
          'If an fsync has failed, check the disk and restart the broker.',
  };
}
