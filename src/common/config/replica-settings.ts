// The settings with which controllers and replicas lose no acknowledged message. Everything that sets up a replicated
// group takes them from here: `gantry start --replicas`, `gantry cluster init` and `startCluster`.

/** Settings with their values as text, as in a configuration file. */
export type SettingTexts = Readonly<Record<string, string>>;

export interface ReplicaSettings {
  /** One entry for each controller, in the order of their addresses. Each needs its own `controllerStorePath` too. */
  readonly controllers: readonly SettingTexts[];
  /** What all replicas of all groups share. Each needs its own name, addresses, ports and store too. */
  readonly broker: SettingTexts;
}

/** The guarantees below also rest on these defaults. They are not written, since nobody has chosen them. */
export const SAFE_DEFAULTS: SettingTexts = {
  enableElectUncleanMaster: 'false',
  allAckInSyncStateSet: 'true',
  flushDiskType: 'SYNC_FLUSH',
};

/**
 * `controllers` are host:port, and `replicas` counts the brokers of a group, the master included.
 *
 * A send is answered only when the message is on the disk of every replica that could be elected, and on at least two
 * disks. So the message survives a failover, the loss of one disk, or a power failure of all machines. The price is
 * that a group refuses sends while fewer than two replicas are in sync. So it needs three replicas to keep working when
 * one is down.
 */
export function replicaSettings(group: { controllers: readonly string[]; replicas: number }): ReplicaSettings {
  const { controllers, replicas } = group;
  const peers = controllers.map((address, at) => `n${at}-${address}`).join(';');
  return {
    controllers: controllers.map((_, at) => ({
      controllerDLegerGroup: 'controllers',
      controllerDLegerPeers: peers,
      controllerDLegerSelfId: `n${at}`,
    })),
    broker: {
      enableControllerMode: 'true',
      controllerAddr: controllers.join(';'),
      totalReplicas: String(replicas),
      minInSyncReplicas: String(Math.min(2, replicas)),
    },
  };
}

/**
 * The times with which a group on several machines takes sends again within 8 s after one of them has vanished. Each
 * limit is longer than a pause of 2 s, the interval of its heartbeats and a few retransmissions together.
 */
export const FAILOVER_TIMES: { readonly controller: SettingTexts; readonly broker: SettingTexts } = {
  controller: { jRaftElectionTimeoutMs: '2500' },
  broker: {
    controllerHeartBeatTimeoutMills: '4000',
    haSendHeartbeatInterval: '500',
    haHousekeepingInterval: '4000',
    haMaxTimeSlaveNotCatchup: '4000',
    // A send waits until a silent slave has either answered or left the set.
    slaveTimeout: '5000',
  },
};

/**
 * Returns a warning for each way in which this number of replicas, or a `given` setting, weakens the guarantees above.
 */
export function weakenedSettings(replicas: number, given: SettingTexts): string[] {
  const { broker, controllers } = replicaSettings({ controllers: [''], replicas });
  const safe = { ...SAFE_DEFAULTS, ...controllers[0], ...broker };
  const warnings = Object.entries(given)
    .filter(([key, value]) => Object.hasOwn(safe, key) && safe[key] !== value)
    .map(([key, value]) => `${key}=${value} replaces ${safe[key]}, one of the settings with which nothing is lost`);
  if (given['inSyncReplicas'] !== undefined && given['allAckInSyncStateSet'] === undefined) {
    warnings.push('inSyncReplicas turns allAckInSyncStateSet off, one of the settings with which nothing is lost');
  }
  if (replicas === 1) warnings.push('there is only one replica, so messages are lost if its disk fails');
  if (replicas === 2 && given['minInSyncReplicas'] !== '1') {
    warnings.push('a group of two refuses sends while one of them is unavailable');
  }
  return warnings;
}
