// Sends an administrative request by its name, and turns a refusal into an error. Commands and brokers both ask through
// this. The typed requests of the commands are in AdminRequests, so that a broker need not load the client.

import { GantryError, isJsonObject, type JsonObject, parseJson, toJson } from '../common/index.ts';
import { BrokerError, unsupportedRequest } from './broker-error.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import type { RequestName } from './request-table.ts';
import type { ExtFields, Invoke, RemotingResponse } from './types.ts';

/** A table that is sent in pages: its request, the names of its header fields, and its maps, the main one first. */
export interface PagedTable {
  readonly request: RequestName;
  readonly sequence: string;
  readonly maxCount: string;
  readonly total: string;
  readonly maps: readonly [string, string];
}

export const TOPIC_PAGES: PagedTable = {
  request: 'GET_ALL_TOPIC_CONFIG',
  sequence: 'topicSeq',
  maxCount: 'maxTopicNum',
  total: 'totalTopicNum',
  maps: ['topicConfigTable', 'topicQueueMappingDetailMap'],
};

export const GROUP_PAGES: PagedTable = {
  request: 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG',
  sequence: 'groupSeq',
  maxCount: 'maxGroupNum',
  total: 'totalGroupNum',
  maps: ['subscriptionGroupTable', 'forbiddenTable'],
};

const PAGE_ENTRIES = 2000;

export class ServerRequests {
  protected readonly invoke: Invoke;
  protected readonly timeoutMs: number;

  constructor(invoke: Invoke, timeoutMs: number) {
    this.invoke = invoke;
    this.timeoutMs = timeoutMs;
  }

  /** @throws BrokerError for an answer that is neither a success nor `allowed`. Its text begins with `what`. */
  async ask(
    address: string,
    request: RequestName,
    fields: ExtFields | null,
    more: { body?: string | Uint8Array; allowed?: readonly number[]; what?: string } = {},
  ): Promise<RemotingResponse> {
    const body = more.body === undefined ? null : Buffer.from(more.body);
    const answer = await this.invoke(address, RequestCode[request], fields ?? {}, body, this.timeoutMs);
    if (answer.code === ResponseCode.SUCCESS || more.allowed?.includes(answer.code)) return answer;
    const isUnknown = unsupportedRequest(answer) !== undefined;
    const needed = request.startsWith('GANTRY_') ? 'a current Gantry' : 'Gantry or a current RocketMQ 5';
    throw new BrokerError(more.what ?? request, address, answer, isUnknown ? ` (this needs ${needed})` : '');
  }

  /** Returns a topic's settings, or undefined if the broker lacks it. RocketMQ 4 can only send its whole table. */
  async topicConfig<T = JsonObject>(address: string, topic: string): Promise<T | undefined> {
    const allowed = [ResponseCode.TOPIC_NOT_EXIST, ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
    const { body, code } = await this.ask(address, 'GET_TOPIC_CONFIG', { topic, lo: true }, { allowed });
    if (code === ResponseCode.SUCCESS) return parseJson(body) as T;
    if (code === ResponseCode.TOPIC_NOT_EXIST) return undefined;
    const { topicConfigTable } = await this.table(address, TOPIC_PAGES);
    return (topicConfigTable as JsonObject)[topic] as T | undefined;
  }

  /** Reads a table in pages, since a large one exceeds a frame. A broker that has no pages sends it whole. */
  async table(address: string, table: PagedTable): Promise<JsonObject> {
    const maps = Object.fromEntries(table.maps.map((name) => [name, Object.create(null) as JsonObject]));
    let dataVersion = '';
    for (let count = 0; ;) {
      const fields = { [table.sequence]: count, [table.maxCount]: PAGE_ENTRIES, dataVersion };
      const { body, ext } = await this.ask(address, table.request, fields);
      const page = parseJson(body) as JsonObject;
      const version = toJson(page['dataVersion'] ?? null);
      // After each change of the table, paging must begin again at the first page. So a table that keeps changing can
      // only be read in one piece.
      if (count > 0 && version !== dataVersion) {
        return parseJson((await this.ask(address, table.request, null)).body) as JsonObject;
      }
      dataVersion = version;
      const parts = table.maps.map((name) => page[name]).map((part) => (isJsonObject(part) ? part : {}));
      for (const [i, name] of table.maps.entries()) Object.assign(maps[name]!, parts[i]);
      const entries = Object.keys(parts[0]!).length;
      count += entries;
      if (count >= Number(ext[table.total] ?? 0)) return { ...page, ...maps };
      if (entries === 0) throw new GantryError('RESPONSE', `${table.maps[0]} is incomplete`);
    }
  }
}
