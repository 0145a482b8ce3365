// A broker's quotas: their table, and the limiters that enforce them (docs/operate/administration.md).

import type { AccessControl } from '../../../auth/index.ts';
import type { Clock, JsonObject } from '../../../common/index.ts';
import {
  BUILT_IN_GROUP,
  isRetryOrDeadLetterTopic,
  type Quota,
  type QuotaKind,
  type QuotaUse,
  type SystemTopics,
} from '../../../protocol/index.ts';
import { changedQuota, isLimit, quotaResource } from '../../../protocol/quotas/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { Rights } from '../../base/rights.ts';
import { DeliveryLimiter } from './delivery-limiter.ts';
import { Meter } from './meter.ts';
import { QuotaTable } from './quota-table.ts';
import { SendLimiter } from './send-limiter.ts';

/** Snapshots and metrics name at most this many resources. */
const MAX_USES = 200;
const MAX_QUOTAS = 10_000;

export interface QuotaDependencies {
  readonly peerClock: Clock;
  readonly rights: Rights;
  readonly access: AccessControl | undefined;
  readonly systemTopics: SystemTopics;
}

export class Quotas {
  readonly table: QuotaTable;
  readonly sends: SendLimiter;
  readonly deliveries: DeliveryLimiter;
  readonly #deps: QuotaDependencies;
  /** Counts the refused connections, by user. */
  readonly #connections = new Map<string, Meter>();
  #isStale = false;

  constructor(files: ConfigDependencies, deps: QuotaDependencies) {
    const { access, peerClock, rights, systemTopics } = deps;
    const isSystemTopic = (topic: string): boolean => isRetryOrDeadLetterTopic(topic) || systemTopics.isSystem(topic);
    const isExempt = (kind: QuotaKind, name: string): boolean =>
      kind === 'User' ? rights.isSuper(name) : kind === 'Topic' && isSystemTopic(name);
    const table = new QuotaTable(files, isExempt);
    this.#deps = deps;
    this.table = table;
    this.sends = new SendLimiter({ peerClock, table, rights, isSystemTopic });
    this.deliveries = new DeliveryLimiter({ peerClock, table, rights });
    table.whenChanged(() => this.#changed());
    // The default quota doesn't hold for super users.
    rights.whenUserChanged(() => table.size > 0 && this.#changed());
    if (access !== undefined) {
      access.connections.quotas = {
        limitOf: (username) => table.limitOf('User', username, 'connections'),
        refused: (username) => this.#connectionRefused(username),
      };
    }
  }

  /** Changes the limits that `change` names, at once. The caller has the table saved. @throws GantryError */
  set(text: string, change: unknown): Quota {
    const { rights } = this.#deps;
    const { kind, name, resource } = quotaResource(text);
    const old = this.table.entry(resource);
    const limits = changedQuota(kind, old ?? {}, change);
    const { INVALID_PARAMETER } = ResponseCode;
    if (kind === 'User' && !rights.knowsUsers) {
      refuse(INVALID_PARAMETER, 'the quota of a user needs access control, which is off on this broker');
    }
    if (kind === 'User' && typeof limits.connections === 'number' && rights.isSuper(name)) {
      refuse(INVALID_PARAMETER, 'the connections of a super user cannot be limited');
    }
    if (kind === 'Group' && BUILT_IN_GROUP.test(name) && Object.values(limits).some(isLimit)) {
      refuse(INVALID_PARAMETER, 'the groups of tools cannot be limited by name; limit the user who runs the tool');
    }
    if (old === undefined && this.table.size >= MAX_QUOTAS) {
      refuse(INVALID_PARAMETER, `a broker keeps ${MAX_QUOTAS} quotas at most; use the default ${kind}:*`);
    }
    this.#put(resource, Object.keys(limits).length === 0 ? undefined : (limits as JsonObject));
    return { resource, ...limits };
  }

  /** Returns whether there was such a quota. @throws as `set` */
  delete(text: string): boolean {
    const { resource } = quotaResource(text);
    const existed = this.table.entry(resource) !== undefined;
    this.#put(resource, undefined);
    return existed;
  }

  /** Returns the text of the quota that has held a group back in a topic in the last seconds, if one has. */
  slowing(group: string, topic: string): string | undefined {
    return this.deliveries.slowing(group, topic);
  }

  /** Lists the resources that have been held back, the most recent first. */
  uses(): QuotaUse[] {
    const { deliveries, sends } = this;
    const all = [sends.topics, sends.users, ...Object.values(deliveries.meters)].flatMap((one) => [...one.all()]);
    const used = [...all, ...this.#connections.values()].filter(({ delayed, refused }) => delayed + refused > 0);
    const nowMs = this.#deps.peerClock.monotonic();
    used.sort((a, b) => b.limitedAtMs - a.limitedAtMs);
    return used.slice(0, MAX_USES).map((meter) => meter.use(nowMs));
  }

  #put(resource: string, limits: JsonObject | undefined): void {
    this.table.adoptEntry(resource, limits);
    // The request may repeat one that was not replicated.
    this.table.entryNamed(resource);
    this.#refresh();
  }

  /** Makes the limiters follow the table. */
  #refresh(): void {
    if (!this.#isStale) return;
    this.#isStale = false;
    this.sends.refresh();
    this.deliveries.refresh();
    this.#deps.access?.connections.closeSurplus();
  }

  /** A slave adopts many entries in one turn, and the limiters follow them once. */
  #changed(): void {
    if (!this.#isStale) this.#deps.peerClock.soon(() => this.#refresh());
    this.#isStale = true;
  }

  #connectionRefused(username: string): void {
    const meter = this.#connections.getOrInsertComputed(username, () => new Meter(`User:${username}`, 'connect'));
    meter.text = `${meter.resource} (at most ${this.table.limitOf('User', username, 'connections')} connections)`;
    meter.refused++;
    meter.limitedAtMs = this.#deps.peerClock.monotonic();
  }
}
