// Finds the other copies of a broker's log: the brokers of its group, as the name servers list them, and then its
// bucket. The store may ask for them while it opens, before the broker has any other part.

import type { Bucket, BucketLog } from '../../../../bucket/index.ts';
import { errorText, type Findings, splitEntries } from '../../../../common/index.ts';
import { type LookupNetwork, NameServerList } from '../../../../remoting/discovery/index.ts';
import type { Invoke } from '../../../../remoting/index.ts';
import { addressText } from '../../../../remoting/index.ts';
import type { LoadDependencies, LogSource } from '../../../../store/index.ts';
import { nameServerEntries } from '../../register/find-name-servers.ts';
import type { Member } from '../role/member.ts';
import { registeredMembers } from '../role/registered-members.ts';
import { bucketSource } from './bucket-source.ts';
import { replicaSource } from './replica-source.ts';

export interface LogCopiesDependencies extends Pick<Member, 'config' | 'fs' | 'logger' | 'peerClock' | 'random'> {
  readonly findings: Findings;
  readonly invoke: Invoke;
  readonly lookupNetwork?: LookupNetwork | undefined;
  /** Takes the place of the bucket that the settings name. */
  readonly bucket?: Bucket | undefined;
  readonly hasReplicas: boolean;
  /** The configured name servers, and the name server in the broker's own process. */
  readonly namesrvAddrs?: string | undefined;
  readonly ownNamesrvAddr?: string | undefined;
}

interface RunningBroker {
  readonly nameServers: { readonly addresses: readonly string[] };
  readonly internals: { readonly backup: { log(): Promise<BucketLog | undefined> } | undefined };
}

const TIMEOUT_MS = 2000;

export class LogCopies {
  readonly #deps: LogCopiesDependencies;
  #running: RunningBroker | undefined;
  /** A connection to the bucket for repairs while the store opens. It is made at the first such repair. */
  #early: Promise<{ bucket: Bucket; log: Promise<BucketLog | undefined> }> | undefined;
  #isStoreOpen = false;
  /** The members that were found last. They are asked if no name server answers. */
  #members: readonly string[] = [];

  constructor(deps: LogCopiesDependencies) {
    this.#deps = deps;
  }

  get forStore(): LoadDependencies['repair'] {
    const { config, hasReplicas } = this.#deps;
    const bucket = config.gantryBucket === '' ? [] : [bucketSource(() => this.#bucketLog())];
    const find = async (): Promise<LogSource[]> => [...(hasReplicas ? await this.#replicas() : []), ...bucket];
    return { sources: hasReplicas || bucket.length > 0 ? find : undefined };
  }

  /** Call this when the store has opened, or has failed to. */
  async endStart(): Promise<void> {
    this.#isStoreOpen = true;
    const early = await this.#early?.catch(() => undefined);
    if (early?.bucket !== this.#deps.bucket) early?.bucket.close();
  }

  /**
   * From now on the broker's own name servers and bucket are asked. The broker can't be passed to the constructor,
   * because it is built on the open store. So the broker's constructor calls this.
   */
  use(broker: RunningBroker): void {
    this.#running = broker;
  }

  async #bucketLog(): Promise<BucketLog | undefined> {
    if (this.#isStoreOpen) return await this.#running?.internals.backup?.log();
    this.#early ??= Promise.all([import('../backup/broker-backup.ts'), import('../../../../bucket/index.ts')]).then(
      ([{ bucketOf }, { BucketLog }]) => {
        const bucket = this.#deps.bucket ?? bucketOf(this.#deps);
        return { bucket, log: BucketLog.open(bucket, ({ message }) => this.#deps.logger.warn(message)) };
      },
    );
    return await (await this.#early).log;
  }

  async #replicas(): Promise<LogSource[]> {
    const { config, invoke, logger } = this.#deps;
    const own = addressText(config.brokerIP1, config.listenPort);
    const members = new Set<string>();
    const known = this.#running?.nameServers.addresses ?? (await this.#lookUpNameServers());
    // A name server that has just started knows only some of the members, so all are asked.
    const ask = async (address: string): Promise<void> => {
      const found = await registeredMembers({ invoke, nameServers: () => [address] }, config, TIMEOUT_MS);
      for (const member of found.values()) if (member !== own) members.add(member);
    };
    await Promise.all(known.map((address) => ask(address).catch((error) => logger.debug(errorText(error)))));
    if (members.size > 0) this.#members = [...members];
    return this.#members.map((address) => replicaSource(invoke, address));
  }

  async #lookUpNameServers(): Promise<readonly string[]> {
    const {
      config,
      peerClock: clock,
      logger,
      findings,
      lookupNetwork: network,
      namesrvAddrs = '',
      ownNamesrvAddr,
    } = this.#deps;
    const periodMs = (): number => config.updateNameServerAddrPeriod;
    const list = new NameServerList(nameServerEntries(config, splitEntries(namesrvAddrs)), {
      clock,
      logger,
      findings,
      network,
      periodMs,
    });
    await list.refresh().finally(() => list.stop());
    return [...list.addresses, ...(ownNamesrvAddr === undefined ? [] : [ownNamesrvAddr])];
  }
}
