// The path that pulls, pops, lite pops, peeks and notifications share. A rule that is implemented here holds for all of
// them, and rules.test.ts checks that for each request in the request table that reads messages.
//
//   admit               Decides whether the client may read: `permits` and `accept` when the request arrives,
//                       `readmits` when it wakes from a wait, and `admits` before each attempt to read messages.
//   choose the offset   `offsets` decides where the read begins in each queue.
//   reserve memory      `ReadRequest.reserveRoom` and `awaitRoom` get memory for the response.
//   count               Records what was delivered, for statistics and quotas: `count` and `awaitsCommit` for each
//                       queue, and `ReadRequest.settle` for the whole response.
//
// A step that returns false has answered the request, or resumes it later. No step allocates objects for a read that it
// allows.
//
// To add a rule of delivery:
//
// 1. Put it into its step: who may read into `read-permissions.ts`, where a read begins into `read-offsets.ts`, room
//    into `read-request.ts`, and rights, quotas and counts into `delivery.ts`.
// 2. Add an entry to `RULES` in `rules.test.ts`. It runs against every reading request of the table.

import type { Clock } from '../../../common/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import type { GetResult } from '../../../store/index.ts';
import type { BrokerStats } from '../../base/broker-stats.ts';
import type { Rights } from '../../base/rights.ts';
import type { TrafficStats } from '../../base/traffic-stats.ts';
import type { ConsumerManager } from '../../state/client/consumer-manager.ts';
import type { ClusterDefinitions } from '../../state/definitions/cluster-definitions.ts';
import type { GroupOffsets } from '../../state/offset/consumer-offset-manager.ts';
import type { Quotas } from '../../state/quota/quotas.ts';
import type { Subscriptions } from '../../state/unconsumed/subscriptions.ts';
import { type OffsetDependencies, ReadOffsets } from './read-offsets.ts';
import { type AskedRead, type PermissionDependencies, ReadPermissions, type ReadWay } from './read-permissions.ts';
import type { ReadRequest } from './read-request.ts';

export interface DeliveryDependencies extends OffsetDependencies, PermissionDependencies {
  readonly clock: Clock;
  readonly rights: Rights;
  readonly definitions: ClusterDefinitions;
  readonly consumers: ConsumerManager;
  readonly subscriptions: Subscriptions;
  readonly quotas: Quotas;
  readonly stats: BrokerStats;
  readonly traffic: TrafficStats;
}

const MAX_CLIENT_ID_CHARS = 256;
/**
 * A pop's invisible time is recorded as the longest time that the group may need to process a message. The recorded
 * time is capped at this value.
 */
const MAX_DECLARED_MS = 12 * 3_600_000;

export class Delivery {
  readonly permissions: ReadPermissions;
  readonly offsets: ReadOffsets;
  readonly #deps: DeliveryDependencies;

  constructor(deps: DeliveryDependencies) {
    this.#deps = deps;
    this.permissions = new ReadPermissions(deps);
    this.offsets = new ReadOffsets(deps);
  }

  // --- Admit

  /** Checks the permissions of a request that has just arrived. */
  permits(request: Request, way: ReadWay, asked: AskedRead): boolean {
    if (way.unknownGroup === 'create' && this.#deps.definitions.holdsForGroup(request, asked.group)) return false;
    const refusal = this.permissions.refusalOf(way, asked);
    if (refusal === undefined) return true;
    request.respond(refusal.code, refusal.remark, refusal.fields ?? way.noFields);
    return false;
  }

  /**
   * Records the user and the consumer behind a request, and how the group reads the topic. From here on, `read` must
   * answer the request, because the server no longer will.
   */
  accept(request: Request, read: ReadRequest): void {
    const { consumers, rights, subscriptions } = this.#deps;
    const { header } = request;
    const { askedTopic, group, way } = read;
    read.caller = rights.callerOf(request);
    if (way.kind === 'pop' || this.hasQuotas) {
      read.proxiedClient = header.get('gantryClientId')?.slice(0, MAX_CLIENT_ID_CHARS);
    }
    if (read.proxiedClient !== undefined) {
      read.consumer = consumers.find(group)?.findClient(read.proxiedClient)?.channel ?? read.channel;
    }
    if (way.kind === 'pull') subscriptions.noteRead(group, askedTopic, 'pull', undefined);
    else if (way.kind === 'pop') {
      const mode = way.isLite || header.bool('order', false) ? 'ordered-pop' : 'pop';
      subscriptions.noteRead(
        group,
        askedTopic,
        mode,
        Math.min(MAX_DECLARED_MS, Math.max(0, header.longOr('invisibleTime', 0))),
      );
    }
    request.takeOver();
  }

  /** Checks the permissions of a read that has waited, so that a group which was suspended meanwhile gets nothing more. */
  readmits(read: ReadRequest): boolean {
    if (!read.isWanted) {
      read.settle();
      read.forget();
      return false;
    }
    const refusal = this.permissions.refusalAfterWait(read.way, read);
    if (refusal !== undefined) read.refuse(refusal);
    return refusal === undefined;
  }

  /**
   * Checks the user's rights, and then the quota. A pull calls the two checks separately, because it must commit its
   * offset before it waits for a quota.
   */
  admits(read: ReadRequest): boolean {
    return this.hasRights(read) && this.isWithinQuota(read);
  }

  /**
   * Checks the user's rights again, since they may have been revoked after the request arrived. If so, refuses the read
   * and returns false.
   */
  hasRights(read: ReadRequest): boolean {
    if (read.caller === undefined) return true;
    const remark = this.#deps.rights.refusalOfRead(read.caller, read.group, read.askedTopic, read.way.code);
    if (remark === undefined) return true;
    read.refuse({ code: ResponseCode.NO_PERMISSION, remark });
    read.passOn();
    return false;
  }

  /** Whether any quota on deliveries is configured. */
  get hasQuotas(): boolean {
    return this.#deps.quotas.deliveries.isOn;
  }

  /** Returns false if a quota makes the read wait. Otherwise the read may take up to `read.allowedMessages`. */
  isWithinQuota(read: ReadRequest): boolean {
    const { peerClock, quotas } = this.#deps;
    return !this.hasQuotas || quotas.deliveries.admits(read, read.askedTopic, read.maxMessages, read.leftMs(peerClock));
  }

  // --- Count

  /**
   * Adds the messages that a group has read from one queue to the statistics. For a lite topic, the caller passes the
   * parent as `topic`.
   */
  count(entry: GroupOffsets, result: GetResult, topic: string = entry.topic): void {
    const { stats, traffic } = this.#deps;
    const messages = result.count + result.batched;
    entry.got ??= traffic.gets.of(traffic.groupKey(topic, entry.group));
    entry.got.messages += messages;
    entry.got.bytes += result.totalBytes;
    entry.got.requests++;
    stats.getMessages += messages;
    if (result.suggestPullingFromSlave && !result.elsewhere?.isOlder) stats.readCold(entry.group, result.totalBytes);
  }

  /**
   * Records that these messages were delivered, and that the group's offset can't pass them until the consumer has
   * finished them. Diagnosis uses this record to find stuck groups.
   */
  awaitsCommit(
    read: ReadRequest,
    entry: GroupOffsets,
    queueId: number,
    { batched, count, queueOffsets }: GetResult,
  ): void {
    const flow = entry.flowOf(queueId);
    if (read.way.kind !== 'pull') flow.pulledTo = -1;
    flow.delivered(
      queueOffsets[0]!,
      queueOffsets[count - 1]! + 1,
      read.consumer,
      this.#deps.clock.monotonic(),
      count + batched,
    );
  }
}
