// Requests to another broker of the same group, be it Gantry or RocketMQ.

import { GantryError, type JsonObject } from '../../common/index.ts';
import { type ExtFields, parseJson, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { readDataVersion, readInteger, readObject } from '../json-fields.ts';
import { type Invoke, refused } from '../name-servers.ts';

/** A table that is sent in pages: its request, the names of its header fields, and its maps, the main one first. */
export interface PagedTable {
  readonly code: number;
  readonly sequence: string;
  readonly most: string;
  readonly total: string;
  readonly maps: readonly [string, string];
}

export const TOPICS: PagedTable = {
  code: RequestCode.GET_ALL_TOPIC_CONFIG,
  sequence: 'topicSeq',
  most: 'maxTopicNum',
  total: 'totalTopicNum',
  maps: ['topicConfigTable', 'topicQueueMappingDetailMap'],
};

export const GROUPS: PagedTable = {
  code: RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
  sequence: 'groupSeq',
  most: 'maxGroupNum',
  total: 'totalGroupNum',
  maps: ['subscriptionGroupTable', 'forbiddenTable'],
};

/** How far consumers and the broker's own services have come. */
export interface Progress {
  readonly offsets: JsonObject;
  readonly delays: JsonObject;
  /** Undefined if the broker's timer is off. */
  readonly timer: { readonly checkpoint: Uint8Array; readonly metrics: JsonObject } | undefined;
}

const TIMEOUT_MS = 5000;
const PAGE_ENTRIES = 2000;

/** All methods throw GantryError REMOTING_..., RESPONSE, JSON or CONFIG_FILE. */
export class PeerBroker {
  readonly #invoke: Invoke;
  readonly #address: string;

  constructor(invoke: Invoke, address: string) {
    this.#invoke = invoke;
    this.#address = address;
  }

  async ask(code: number, ext: ExtFields = {}): Promise<RemotingResponse> {
    const response = await this.#invoke(this.#address, code, ext, null, TIMEOUT_MS);
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `${this.#address} refuses request ${code}: `);
    return response;
  }

  async json(code: number, ext: ExtFields = {}): Promise<JsonObject> {
    return parseJson((await this.ask(code, ext)).body) as JsonObject;
  }

  /** The body of an answer; undefined if the broker lacks the feature. */
  async optional(code: number): Promise<Uint8Array | undefined> {
    const response = await this.#invoke(this.#address, code, {}, null, TIMEOUT_MS);
    return response.code === ResponseCode.SUCCESS ? response.body : undefined;
  }

  /** A text that changes whenever the table does. */
  async versionOf(table: PagedTable): Promise<string> {
    const page = await this.json(table.code, { [table.sequence]: 0, [table.most]: 1, dataVersion: '' });
    const mappings = readInteger(readObject(page, 'mappingDataVersion') ?? {}, 'counter');
    return `${JSON.stringify(readDataVersion(page))}/${mappings}`;
  }

  async whole(table: PagedTable): Promise<JsonObject> {
    const maps = Object.fromEntries(table.maps.map((name) => [name, Object.create(null) as JsonObject]));
    let dataVersion = '';
    for (let count = 0; ; ) {
      const response = await this.ask(table.code, { [table.sequence]: count, [table.most]: PAGE_ENTRIES, dataVersion });
      const page = parseJson(response.body) as JsonObject;
      const version = JSON.stringify(readDataVersion(page));
      const entries = Object.keys(readObject(page, table.maps[0]) ?? {}).length;
      if (entries === 0 || (count > 0 && version !== dataVersion)) {
        throw new GantryError('RESPONSE', `${table.maps[0]} is incomplete, or has changed while it was read`);
      }
      dataVersion = version;
      count += entries;
      for (const name of table.maps) Object.assign(maps[name]!, readObject(page, name));
      if (count >= Number(response.ext[table.total] ?? 0)) return { ...page, ...maps };
    }
  }

  async progress(): Promise<Progress> {
    const [offsets, delays, checkpoint, metrics] = await Promise.all([
      this.json(RequestCode.GET_ALL_CONSUMER_OFFSET),
      this.json(RequestCode.GET_ALL_DELAY_OFFSET),
      this.optional(RequestCode.GET_TIMER_CHECK_POINT),
      this.optional(RequestCode.GET_TIMER_METRICS),
    ]);
    const timer = checkpoint && {
      checkpoint,
      metrics: metrics === undefined ? {} : (parseJson(metrics) as JsonObject),
    };
    return { offsets, delays, timer };
  }

  /** The end of the master's log. A DLedger broker has no HA status, and tells it only among its other figures. */
  async logEnd(): Promise<number> {
    const body = await this.optional(RequestCode.GET_BROKER_HA_STATUS);
    const status = body && (parseJson(body) as JsonObject);
    if (status?.['master'] === false) throw new GantryError('RESPONSE', 'it is no master at the moment');
    const end = status
      ? readInteger(status, 'masterCommitLogMaxOffset')
      : readInteger(
          readObject(await this.json(RequestCode.GET_BROKER_RUNTIME_INFO), 'table') ?? {},
          'commitLogMaxOffset',
        );
    if (end === undefined) throw new GantryError('RESPONSE', 'it does not tell where its log ends');
    return end;
  }

  /** Where the master serves its log; undefined if this broker is no master. */
  async haAddress(): Promise<string | undefined> {
    return (await this.ask(RequestCode.EXCHANGE_BROKER_HA_INFO)).ext['masterHaAddress'];
  }
}
