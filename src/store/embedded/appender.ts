// Puts the messages of a program into the store, and turns the store's answers into promises.

import { type Clock, GantryError } from '../../common/index.ts';
import { IdsOfHost, LIBRARY_HOST } from '../../message/index.ts';
import {
  type AckTarget,
  type MessageStore,
  PutMessageStatus,
  type PutRequest,
  PutResult,
  trustedRequest,
} from '../index.ts';
import type { BrokerTables } from './broker-tables.ts';
import type { KeyHeads } from './key-heads.ts';
import { MessageChecker, type NewMessage, refuse } from './new-message.ts';

/** Where a message was stored. */
export interface Appended {
  /** RocketMQ's offset message id, which `findById` takes. */
  readonly id: string;
  /** The position in its queue, counted from 0. */
  readonly offset: number;
  /** When it was stored, in ms since 1970. */
  readonly storeTimestamp: number;
}

/** The checked messages of a commit. They share no memory with the caller, who may go on while the commit waits. */
export type PreparedList = ReadonlyArray<Pick<NewMessage, 'topic' | 'keys'> & { readonly request: PutRequest }>;

/** Appends are refused while this many bytes wait for the disk. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024;
const SCRATCH_BYTES = 64 * 1024;

/** Settles the promise of one call, once the store has answered for each of its messages. */
class Call<T> implements AckTarget {
  readonly promise: Promise<T>;
  readonly #value: T;
  readonly #heads: KeyHeads;
  #left: number;
  #resolve!: (value: T | Promise<T>) => void;

