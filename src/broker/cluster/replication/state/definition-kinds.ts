// The kinds of primary state that say what exists: topics, groups and how they are consumed. They don't depend on the
// log.

import { type Clock, type JsonObject, parseJson, toJson } from '../../../../common/index.ts';
import { GROUP_PAGES, type PagedTable, TOPIC_PAGES } from '../../../../remoting/index.ts';
import type { MessageStore } from '../../../../store/index.ts';
import type { ConfigManager } from '../../../base/config-manager.ts';
import type { DataVersion } from '../../../base/data-version.ts';
import type { EntryTable } from '../../../base/entry-table.ts';
import { forEachInTurns } from '../../../base/in-turns.ts';
import { readDataVersion, readObject } from '../../../base/json-fields.ts';
import type { MessageRequestModeManager } from '../../../state/assignment/message-request-mode-manager.ts';
import type { TopicQueueMappingManager } from '../../../state/statictopic/topic-queue-mapping-manager.ts';
import type { SubscriptionGroupManager } from '../../../state/subscription/subscription-group-manager.ts';
import type { TopicConfigManager } from '../../../state/topic/topic-config-manager.ts';
import type { PeerBroker } from '../role/peer-broker.ts';
import { adoptEntries, type KeyedTable, type Part, type StateKind, wholePart } from './kind.ts';
import { tableKind } from './registry.ts';

export interface DefinitionDependencies {
  readonly peerClock: Clock;
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
  readonly mappings: TopicQueueMappingManager;
  readonly groups: SubscriptionGroupManager;
  readonly requestModes: MessageRequestModeManager;
  readonly filters: ConfigManager;
  readonly coldLimits: EntryTable;
  readonly quotas: { readonly table: EntryTable };
  copyAgain(): void;
}

export function definitionKinds(deps: DefinitionDependencies): StateKind[] {
  const { coldLimits, filters, groups, mappings, peerClock: clock, requestModes, store, topics } = deps;
  const topicKind = versioned(clock, 'topics', 'topics', topics);
  return [
    {
      ...topicKind,
      async adopt(part, peer) {
        await topicKind.adopt!(part, peer);
        const batchTopics: string[] = [];
        await forEachInTurns(clock, part.keys, (topic) => {
          if (topics.select(topic)?.isBatchQueue) batchTopics.push(topic);
        });
        const isOfWrongKind = (topic: string): boolean =>
          !store.replication.hasBatchQueues(topic) && store.replication.queues.endsOf(topic).length > 0;
        // The offsets that were copied so far were capped at the ends of the wrong queues.
        if (batchTopics.some(isOfWrongKind)) deps.copyAgain();
        if (batchTopics.length > 0) store.replication.correctQueueKinds();
      },
      fetch: paged(TOPIC_PAGES, 'topicsVersion', (json) => [readObject(json, 'topicConfigTable'), json['dataVersion']]),
    },
    {
      ...versioned(clock, 'staticTopics', 'static topics', mappings),
      // RocketMQ sends them with the topics, and few brokers have any. So the topics are fetched a second time only if
      // the version of this table has changed.
      fetch: paged(
        TOPIC_PAGES,
        'staticTopicsVersion',
        (json) => [readObject(json, 'topicQueueMappingDetailMap'), json['mappingDataVersion']],
        'mappingDataVersion',
      ),
    },
    {
      ...versioned(clock, 'groups', 'groups', groups),
      fetch: paged(GROUP_PAGES, 'groupsVersion', (json) => [groupEntries(json), json['dataVersion']]),
    },
    {
      ...tableKind(clock, 'requestModes', 'request modes', requestModes),
      async fetch(peer, seen) {
        const body = await peer.optional('GET_ALL_MESSAGE_REQUEST_MODE');
        const text = body && Buffer.from(body).toString();
        if (text === undefined || text === seen.version) return undefined;
        seen.version = text;
        return wholePart(readObject(parseJson(text) as JsonObject, 'messageRequestModeMap'));
      },
    },
    tableKind(clock, 'coldLimits', 'limits of cold reads', coldLimits),
    // A master whose change feed lacks quotas has none, so nothing is missing.
    { ...tableKind(clock, 'quotas', 'quotas', deps.quotas.table), fetch: async () => undefined },
    // Consumers register their filters with every member.
    { name: 'filters', title: 'filters', needsLog: false, tables: [filters] },
  ];
}

/** A table whose version tells name servers and other brokers that it has changed. */
function versioned(
  clock: Clock,
  name: string,
  title: string,
  table: ConfigManager & KeyedTable & { readonly dataVersion: DataVersion },
): StateKind {
  const field = `${name}Version`;
  return {
    ...tableKind(clock, name, title, table),
    fields: () => ({ [field]: toJson(table.dataVersion.fields()) }),
    async adopt(part: Part) {
      await adoptEntries(clock, part, table);
      const version = readDataVersion({ dataVersion: part.fields?.[field] ?? null });
      if (version !== undefined) table.dataVersion.assign(version);
      else if (part.fields === undefined) table.dataVersion.next(clock.now());
    },
  };
}

/** Fetches one of RocketMQ's paged tables if its version has changed. `read` returns the entries and that version. */
function paged(
  table: PagedTable,
  field: string,
  read: (json: JsonObject) => [JsonObject | undefined, JsonObject[string] | undefined],
  versionField = 'dataVersion',
): NonNullable<StateKind['fetch']> {
  return async (peer: PeerBroker, seen) => {
    const version = await peer.versionOf(table, versionField);
    if (version === seen.version) return { ...wholePart({}), isWhole: false };
    const [entries, dataVersion = null] = read(await peer.whole(table));
    seen.version = version;
    return wholePart(entries, { [field]: dataVersion });
  };
}

/** Converts RocketMQ's two tables to the entries of `SubscriptionGroupManager.entry`. */
function groupEntries(json: JsonObject): JsonObject {
  const entries: Record<string, JsonObject> = Object.create(null);
  for (const [table, field] of [
    ['subscriptionGroupTable', 'config'],
    ['forbiddenTable', 'forbidden'],
  ] as const) {
    for (const [group, value] of Object.entries(readObject(json, table) ?? {})) {
      entries[group] = { ...entries[group], [field]: value };
    }
  }
  return entries;
}
