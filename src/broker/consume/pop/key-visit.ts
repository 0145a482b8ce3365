// Takes messages from one queue for a pop of a group that is ordered by key. A QueueVisit has locked the queue and found
// the group's offset. This repeats one of four reads until the pop has enough:
//
//   verify   once after a start or a failover: does the saved state describe this queue?
//   take     the first messages of ready keys, in one read if their offsets are consecutive
//   search   for the next message of a key whose later offsets are not cached
//   scan     new messages, and only when no key is ready, so that few keys are open

import { type GantryError, viewOf } from '../../../common/index.ts';
import {
  addItem,
  messageOffsetsItem,
  nameBytes,
  offsetOrderCountItem,
  PropertyName,
  PropertyTable,
  queueOrderCountItem,
  RecordOutcome,
  RecordView,
  readRecord,
  startOffsetItem,
  Verify,
} from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { GetMessageStatus, type GetRequest, type GetResult, type TagFilter } from '../../../store/index.ts';
import type { GuardedRead } from '../../state/filter/guarded-read.ts';
import { ownRetries } from '../../state/subscription/shared-retry-topics.ts';
import { keepFirst } from '../delivery/keep-first.ts';
import { appendRecords, raiseAttempts, recodeRetries } from './answer-records.ts';
import type { KeyQueue } from './keys/key-queue.ts';
import { type KeyName, KeyState, keyName, type OpenKey, storedKeyName } from './keys/open-key.ts';
import type { Pop } from './pop.ts';
import type { PopQueue } from './pop-queue.ts';
import type { VisitDependencies } from './visit-dependencies.ts';

/** After this many reads or scanned bytes, other work gets a turn. A waiting pop then goes on by itself. */
const MAX_READS = 96;
const MAX_SCANNED_BYTES = 2 * 1024 * 1024;
/** The offsets that one answer has of a queue are less than this far apart. */
const MAX_SPAN = 2048;
const SCAN_MESSAGES = 32;
const SCAN_BYTES = 256 * 1024;
const SHARDING_KEY = nameBytes(PropertyName.SHARDING_KEY);
const record = new RecordView();
const properties = new PropertyTable();
const NO_KEY = keyName();
const storedKey = keyName();

type Read = 'verify' | 'take' | 'search' | 'scan';
type Ready = (error?: GantryError) => void;

export class KeyVisit {
  readonly #deps: VisitDependencies;
  readonly #pop: Pop;
  readonly #queue: PopQueue;
  readonly #keys: KeyQueue;
  readonly #result: GetResult;
  readonly #request: GetRequest;
  readonly #filter: TagFilter;
  readonly #guard: GuardedRead | undefined;
  readonly #bodyStart: number;
  #read: Read = 'scan';
  #phase: 'choose' | 'select' | 'copy' | 'over' = 'choose';
  #reads = 0;
  #scannedBytes = 0;
  /** The memory that the pop has taken for scanning. */
  #scanRoom = 0;
  /** The keys that are being read, and those that this pop must leave. Neither are in line until it ends. */
  #chosen: OpenKey[] = [];
  readonly #left: OpenKey[] = [];
  readonly #taken: number[] = [];

  constructor(deps: VisitDependencies, pop: Pop, queue: PopQueue, keys: KeyQueue, result: GetResult) {
    const { context } = deps;
    const { group, queueId, topic } = queue;
    this.#deps = deps;
    this.#pop = pop;
    this.#queue = queue;
    this.#keys = keys;
    this.#result = result;
    this.#bodyStart = pop.bodyBytes;
    this.#filter = ownRetries(context, topic, group, pop.filter);
    const difference = context.consumers.differences.of(group, pop.topic);
    this.#guard = difference?.guardOf(pop.filter, (filter) => ownRetries(context, topic, group, filter));
    this.#request = { topic, queueId, offset: 0, maxMessages: 1, maxBytes: 1, filter: MATCH_ALL };
  }