  constructor(value: T, answers: number, heads: KeyHeads) {
    this.#value = value;
    this.#left = answers;
    this.#heads = heads;
    this.promise = new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  settle(status: PutMessageStatus, reason: string): void {
    if (status === PutMessageStatus.PUT_OK) return this.#countAnswer();
    this.#heads.forget();
    this.fail(new GantryError('IO', `the append may or may not be stored: ${reason}`));
  }

  /** Makes the call wait for something else too. */
  alsoAwait(work: Promise<void> | undefined): void {
    if (work === undefined) return;
    if (this.#left > 0) this.#left++;
    work.then(
      () => this.#countAnswer(),
      (error) => this.fail(error),
    );
  }

  fail(error: unknown): void {
    if (this.#left > 0) this.#resolve(Promise.reject(error));
    this.#left = 0;
  }

  #countAnswer(): void {
    if (--this.#left === 0) this.#resolve(this.#value);
  }
}

export class Appender {
  readonly #store: MessageStore;
  readonly #clock: Clock;
  readonly #heads: KeyHeads;
  readonly #tables: BrokerTables;
  readonly #checker: MessageChecker;
  readonly #request = newRequest();
  readonly #result = new PutResult();
  readonly #ids = new IdsOfHost(LIBRARY_HOST);
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);
  /** The end of the last message. */
  #end = 0;
  /** Up to this end of the log, the limit of waiting bytes is known to hold. */
  #roomEnd = 0;

  constructor(store: MessageStore, clock: Clock, heads: KeyHeads, tables: BrokerTables) {
    this.#store = store;
    this.#clock = clock;
    this.#heads = heads;
    this.#tables = tables;
    this.#checker = new MessageChecker(store.config);
  }

  one(message: NewMessage): Promise<Appended> {
    const properties = this.#checker.check(message);
    this.#requireRoom();
    const call = new Call(this.#put(message, properties, 0), 1, this.#heads);
    this.#await(call, this.#request);
    return call.promise;
  }

  many(messages: readonly NewMessage[]): Promise<Appended[]> {
    if (messages.length === 0) return Promise.resolve([]);
    const properties = Array.from(messages, (message) => this.#checker.check(message));
    this.#requireRoom();
    const appended: Appended[] = [];
    const call = new Call(appended, messages.length, this.#heads);
    try {
      for (let i = 0; i < messages.length; i++) {
        appended.push(this.#put(messages[i]!, properties[i]!, i));
        this.#await(call, this.#request);
      }
    } catch (error) {
      call.fail(error);
    }
    return call.promise;
  }

  /** @throws GantryError MESSAGE */
  prepare(messages: readonly NewMessage[]): PreparedList {
    if (!Array.isArray(messages)) refuse('the messages of a commit', messages, 'an array');
    return Array.from(messages, (message: NewMessage) => {
      const properties = this.#checker.check(message);
      const { body, keys, topic } = message;
      const request = newRequest();
      const copy = typeof body === 'string' ? Buffer.from(body) : Buffer.copyBytesFrom(body);
      this.#fill(request, message, copy, copy.length, properties);
      return { topic, keys: keys?.slice(), request };
    });
  }

  atomically(list: PreparedList): Promise<Appended[]> {
    if (list.length === 0) return Promise.resolve([]);
    this.#requireRoom();
    const now = this.#clock.now();
    for (const { request } of list) request.now = request.bornTimestamp = now;
    const results = this.#store.putList(list.map(({ request }) => request));
    if (results[0]!.status !== PutMessageStatus.PUT_OK) throw refusalOf(results[0]!, 0);
    const appended = results.map((result, i) => this.#noteAppended(list[i]!, result));
    const call = new Call(appended, list.length, this.#heads);
    for (const { request } of list) this.#await(call, request);
    return call.promise;
  }

  /** A message is acknowledged when the log is synced, and a broker would find its queue. */
  #await<T>(call: Call<T>, { topic, queueId }: PutRequest): void {
    call.alsoAwait(this.#tables.list(topic, queueId));
    this.#store.park(this.#end, 'synced', call);
  }

  #requireRoom(): void {
    if (this.#end <= this.#roomEnd) return;
    const { confirmed, wrote } = this.#store.watermarks;
    this.#roomEnd = confirmed + MAX_WAITING_BYTES;
    if (wrote <= this.#roomEnd) return;
    throw new GantryError(
      'STORE_UNWRITABLE',
      `over ${MAX_WAITING_BYTES} bytes wait for the disk; await earlier appends`,
    );
  }

  #put(message: NewMessage, properties: Uint8Array, earlier: number): Appended {
    const request = this.#request;
    const result = this.#result;
    const { body } = message;
    if (typeof body === 'string' && 3 * body.length <= SCRATCH_BYTES) {
      this.#fill(request, message, this.#scratch, this.#scratch.write(body), properties);
    } else {
      const bytes = typeof body === 'string' ? Buffer.from(body) : body;
      this.#fill(request, message, bytes, bytes.length, properties);
    }
    request.now = this.#clock.now();
    request.bornTimestamp = request.now;
    this.#store.put(request, result);
    if (result.status !== PutMessageStatus.PUT_OK) throw refusalOf(result, earlier);
    return this.#noteAppended(message, result);
  }

  #fill(request: PutRequest, message: NewMessage, body: Uint8Array, bodyEnd: number, properties: Uint8Array): void {
    const { queueId = 0, topic } = message;
    if (topic !== request.topic) request.topicBytes = this.#checker.bytesOf(topic);
    request.topic = topic;
    request.queueId = queueId;
    request.body = body;
    request.bodyEnd = bodyEnd;
    request.properties = properties;
    request.propertiesEnd = properties.length;
  }

  #noteAppended(message: Pick<NewMessage, 'topic' | 'keys'>, result: PutResult): Appended {
    const id = this.#ids.at(result.wroteOffset);
    this.#end = result.wroteOffset + result.wroteBytes;
    this.#heads.appended(message, id);
    return { id, offset: result.queueOffset, storeTimestamp: result.storeTimestamp };
  }
}

function newRequest(): PutRequest {
  const request = trustedRequest();
  request.bornHost = LIBRARY_HOST;
  request.storeHost = LIBRARY_HOST;
  request.plain = true;
  return request;
}

function refusalOf({ reason, status }: PutResult, earlier: number): GantryError {
  if (earlier > 0) return new GantryError('IO', `only the first ${earlier} of the messages may be stored: ${reason}`);
  const isIllegal = status === PutMessageStatus.MESSAGE_ILLEGAL || status === PutMessageStatus.PROPERTIES_SIZE_EXCEEDED;
  return new GantryError(isIllegal ? 'MESSAGE' : 'STORE_UNWRITABLE', reason);
}
