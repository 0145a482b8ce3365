// Sends requests to another broker of the same group, be it Gantry or RocketMQ.

import { GantryError, type JsonObject } from '../../../../common/index.ts';
import {
  type ExtFields,
  type Invoke,
  type PagedTable,
  parseJson,
  type RemotingResponse,
  type RequestName,
  ResponseCode,
  ServerRequests,
} from '../../../../remoting/index.ts';
import { readDataVersion, readInteger, readObject } from '../../../base/json-fields.ts';

export const NO_MASTER = 'it is no master at the moment';

const TIMEOUT_MS = 5000;
/** A large table takes longer to write and to send. */
export const TABLE_TIMEOUT_MS = 30_000;

/** All methods throw GantryError REMOTING_..., RESPONSE, JSON or CONFIG_FILE. */
export class PeerBroker {
  readonly address: string;
  #invoke: Invoke;

  constructor(invoke: Invoke, address: string) {
    this.#invoke = invoke;
    this.address = address;
  }

  /** Makes all further requests fail, which ends a long transfer. */
  cancel(): void {
    this.#invoke = () => Promise.reject(new GantryError('REMOTING_CLOSED', 'the transfer was stopped'));
  }

  /** An answer with one of the `allowed` codes is no error. */
  ask(
    request: RequestName,
    ext: ExtFields = {},
    timeoutMs: number = TIMEOUT_MS,
    allowed: readonly number[] = [],
  ): Promise<RemotingResponse> {
    return new ServerRequests(this.#invoke, timeoutMs).ask(this.address, request, ext, { allowed });
  }

  async json(request: RequestName, ext: ExtFields = {}, timeoutMs: number = TIMEOUT_MS): Promise<JsonObject> {
    return parseJson((await this.ask(request, ext, timeoutMs)).body) as JsonObject;
  }

  /** Returns the body of an answer, or undefined if the broker is RocketMQ, which lacks the request. */
  async ifKnown(request: RequestName, ext: ExtFields, timeoutMs: number = TIMEOUT_MS): Promise<Uint8Array | undefined> {
    const { body, code } = await this.ask(request, ext, timeoutMs, [ResponseCode.REQUEST_CODE_NOT_SUPPORTED]);
    return code === ResponseCode.SUCCESS ? body : undefined;
  }

  /**
   * Returns the body of an answer, or undefined if the broker lacks the feature, which RocketMQ may report as a system
   * error.
   */
  async optional(request: RequestName): Promise<Uint8Array | undefined> {
    const lacking = [ResponseCode.SYSTEM_ERROR, ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
    const { body, code } = await this.ask(request, {}, TIMEOUT_MS, lacking);
    return code === ResponseCode.SUCCESS ? body : undefined;
  }

  /** Returns a text that changes whenever the table does. */
  async versionOf(table: PagedTable, field = 'dataVersion'): Promise<string> {
    const page = await this.json(table.request, { [table.sequence]: 0, [table.maxCount]: 1, dataVersion: '' });
    return `${JSON.stringify(readDataVersion({ dataVersion: page[field] ?? null }))}`;
  }

  async whole(table: PagedTable): Promise<JsonObject> {
    // The function is looked up for each page, so that `cancel` ends the transfer.
    const requests = new ServerRequests((...request) => this.#invoke(...request), TABLE_TIMEOUT_MS);
    const json = await requests.table(this.address, table);
    // Every broker has built-in entries. Taking an empty table would delete all of ours.
    if (Object.keys(readObject(json, table.maps[0]) ?? {}).length === 0) {
      throw new GantryError('RESPONSE', `${table.maps[0]} is incomplete`);
    }
    return json;
  }

  /** Returns what has changed since the page before this one, or undefined if the broker can only send whole tables. */
  async changes(
    page: number,
    kinds: readonly string[],
    timerMetrics: boolean,
    {
      timeoutMs,
      ...more
    }: {
      reader?: string | undefined;
      saved?: number | undefined;
      kept?: number | undefined;
      diskRoom?: string | undefined;
      isLearner?: boolean | undefined;
      maxChars: number;
      timeoutMs?: number;
    },
  ): Promise<JsonObject | undefined> {
    const ext = { page, kinds: kinds.join(), timerMetrics, ...more };
    const body = await this.ifKnown('GANTRY_GET_STATE_CHANGES', ext, timeoutMs);
    return body && (parseJson(body) as JsonObject);
  }

  /** Yields the records of a Gantry broker's compaction log whose queue offsets are below `end`. */
  async *compacted(topic: string, queueId: number, end: number): AsyncGenerator<Uint8Array> {
    for (let offset = 0; offset < end;) {
      const { body, ext } = await this.ask('GANTRY_GET_COMPACTED', { topic, queueId, offset, end }, TABLE_TIMEOUT_MS);
      const next = readInteger(ext, 'next') ?? 0;
      if (next <= offset) {
        throw new GantryError('RESPONSE', `its compaction log of ${topic} does not continue at ${offset}`);
      }
      offset = next;
      yield body;
    }
  }

  /** Returns bytes of a kept file. There are none if the broker lacks that file. */
  async readKept(
    name: string,
    offset: number,
    length: number,
    timeoutMs: number = TABLE_TIMEOUT_MS,
  ): Promise<Uint8Array> {
    return (await this.ifKnown('GANTRY_GET_KEPT_RANGE', { name, offset, length }, timeoutMs)) ?? new Uint8Array(0);
  }

  /**
   * Returns the end of the broker's log. A slave's HA status lacks it, and a DLedger broker has none, so their runtime
   * information is used instead.
   */
  async logEnd(role: 'master' | 'any'): Promise<number> {
    const body = await this.optional('GET_BROKER_HA_STATUS');
    const status = body && (parseJson(body) as JsonObject);
    const isSlave = status?.['master'] === false;
    if (isSlave && role === 'master') throw new GantryError('RESPONSE', NO_MASTER);
    const end =
      status && !isSlave
        ? readInteger(status, 'masterCommitLogMaxOffset')
        : readInteger(readObject(await this.json('GET_BROKER_RUNTIME_INFO'), 'table') ?? {}, 'commitLogMaxOffset');
    if (end === undefined) throw new GantryError('RESPONSE', 'it does not tell where its log ends');
    return end;
  }

  /** Returns the end offset and the last bytes of a Gantry broker's log. */
  async logTail(): Promise<{ logEnd: number; bytes: Uint8Array }> {
    const { body, ext } = await this.ask('GANTRY_GET_LOG_TAIL');
    return { logEnd: readInteger(ext, 'logEnd') ?? 0, bytes: body };
  }

  /** Returns where the master serves its log, or undefined if the peer is not a master. */
  async haAddress(): Promise<string | undefined> {
    return (await this.ask('EXCHANGE_BROKER_HA_INFO')).ext['masterHaAddress'];
  }
}
