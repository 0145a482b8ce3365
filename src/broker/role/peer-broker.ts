// Sends requests to another broker of the same group, be it Gantry or RocketMQ.

import { GantryError, type JsonObject } from '../../common/index.ts';
import { type ExtFields, parseJson, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { readBoolean, readDataVersion, readInteger, readObject, readText } from '../json-fields.ts';
import { type Invoke, refused } from '../name-servers.ts';

/** A table that is sent in pages: its request, the names of its header fields, and its maps, the main one first. */
export interface PagedTable {
  readonly code: number;
  readonly sequence: string;
  readonly maxCount: string;
  readonly total: string;
  readonly maps: readonly [string, string];
}

export const TOPICS: PagedTable = {
  code: RequestCode.GET_ALL_TOPIC_CONFIG,
  sequence: 'topicSeq',
  maxCount: 'maxTopicNum',
  total: 'totalTopicNum',
  maps: ['topicConfigTable', 'topicQueueMappingDetailMap'],
};

export const GROUPS: PagedTable = {
  code: RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
  sequence: 'groupSeq',
  maxCount: 'maxGroupNum',
  total: 'totalGroupNum',
  maps: ['subscriptionGroupTable', 'forbiddenTable'],
};

/** Gantry's own requests, which ChangeFeed answers. */
export const GET_PROGRESS_CHANGES = 32_200;
export const GET_LOG_TAIL = 32_201;

/** How far consumers and the broker's own services have come. */
export interface Progress {
  readonly offsets: JsonObject;
  /** Only a Gantry broker reports this field. */
  readonly orderedPops?: JsonObject;
  readonly delays: JsonObject;
  /** Undefined if the broker's timer is off. */
  readonly timer: { readonly checkpoint: Uint8Array; readonly metrics: JsonObject | undefined } | undefined;
}

/** One answer of a ChangeFeed. */
export interface Changes extends Pick<Progress, 'delays' | 'timer'> {
  /** With page 0, the broker begins to send all entries. */
  readonly page: number;
  readonly hasMore: boolean;
  /** The changed entries of each table. One that was removed is null. */
  readonly entries: Readonly<Record<'offsets' | 'orderedPops' | 'groupStarts', JsonObject>>;
  /** The version of the consumer offsets. */
  readonly version: NonNullable<ReturnType<typeof readDataVersion>>;
  /** A text that changes whenever the table of groups does. */
  readonly groupsVersion: string;
  /** Set while the broker is being drained. */
  readonly drainClosesAt: number | undefined;
  readonly isMaster: boolean;
  readonly logEnd: number;
}

export const NO_MASTER = 'it is no master at the moment';

const TIMEOUT_MS = 5000;
/** A large table takes longer to write and to send. */
const TABLE_TIMEOUT_MS = 30_000;
const PAGE_ENTRIES = 2000;

/** All methods throw GantryError REMOTING_..., RESPONSE, JSON or CONFIG_FILE. */
export class PeerBroker {
  readonly #invoke: Invoke;
  readonly #address: string;

  constructor(invoke: Invoke, address: string) {
    this.#invoke = invoke;
    this.#address = address;
  }

  async ask(code: number, ext: ExtFields = {}, timeoutMs: number = TIMEOUT_MS): Promise<RemotingResponse> {
    return this.#accepted(code, await this.#invoke(this.#address, code, ext, null, timeoutMs));
  }

  async json(code: number, ext: ExtFields = {}, timeoutMs: number = TIMEOUT_MS): Promise<JsonObject> {
    return parseJson((await this.ask(code, ext, timeoutMs)).body) as JsonObject;
  }

  /**
   * Returns the body of an answer, or undefined if the broker lacks the feature, which RocketMQ may report as a system
   * error.
   */
  async optional(code: number): Promise<Uint8Array | undefined> {
    const response = await this.#invoke(this.#address, code, {}, null, TIMEOUT_MS);
    const isLacking =
      response.code === ResponseCode.SYSTEM_ERROR || response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED;
    return isLacking ? undefined : this.#accepted(code, response).body;
  }

  /** Returns a text that changes whenever the table does. */
  async versionOf(table: PagedTable): Promise<string> {
    const page = await this.json(table.code, { [table.sequence]: 0, [table.maxCount]: 1, dataVersion: '' });
    const mappings = readInteger(readObject(page, 'mappingDataVersion') ?? {}, 'counter');
    return `${JSON.stringify(readDataVersion(page))}/${mappings}`;
  }

  async whole(table: PagedTable): Promise<JsonObject> {
    const maps = Object.fromEntries(table.maps.map((name) => [name, Object.create(null) as JsonObject]));
    let dataVersion = '';
    for (let count = 0; ; ) {
      const response = await this.ask(table.code, {
        [table.sequence]: count,
        [table.maxCount]: PAGE_ENTRIES,
        dataVersion,
      });
      const page = parseJson(response.body) as JsonObject;
      const version = JSON.stringify(readDataVersion(page));
      const entries = Object.keys(readObject(page, table.maps[0]) ?? {}).length;
      // After each change of the table, paging must begin again at the first page. So a table that keeps changing can
      // only be read in one piece.
      if (count > 0 && version !== dataVersion) return this.json(table.code, {}, TABLE_TIMEOUT_MS);
      if (entries === 0) throw new GantryError('RESPONSE', `${table.maps[0]} is incomplete`);
      dataVersion = version;
      count += entries;
      for (const name of table.maps) Object.assign(maps[name]!, readObject(page, name));
      if (count >= Number(response.ext[table.total] ?? 0)) return { ...page, ...maps };
    }
  }

  /** Returns what has changed since the page before this one, or undefined if the broker can only send whole tables. */
  async changes(page: number, timerMetrics: boolean): Promise<Changes | undefined> {
    const response = await this.#invoke(this.#address, GET_PROGRESS_CHANGES, { page, timerMetrics }, null, TIMEOUT_MS);
    if (response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return undefined;
    return readChanges(parseJson(this.#accepted(GET_PROGRESS_CHANGES, response).body) as JsonObject);
  }

  /** Fetches the complete progress. */
  async progress(): Promise<Progress> {
    const offsetTable: JsonObject = Object.create(null);
    const orderedPops: JsonObject = Object.create(null);
    for (let page = 0; ; ) {
      const changes = await this.changes(page, true);
      if (changes === undefined) break;
      Object.assign(offsetTable, changes.entries.offsets);
      Object.assign(orderedPops, changes.entries.orderedPops);
      const { delays, hasMore, timer, version } = changes;
      if (!hasMore) return { offsets: { offsetTable, dataVersion: version }, orderedPops, delays, timer };
      page = changes.page + 1;
    }
    return { offsets: await this.offsets(), delays: await this.delays(), timer: await this.timer() };
  }

  offsets(): Promise<JsonObject> {
    return this.json(RequestCode.GET_ALL_CONSUMER_OFFSET, {}, TABLE_TIMEOUT_MS);
  }

  delays(): Promise<JsonObject> {
    return this.json(RequestCode.GET_ALL_DELAY_OFFSET);
  }

  async timer(): Promise<Progress['timer']> {
    const checkpoint = await this.optional(RequestCode.GET_TIMER_CHECK_POINT);
    const metrics = checkpoint && (await this.optional(RequestCode.GET_TIMER_METRICS));
    return checkpoint && { checkpoint, metrics: metrics && (parseJson(metrics) as JsonObject) };
  }

  /**
   * Returns the end of the master's log. A DLedger broker has no HA status, so its runtime information is used instead.
   */
  async logEnd(): Promise<number> {
    const body = await this.optional(RequestCode.GET_BROKER_HA_STATUS);
    const status = body && (parseJson(body) as JsonObject);
    if (status?.['master'] === false) throw new GantryError('RESPONSE', NO_MASTER);
    const end = status
      ? readInteger(status, 'masterCommitLogMaxOffset')
      : readInteger(
          readObject(await this.json(RequestCode.GET_BROKER_RUNTIME_INFO), 'table') ?? {},
          'commitLogMaxOffset',
        );
    if (end === undefined) throw new GantryError('RESPONSE', 'it does not tell where its log ends');
    return end;
  }

  /** Returns the end offset and the last bytes of a Gantry broker's log. */
  async logTail(): Promise<{ logEnd: number; bytes: Uint8Array }> {
    const { body, ext } = await this.ask(GET_LOG_TAIL);
    return { logEnd: readInteger(ext, 'logEnd') ?? 0, bytes: body };
  }

  /** Returns where the master serves its log, or undefined if the peer is not a master. */
  async haAddress(): Promise<string | undefined> {
    return (await this.ask(RequestCode.EXCHANGE_BROKER_HA_INFO)).ext['masterHaAddress'];
  }

  #accepted(code: number, response: RemotingResponse): RemotingResponse {
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `${this.#address} refuses request ${code}: `);
    return response;
  }
}

function readChanges(json: JsonObject): Changes {
  const field = <T>(read: (json: JsonObject, name: string) => T | undefined, name: string): T => {
    const value = read(json, name);
    if (value === undefined) throw new GantryError('RESPONSE', `its answer about changes lacks the field ${name}`);
    return value;
  };
  const timer = readText(json, 'timer');
  return {
    page: field(readInteger, 'page'),
    hasMore: field(readBoolean, 'hasMore'),
    entries: {
      offsets: field(readObject, 'offsets'),
      orderedPops: field(readObject, 'orderedPops'),
      groupStarts: field(readObject, 'groupStarts'),
    },
    version: field(readDataVersion, 'dataVersion'),
    delays: field(readObject, 'delayOffsets'),
    timer:
      timer === undefined
        ? undefined
        : { checkpoint: Buffer.from(timer, 'base64'), metrics: readObject(json, 'timerMetrics') },
    groupsVersion: JSON.stringify(field(readObject, 'groupsVersion')),
    drainClosesAt: readInteger(json, 'drainClosesAt'),
    isMaster: field(readBoolean, 'isMaster'),
    logEnd: field(readInteger, 'logEnd'),
  };
}
