// Records whether a group pulls or pops a topic, as an administrator has set it (config/messageRequestMode.json).
// RocketMQ calls this MessageRequestModeManager.

import { type JsonObject, newMap, type PrettyDocument, removeInner } from '../../../common/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readInt32, readObject, readTable, readText } from '../../base/json-fields.ts';

export type MessageRequestMode = 'PULL' | 'POP';

/** RocketMQ calls this SetMessageRequestModeRequestBody. */
export type RequestModeSetting = {
  readonly topic: string;
  readonly consumerGroup: string;
  readonly mode: MessageRequestMode;
  /** A client that pops shares its queues with this many other clients. With 0 or less it shares them with all. */
  readonly popShareQueueNum: number;
};

export class MessageRequestModeManager extends KeyedManager {
  readonly #modes = new Map<string, Map<string, RequestModeSetting>>();

  constructor(deps: ConfigDependencies) {
    super(deps, 'messageRequestMode.json');
  }

  find(topic: string, group: string): RequestModeSetting | undefined {
    return this.#modes.get(topic)?.get(group);
  }

  /** Changes a setting. The change is on disk once `saved` resolves. */
  set(setting: RequestModeSetting): void {
    this.#put(setting.topic, setting.consumerGroup, setting);
    this.entryChanged(setting.topic);
    this.saveSoon();
  }

  /** Removes the settings of a group. The change is on disk once `saved` resolves. */
  removeGroup(group: string): void {
    for (const topic of this.#modes.keys()) if (removeInner(this.#modes, topic, group)) this.entryChanged(topic);
    if (this.changed) this.saveSoon();
  }

  /** Returns the table in the form that a slave asks for. */
  toJson(): JsonObject {
    const groups = [...this.#modes].map(([topic, modes]) => [topic, Object.fromEntries(modes)] as const);
    return { messageRequestModeMap: Object.fromEntries(groups) };
  }

  /** An entry has the settings of one topic, by group. */
  keys(): Iterable<string> {
    return this.#modes.keys();
  }

  entry(topic: string): ReadonlyMap<string, RequestModeSetting> | undefined {
    return this.#modes.get(topic);
  }

  /** Takes an entry from the master; undefined removes it. @throws on invalid content. */
  adoptEntry(topic: string, json: JsonObject = {}): void {
    const groups = new Map(readTable({ json }, 'json', readRequestMode));
    if (groups.size === 0) this.#modes.delete(topic);
    else this.#modes.set(topic, groups);
    this.entryChanged(topic);
  }

  protected override document(): PrettyDocument {
    return { messageRequestModeMap: this.#modes };
  }

  protected override decode(json: JsonObject, alone = false): void {
    const table = readObject(json, 'messageRequestModeMap') ?? {};
    const loaded = Object.keys(table).map((topic) => [topic, readTable(table, topic, readRequestMode)] as const);
    if (alone) this.#modes.clear();
    for (const [topic, settings] of loaded) for (const [group, setting] of settings) this.#put(topic, group, setting);
  }

  #put(topic: string, group: string, setting: RequestModeSetting): void {
    this.#modes.getOrInsertComputed(topic, newMap).set(group, setting);
  }
}

/**
 * Reads one setting. An unknown mode becomes PULL, whereas RocketMQ turns it into null.
 * @throws GantryError CONFIG_FILE if a field has the wrong type.
 */
export function readRequestMode(json: JsonObject): RequestModeSetting {
  return {
    consumerGroup: readText(json, 'consumerGroup') ?? '',
    mode: readText(json, 'mode') === 'POP' ? 'POP' : 'PULL',
    popShareQueueNum: readInt32(json, 'popShareQueueNum') ?? 0,
    topic: readText(json, 'topic') ?? '',
  };
}
