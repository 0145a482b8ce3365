// The settings with which controllers and replicas lose no acknowledged message. Everything that sets up a replicated
// group takes them from here: `gantry start --replicas`, `gantry cluster init` and `startCluster`.

/** Settings as the lines of a configuration file hold them. */
export type SettingTexts = Readonly<Record<string, string>>;

export interface ReplicaSettings {
  /** One entry for each controller, in the order of their addresses. Each needs its own `controllerStorePath` too. */
  readonly controllers: readonly SettingTexts[];
  /** What all replicas of all groups share. Each needs its own name, addresses, ports and store too. */
  readonly broker: SettingTexts;
}

/**
 * `controllers` are host:port, and `replicas` counts the brokers of a group, the master included.
 *
 * A send is answered only when every replica that could be elected has it on its disk, and at least two have. So no
 * failover, no loss of one disk and no power cut of all machines loses it. The price is that a group refuses sends
 * while fewer than two replicas are in sync: it takes three to go on without one.
 */
export function replicaSettings(group: { controllers: readonly string[]; replicas: number }): ReplicaSettings {
  const { controllers, replicas } = group;
  const peers = controllers.map((address, at) => `n${at}-${address}`).join(';');
  return {
    controllers: controllers.map((_, at) => ({
      controllerDLegerGroup: 'controllers',
      controllerDLegerPeers: peers,
      controllerDLegerSelfId: `n${at}`,
      enableElectUncleanMaster: 'false',
    })),
    broker: {
      enableControllerMode: 'true',
      controllerAddr: controllers.join(';'),
      totalReplicas: String(replicas),
      allAckInSyncStateSet: 'true',
      minInSyncReplicas: String(Math.min(2, replicas)),
      flushDiskType: 'SYNC_FLUSH',
    },
  };
}

/** Returns a warning for each way in which a group of this size, with these further settings, promises less. */
export function weakenedSettings(replicas: number, given: SettingTexts): string[] {
  const { broker, controllers } = replicaSettings({ controllers: [''], replicas });
  const safe = { ...controllers[0], ...broker };
  const warnings = Object.entries(given)
    .filter(([key, value]) => Object.hasOwn(safe, key) && safe[key] !== value)
    .map(([key, value]) => `${key}=${value} replaces ${safe[key]}, one of the settings with which nothing is lost`);
  if (replicas === 1) warnings.push('each message has one copy, and is lost with its disk');
  if (replicas === 2 && given['minInSyncReplicas'] !== '1')
    warnings.push('a group of two refuses sends while one of them is away');
  return warnings;
}