  /** Returns false if it waits for the disk. It must then be called again after `ready`. */
  run(ready: Ready): boolean {
    const { pop: pops, store } = this.#deps.context;
    const pop = this.#pop;
    const request = this.#request;
    const result = this.#result;
    while (this.#phase !== 'over' && pop.isWanted) {
      if (!pops.order.byKey.has(this.#keys) || this.#queue.committed !== this.#keys.lowest) {
        // The state or the offset has changed under this visit, so the pop looks again.
        pop.hasWaited = true;
        break;
      }
      if (this.#phase === 'choose') this.#phase = this.#choose() ? 'select' : 'over';
      else if (this.#phase === 'select') {
        const guard = this.#read === 'take' ? this.#guard : undefined;
        if (!(guard?.select(store, request, result, ready) ?? store.select(request, result, ready))) return false;
        if (guard?.isBlocked) this.#leaveToOthers();
        else this.#phase = this.#makeRoom() ? 'copy' : 'over';
      } else {
        if (result.count > 0 && !store.copyRecords(result, pop.body, pop.bodyBytes, ready)) return false;
        this.#phase = 'choose';
        this.#use();
      }
    }
    return true;
  }

  /** Completes the answer for this queue. It must be called however the visit has ended. */
  end(): void {
    const { pop: pops, store } = this.#deps.context;
    const pop = this.#pop;
    const keys = this.#keys;
    const taken = this.#taken;
    const { queueId, topic } = keys;
    for (const key of this.#chosen) keys.putBack(key);
    pop.rest += keys.available(store.maxOffsetInQueue(topic, queueId));
    for (const key of this.#left) keys.putBack(key);
    // Keys that were left are due already. A timer for them would wake this pop again and again.
    keys.release(this.#deps.context.clock.now());
    if (pops.order.byKey.has(keys)) pops.order.byKey.watch(keys);
    if (taken.length === 0) return;
    const start = Math.min(...taken);
    pop.starts = addItem(pop.starts, startOffsetItem(topic, queueId, start));
    pop.offsets = addItem(pop.offsets, messageOffsetsItem(topic, queueId, taken, taken.length));
    pop.orderCounts = addItem(pop.orderCounts, queueOrderCountItem(topic, queueId, 0));
    this.#queue.usedMs = pop.popTime;
    if (topic !== pop.topic) recodeRetries(this.#deps, pop, this.#bodyStart, topic, start);
  }

  // --- Choose the next read

  #choose(): boolean {
    const pop = this.#pop;
    const keys = this.#keys;
    if (pop.isFull) return false;
    if (++this.#reads > MAX_READS || this.#scannedBytes >= MAX_SCANNED_BYTES) {
      // Keys that were left would use up the next visit in the same way.
      pop.hasMore ||= this.#left.length < MAX_READS / 2;
      return false;
    }
    if (!keys.isVerified) return this.#plan('verify', keys.markOffset, 1, MATCH_ALL);
    // While the members differ in their filters, each message is judged only when it is taken.
    const filter = this.#guard === undefined ? this.#filter : MATCH_ALL;
    const { searchFrom } = keys;
    // A search has every other read, so that it neither starves nor holds up the other keys.
    if (searchFrom >= 0 && this.#read !== 'search') return this.#plan('search', searchFrom, SCAN_MESSAGES, filter);
    this.#chooseKeys();
    const chosen = this.#chosen;
    if (chosen.length > 0) return this.#plan('take', keys.keys.offset[chosen[0]!]!, chosen.length, this.#filter);
    if (keys.firstReady !== undefined) return false;
    if (!keys.isFull && keys.scanned !== this.#deps.context.store.maxOffsetInQueue(keys.topic, keys.queueId))
      return this.#plan('scan', keys.scanned, SCAN_MESSAGES, filter);
    return searchFrom >= 0 && this.#plan('search', searchFrom, SCAN_MESSAGES, filter);
  }

  #plan(read: Read, offset: number, maxMessages: number, filter: TagFilter): true {
    const request = this.#request;
    this.#read = read;
    request.offset = offset;
    request.maxMessages = maxMessages;
    request.maxBytes = read === 'take' ? this.#pop.maxAnswerBytes - this.#pop.bodyBytes : SCAN_BYTES;
    request.filter = filter;
    return true;
  }

  #chooseKeys(): void {
    const { leases } = this.#deps.context.pop;
    const pop = this.#pop;
    const { before, keys } = this.#keys;
    const { attempts, offset, popTime, ready, state } = keys;
    const chosen = this.#chosen;
    for (let key = ready.first; key !== undefined && chosen.length < pop.room; key = ready.first) {
      if (state[key] === KeyState.LEASED && leases.protects(popTime[key]!)) {
        keys.unline(key);
        this.#left.push(key);
        continue;
      }
      if (before !== undefined && popTime[key] === 0) attempts[key] = before.attemptsOf(offset[key]!);
      const isLast = this.#isLastAttempt(attempts[key]!);
      if (isLast && pop.count + chosen.length > 0) return;
      if (chosen.length === 0 && !this.#mayFollow(offset[key]!)) return;
      if (chosen.length > 0 && offset[key] !== offset[chosen[0]!]! + chosen.length) return;
      keys.unline(key);
      chosen.push(key);
      if (isLast) return;
    }
  }

  /** Clients expect ascending offsets, and a batch of acknowledgements has a bit for each offset from the first on. */
  #mayFollow(offset: number): boolean {
    const taken = this.#taken;
    return taken.length === 0 || (offset > taken[taken.length - 1]! && offset - taken[0]! < MAX_SPAN);
  }

  #isLastAttempt(attempts: number): boolean {
    return attempts > 0 && attempts === this.#pop.maxRetries;
  }

  /** Wakes the other members for a message that only they want, once, as `QueueVisit` does. */
  #leaveToOthers(): void {
    const [key, ...rest] = this.#chosen.splice(0);
    this.#left.push(key!);
    for (const other of rest) this.#keys.putBack(other);
    this.#phase = 'choose';
    const { offeredAt, popTime } = this.#keys.keys;
    if (offeredAt.get(key!) === popTime[key!]) return;
    offeredAt.set(key!, popTime[key!]!);
    this.#deps.context.pop.waiting.notifyEachFilter(this.#pop.topic, this.#pop.group, this.#pop.filter);
  }

  /** Scanned records are copied behind the end of the answer, where the next read overwrites them. */
  #makeRoom(): boolean {
    const pop = this.#pop;
    const result = this.#result;
    if (this.#read === 'take') {
      const end = this.#request.offset + this.#chosen.length;
      while (result.count > 0 && result.queueOffsets[result.count - 1]! >= end) keepFirst(result, result.count - 1);
      if (result.count > 0 && !pop.reserveRoom(result.totalBytes, pop.bodyBytes)) return false;
    } else if (result.totalBytes > this.#scanRoom) {
      if (!pop.takeMemory(result.totalBytes - this.#scanRoom)) {
        pop.lackedBytes = result.totalBytes;
        return false;
      }
      this.#scanRoom = result.totalBytes;
    }
    pop.reserve(result.totalBytes);
    return true;
  }

  // --- Use what was read

  #use(): void {
    const { byKey } = this.#deps.context.pop.order;
    const keys = this.#keys;
    const { nextBeginOffset, status } = this.#result;
    if (nextBeginOffset === this.#request.offset && this.#read !== 'verify') {
      this.#phase = 'over';
      return;
    }
    if (nextBeginOffset < this.#request.offset) {
      // The queue is shorter than the state says.
      byKey.remove(keys.id);
      this.#queue.commit(Math.min(keys.lowest, nextBeginOffset));
      return;
    }
    if (status === GetMessageStatus.OFFSET_TOO_SMALL) {
      for (const key of this.#chosen.splice(0)) keys.putBack(key);
      if (keys.isVerified) keys.finishBefore(nextBeginOffset);
      else byKey.remove(keys.id);
    } else if (this.#read === 'take') this.#take();
    else if (this.#read === 'verify') this.#verify();
    else this.#scan();
    if (!byKey.has(keys)) return;
    this.#queue.commit(keys.lowest);
    byKey.changedQueue(keys);
  }

  #verify(): void {
    const { logger, pop: pops, store } = this.#deps.context;
    const { body, bodyBytes } = this.#pop;
    const keys = this.#keys;
    const { count, maxOffset, sizes } = this.#result;
    // A new master may have the message, and not have confirmed it yet.
    if (keys.markOffset >= maxOffset && keys.markOffset < store.maxOffsetInQueue(keys.topic, keys.queueId, false)) {
      this.#phase = 'over';
      return;
    }
    if (count > 0) keyOfRecord(body, viewOf(body), bodyBytes, sizes[0]!);
    keys.isVerified = count > 0 && record.storeTimestamp === keys.markStoreMs;
    if (keys.isVerified) return;
    logger.warn(`the saved keys of ${keys.id} describe other messages, so it resumes at offset ${keys.lowest}`);
    pops.order.byKey.remove(keys.id);
  }

  #scan(): void {
    const { body, bodyBytes } = this.#pop;
    const { count, maxOffset, nextBeginOffset, queueOffsets, sizes, totalBytes } = this.#result;
    const keys = this.#keys;
    const view = viewOf(body);
    const found: Array<OpenKey | undefined> = [];
    this.#scannedBytes += totalBytes;
    for (let i = 0, at = bodyBytes; i < count; at += sizes[i++]!) {
      const name = keyOfRecord(body, view, at, sizes[i]!);
      if (this.#read === 'search') found.push(keys.keys.names.find(name));
      else if (!keys.scan(name, queueOffsets[i]!, record.storeTimestamp, maxOffset)) {
        keys.scanned = queueOffsets[i]!;
        return;
      }
    }
    if (this.#read === 'search') keys.searched(this.#request.offset, nextBeginOffset, found, queueOffsets);
    else keys.scanned = nextBeginOffset;
  }

  #take(): void {
    const { delivery, offsets } = this.#deps.context;
    const pop = this.#pop;
    const keys = this.#keys;
    const result = this.#result;
    const chosen = this.#chosen;
    let errors: Map<number, string> | undefined;
    let found = 0;
    let at = pop.bodyBytes;
    this.#chosen = [];
    const { lastError, offset } = keys.keys;
    for (const key of chosen) {
      if (found < result.count && result.queueOffsets[found] === offset[key]) {
        if (lastError.has(key)) errors = (errors ?? new Map()).set(offset[key], lastError.get(key));
        this.#deliver(key, at, result.sizes[found]!);
        at += result.sizes[found++]!;
      } else if (offset[key]! >= result.nextBeginOffset) keys.putBack(key);
      // The filter rejects the message, or it no longer exists.
      else keys.finish(key);
    }
    if (found === 0) return;
    pop.count += found;
    pop.batched += result.batched;
    appendRecords(pop, result, errors);
    this.#queue.lastPosition = result.positions[found - 1]!;
    delivery.count(offsets.of(keys.group, keys.topic), result);
  }

  #deliver(key: OpenKey, at: number, size: number): void {
    const pop = this.#pop;
    const { keys, queueId, topic } = this.#keys;
    const attempts = keys.attempts[key]!;
    const offset = keys.offset[key]!;
    if (attempts > 0) {
      // A retry from before the group was ordered has a count of its own.
      if (topic !== pop.topic) raiseAttempts(pop.body, at, size, attempts);
      else pop.orderCounts = addItem(pop.orderCounts, offsetOrderCountItem(topic, queueId, offset, attempts));
      if (this.#isLastAttempt(attempts)) pop.hasLastAttempt = true;
    }
    keys.consumers.set(key, pop.channel);
    this.#keys.deliver(key, pop.popTime, pop.popTime + Math.max(1, pop.wants.invisibleTimeMs), pop.wants.isLease);
    this.#taken.push(offset);
  }
}

/** Returns the name of a record's key, which is valid until the next call, and leaves the record in `record`. */
function keyOfRecord(bytes: Buffer, view: DataView, at: number, size: number): KeyName {
  if (readRecord(bytes, view, at, at + size, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) return NO_KEY;
  properties.read(bytes, record.propertiesStart, record.propertiesEnd);
  const index = properties.find(SHARDING_KEY);
  if (index < 0) return NO_KEY;
  storedKey.bytes = bytes;
  storedKey.start = properties.valueStart(index);
  storedKey.end = properties.valueEnd(index);
  return storedKeyName(storedKey);
}
