// Quotas as clients, commands and brokers name them. RocketMQ has none (docs/operate/administration.md).

/** The limits of a quota. Each holds for one broker. `unlimited` lifts the limit of the default quota. */
export interface QuotaLimits {
  /** The messages a second that may be sent. */
  readonly sendMessages?: number | 'unlimited' | undefined;
  /** The bytes of bodies a second that may be sent. */
  readonly sendBytes?: number | 'unlimited' | undefined;
  /** The messages a second that are delivered to consumers. */
  readonly deliverMessages?: number | 'unlimited' | undefined;
  /** The bytes of bodies a second that are delivered to consumers. */
  readonly deliverBytes?: number | 'unlimited' | undefined;
  /** The connections that a user may have. */
  readonly connections?: number | 'unlimited' | undefined;
  /** Unused rates are saved up for this many ms, and may then be used at once. The default is 1000. */
  readonly burstMs?: number | undefined;
}

export type QuotaLimit = keyof QuotaLimits;

/** A change of a quota. A limit that is left out stays as it is, and null removes it. */
export type QuotaChange = { readonly [Limit in QuotaLimit]?: QuotaLimits[Limit] | null };

export interface Quota extends QuotaLimits {
  /** `Topic:NAME`, `Group:NAME` or `User:NAME`. The name `*` stands for each one that has no such limit of its own. */
  readonly resource: string;
}

/** A topic, group or user that a quota has held back on one broker. */
export interface QuotaUse {
  readonly resource: string;
  readonly action: 'send' | 'deliver' | 'connect';
  /** Names the resource and its limits, such as `Group:billing (200 messages/s delivered)`. */
  readonly text: string;
  /** The numbers of requests that had to wait, and that were refused. */
  readonly delayed: number;
  readonly refused: number;
  /** Whether that has happened in the last 15 s. */
  readonly isLimited: boolean;
}

/** The answer to GANTRY_GET_QUOTAS. */
export interface BrokerQuotas {
  readonly brokerName: string;
  /** `isAbsent` marks the quota of a topic, group or user that this broker doesn't have. */
  readonly quotas: ReadonlyArray<Quota & { readonly isAbsent?: true }>;
  readonly uses: readonly QuotaUse[];
}

/** A quota as some brokers have it. If brokers differ, a resource has several of these. */
export interface ClusterQuota extends Quota {
  /** The names of the brokers that have these limits. */
  readonly brokers: readonly string[];
  /**
   * Each limit, summed over all brokers that were asked. It is `unlimited` if one of them has no such limit. Brokers
   * without the topic are left out. `burstMs` is not summed.
   */
  readonly total: QuotaLimits;
  /** The topics, groups or users that this quota has held back in the last 15 s. */
  readonly limited: readonly string[];
}

export type QuotaKind = 'Topic' | 'Group' | 'User';

export const QUOTA_LIMITS: readonly QuotaLimit[] = [
  'sendMessages',
  'sendBytes',
  'deliverMessages',
  'deliverBytes',
  'connections',
  'burstMs',
];
const QUOTA_MARK = '[QUOTA]';

/** Returns the remark of a refusal, whose code is SYSTEM_BUSY. It has the words of RocketMQ's own flow control. */
export function quotaRemark(text: string): string {
  return `${QUOTA_MARK}broker busy, start flow control for a while: over the quota of ${text}`;
}

/** Such a refusal says nothing against the broker, which has stored nothing and serves all others as usual. */
export function isQuotaRemark(remark: string | undefined): boolean {
  return remark?.startsWith(QUOTA_MARK) === true;
}
