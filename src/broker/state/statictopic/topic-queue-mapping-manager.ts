// Keeps the static topics of this broker (config/topicQueueMapping.json): its present and former logic queues, and
// where their parts are stored. A request waits for the save of its change, which can't be derived from anything
// else. RocketMQ calls this TopicQueueMappingManager.

import {
  GantryError,
  type JsonObject,
  type PrettyBean,
  type PrettyDocument,
  PrettyTable,
} from '../../../common/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { DataVersion } from '../../base/data-version.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readDataVersion, readTable } from '../../base/json-fields.ts';
import {
  changeFault,
  detailFields,
  itemsFault,
  type LogicQueueMappingItem,
  readDetail,
  type TopicQueueMappingDetail,
} from './topic-queue-mapping.ts';

export class TopicQueueMappingManager extends KeyedManager {
  readonly dataVersion: DataVersion;
  readonly #brokerName: string;
  readonly #changed: () => void;
  #table = new Map<string, TopicQueueMappingDetail>();

  /** @param changed called after every change, so that cached lookups are repeated */
  constructor(deps: ConfigDependencies, brokerName: string, changed: () => void = () => {}) {
    super(deps, 'topicQueueMapping.json');
    this.#brokerName = brokerName;
    this.#changed = changed;
    this.dataVersion = new DataVersion(deps.clock.now());
  }

  get size(): number {
    return this.#table.size;
  }

  find(topic: string): TopicQueueMappingDetail | undefined {
    return this.#table.get(topic);
  }

  all(): IterableIterator<TopicQueueMappingDetail> {
    return this.#table.values();
  }

  /**
   * Checks a new mapping, and returns what must be passed to `update`.
   * @param force accepts the mapping regardless of the present one; logic queues that it doesn't mention stay
   * @throws GantryError CONFIG_VALUE (responseCode 1) if it may not replace the present mapping
   */
  checked(detail: TopicQueueMappingDetail, force: boolean): TopicQueueMappingDetail {
    if (detail.bname !== this.#brokerName) {
      throw refuse(`The broker name is not equal ${this.#brokerName} != ${detail.bname} `);
    }
    for (const items of detail.hostedQueues.values()) refuseFault(itemsFault(items));
    const old = this.#table.get(detail.topic);
    if (old === undefined) return detail;
    const hostedQueues = new Map(detail.hostedQueues);
    if (!force) {
      if (detail.epoch < old.epoch) {
        throw refuse(`Can't accept data with small epoch ${detail.epoch} < ${old.epoch}`);
      }
      if (detail.scope !== old.scope) {
        throw refuse(`Can't accept data with unmatched scope ${detail.scope} != ${old.scope}`);
      }
    }
    for (const [id, items] of old.hostedQueues) {
      const wanted = detail.hostedQueues.get(id);
      if (wanted === undefined) {
        if (!force && detail.epoch === old.epoch) throw refuse('Cannot accept equal epoch with null data');
        hostedQueues.set(id, items);
      } else if (!force) {
        refuseFault(changeFault(items, wanted, detail.epoch === old.epoch));
      }
    }
    return { ...detail, hostedQueues };
  }

  /** Stores a mapping returned by `checked`. It is on disk once `saved` resolves. */
  update(detail: TopicQueueMappingDetail): void {
    this.deps.logger.info(`the queues of the static topic ${detail.topic} are mapped`, {
      epoch: detail.epoch,
      totalQueues: detail.totalQueues,
    });
    this.#table.set(detail.topic, detail);
    this.#moveOn(detail.topic);
    this.saveSoon();
  }

  /** Replaces the parts of some logic queues; undefined removes a queue. The table is saved in the background. */
  clean(topic: string, places: ReadonlyMap<number, readonly LogicQueueMappingItem[] | undefined>): void {
    const detail = this.#table.get(topic);
    if (detail === undefined) return;
    const hostedQueues = new Map(detail.hostedQueues);
    for (const [id, items] of places) {
      if (items === undefined) hostedQueues.delete(id);
      else hostedQueues.set(id, items);
    }
    this.#table.set(topic, { ...detail, hostedQueues });
    this.#moveOn(topic);
    this.persistInSlices();
  }

  /** Removes a topic. The change is on disk once `saved` resolves. Returns false if it was not static. */
  delete(topic: string): boolean {
    this.entryNamed(topic);
    if (!this.#table.delete(topic)) return false;
    this.deps.logger.info(`the topic ${topic} is no static one any more`);
    this.#moveOn(topic);
    this.saveSoon();
    return true;
  }

  keys(): Iterable<string> {
    return this.#table.keys();
  }

  entry(topic: string): PrettyBean | undefined {
    const detail = this.#table.get(topic);
    return detail && detailFields(detail);
  }

  /** Takes an entry from the master; undefined removes it. @throws on invalid content. */
  adoptEntry(topic: string, json: JsonObject | undefined): void {
    if (json === undefined) this.#table.delete(topic);
    else this.#table.set(topic, this.#read(topic, json));
    this.#moveOn(topic);
  }

  #moveOn(topic: string): void {
    this.dataVersion.next(this.deps.clock.now());
    this.entryChanged(topic);
    this.#changed();
  }

  protected override document(): PrettyDocument {
    return {
      dataVersion: this.dataVersion.fields(),
      topicQueueMappingInfoMap: PrettyTable.of(this.#table, detailFields),
    };
  }

  #read(topic: string, fields: JsonObject): TopicQueueMappingDetail {
    const detail = { ...readDetail(fields), topic };
    for (const items of detail.hostedQueues.values()) refuseFault(itemsFault(items));
    if (detail.bname !== this.#brokerName) {
      this.deps.logger.warn(
        `${this.path}: the queues of ${topic} are those of the broker ${detail.bname}, and this one is ${this.#brokerName}`,
      );
    }
    return detail;
  }

  protected override decode(json: JsonObject): void {
    const table = new Map(readTable(json, 'topicQueueMappingInfoMap', (fields, topic) => this.#read(topic, fields)));
    const version = readDataVersion(json);
    this.#table = table;
    if (version !== undefined) this.dataVersion.assign(version);
    this.#changed();
  }
}

function refuse(text: string): GantryError {
  return new GantryError('CONFIG_VALUE', text, { responseCode: 1 });
}

function refuseFault(fault: string | undefined): void {
  if (fault !== undefined) throw refuse(fault);
}
