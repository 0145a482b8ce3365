// Removes parts of static topics that are no longer needed: the oldest part of a logic queue when all its messages are
// deleted, and logic queues that have moved to another broker and then on to a third. It runs in the hour in which old
// files are deleted (deleteWhen). It asks the brokers concerned; if one doesn't answer, nothing is removed. RocketMQ
// calls this TopicQueueMappingCleanService.

import { type BaseDependencies, errorText, Rounds } from '../../../common/index.ts';
import {
  type JsonObject,
  type JsonValue,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../../remoting/index.ts';
import { isTimeToDelete } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { readInteger, readObject, readText } from '../../base/json-fields.ts';
import { type BrokerPeers, unexpected } from './broker-peers.ts';
import {
  isLeader,
  type LogicQueueMappingItem,
  readDetail,
  type TopicQueueMappingDetail,
} from './topic-queue-mapping.ts';
import type { TopicQueueMappingManager } from './topic-queue-mapping-manager.ts';

const PERIOD_MS = 5 * 60_000;

export interface MappingCleanDependencies extends BaseDependencies {
  readonly config: BrokerConfig;
  readonly mappings: TopicQueueMappingManager;
  readonly peers: BrokerPeers;
  /** The object with the setting deleteWhen. The setting is read at each check, because it may change at run time. */
  readonly deleteWhen: { readonly deleteWhen: string };
}

type Places = Map<number, readonly LogicQueueMappingItem[] | undefined>;

export class MappingCleanService {
  readonly #deps: MappingCleanDependencies;
  readonly #rounds: Rounds;

  constructor(deps: MappingCleanDependencies) {
    const { clock, deleteWhen, logger, mappings } = deps;
    const work = async (): Promise<void> => {
      if (mappings.size > 0 && isTimeToDelete(deleteWhen.deleteWhen, clock.now())) await this.clean();
    };
    this.#deps = deps;
    this.#rounds = new Rounds({ clock, logger, work, failure: 'cannot clean static topics', pauseMs: () => PERIOD_MS });
  }

  start(): void {
    this.#rounds.start();
  }

  stop(): Promise<void> {
    this.#rounds.stop();
    return this.#rounds.idle();
  }

  /** Checks all static topics once, at any hour. Never rejects. */
  async clean(): Promise<void> {
    const { config, logger, mappings } = this.#deps;
    for (const detail of [...mappings.all()]) {
      if (detail.bname !== config.brokerName) continue;
      try {
        const places = await this.#emptyPlaces(detail);
        for (const id of await this.#movedOn(detail)) places.set(id, undefined);
        // An administrator may have changed the mapping during the check; then it stays.
        if (places.size === 0 || mappings.find(detail.topic) !== detail) continue;
        logger.info(`places of the static topic ${detail.topic} are forgotten`, {
          queues: [...places.keys()].join(','),
        });
        mappings.clean(detail.topic, places);
      } catch (error) {
        logger.warn(`the places of the static topic ${detail.topic} cannot be cleaned: ${errorText(error)}`);
      }
    }
  }

  /**
   * Returns the logic queues of this broker whose oldest part is empty, each with its remaining parts. RocketMQ calls
   * this cleanItemExpired.
   */
  async #emptyPlaces(detail: TopicQueueMappingDetail): Promise<Places> {
    const places: Places = new Map();
    const tables = new Map<string, readonly QueueStats[]>();
    for (const [id, items] of detail.hostedQueues) {
      if (items.length <= 1 || !isLeader(items, detail)) continue;
      const { bname, queueId } = items[0]!;
      if (!tables.has(bname)) tables.set(bname, await this.#statsOf(bname, detail.topic));
      const stats = tables.get(bname)!.find((queue) => queue.brokerName === bname && queue.queueId === queueId);
      if (stats === undefined) continue;
      if (stats.maxOffset === stats.minOffset || stats.maxOffset === 0) places.set(id, items.slice(1));
    }
    return places;
  }

  async #statsOf(bname: string, topic: string): Promise<QueueStats[]> {
    return readStats(parseJson((await this.#ask(bname, RequestCode.GET_TOPIC_STATS_INFO, topic, false)).body));
  }

  /**
   * Returns the logic queues that have moved from this broker to another, and have since moved again. RocketMQ calls
   * this cleanItemListMoreThanSecondGen.
   */
  async #movedOn(detail: TopicQueueMappingDetail): Promise<number[]> {
    const gone = [...detail.hostedQueues].filter(([, items]) => items.length > 0 && !isLeader(items, detail));
    if (gone.length === 0) return [];
    const { config, peers } = this.#deps;
    const route = await peers.route(detail.topic, config.forwardTimeout);
    const details = new Map<string, TopicQueueMappingDetail>();
    const movedOn: number[] = [];
    for (const [id, items] of gone) {
      const leader = route.logicQueues.find(({ at, queueId }) => queueId === id && at !== undefined)?.at;
      if (leader === undefined || leader === items.at(-1)!.bname) continue;
      if (!details.has(leader)) details.set(leader, await this.#detailOf(leader, detail.topic));
      const there = details.get(leader)!;
      const known = there.hostedQueues.get(id) ?? [];
      const same = there.bname === leader && there.totalQueues === detail.totalQueues && there.epoch === detail.epoch;
      if (same && known.at(-1)?.bname === leader) movedOn.push(id);
    }
    return movedOn;
  }

  async #detailOf(bname: string, topic: string): Promise<TopicQueueMappingDetail> {
    const response = await this.#ask(bname, RequestCode.GET_TOPIC_CONFIG, topic, true);
    return readDetail(readObject(parseJson(response.body) as JsonObject, 'mappingDetail') ?? {});
  }

  async #ask(bname: string, code: number, topic: string, lo: boolean): Promise<RemotingResponse> {
    const { config, peers } = this.#deps;
    const response = await peers.invoke(bname, code, { topic, bname, lo }, null, config.forwardTimeout);
    if (response.code !== ResponseCode.SUCCESS) throw unexpected(response);
    return response;
  }
}

interface QueueStats {
  readonly brokerName: string;
  readonly queueId: number;
  readonly minOffset: number;
  readonly maxOffset: number;
}

/** Reads a TopicStatsTable, whose keys are objects. */
function readStats(json: JsonValue): QueueStats[] {
  const table = (json as JsonObject | null)?.['offsetTable'];
  if (!(table instanceof Map)) return [];
  return [...table].map(([key, value]) => {
    const queue = key as JsonObject;
    const offsets = value as JsonObject;
    return {
      brokerName: readText(queue, 'brokerName') ?? '',
      queueId: readInteger(queue, 'queueId') ?? -1,
      minOffset: readInteger(offsets, 'minOffset') ?? 0,
      maxOffset: readInteger(offsets, 'maxOffset') ?? -1,
    };
  });
}
