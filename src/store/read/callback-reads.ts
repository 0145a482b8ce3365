// Offers reads in the form that programs know from `MessageStore.select`: a call that has to wait returns false, and is
// repeated when `ready` runs. The read itself goes on meanwhile, and its outcome is kept for the repeated call.

import { GantryError } from '../../common/index.ts';
import { type Ready, resume, runAtOnce, type Steps } from '../log/segment/index.ts';
import { type GetRequest, GetResult, type RecordFilter, type RecordsElsewhere } from './get.ts';
import { QueueUnits } from './queue-units.ts';

/** A caller need not repeat its call, so the oldest outcomes beyond this number are dropped. */
const MAX_KEPT = 64;

interface Call<T> {
  /** A repeated call has the same owner and key. */
  readonly owner: object;
  readonly key: string;
  readonly accepts?: (outcome: T) => boolean;
  readonly ready: Ready;
}

const finished = new WeakMap<object, Array<{ readonly key: string; readonly outcome: unknown }>>();

/** Returns the outcome of an earlier or immediate read, or undefined if `ready` will run. */
export function repeatable<T>({ owner, key, accepts, ready }: Call<T>, read: () => Steps<T>): T | undefined {
  const kept = finished.get(owner) ?? [];
  finished.set(owner, kept);
  const index = kept.findLastIndex((one) => one.key === key && accepts?.(one.outcome as T) !== false);
  if (index >= 0) return kept.splice(index, 1)[0]!.outcome as T;
  const keep = (outcome: T): void => {
    if (kept.push({ key, outcome }) > MAX_KEPT) kept.shift();
    ready();
  };
  try {
    const steps = read();
    const step = steps.next();
    if (step.done) return step.value;
    resume(steps, step.value, keep, (error) => ready(error as GantryError));
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    void Promise.resolve(error).then(ready);
  }
  return undefined;
}

/** `version` must change whenever an earlier selection becomes wrong. */
export function repeatableSelect(
  owner: { selectSteps(request: GetRequest, result: GetResult): Steps },
  version: string,
  [request, result, ready]: [GetRequest, GetResult, Ready],
): boolean {
  const { topic, queueId, offset, maxMessages, maxBytes, filter } = request;
  const { all, codes, record } = filter;
  const capacity = result.sizes.length;
  const key = [version, topic, queueId, offset, maxMessages, maxBytes, capacity, all, !record, ...codes].join();
  // A filter may be a new object in each call, so it counts as the same if it judges the same.
  const accepts = ({ verdicts }: Selection): boolean => verdicts.every((agrees) => agrees(record!));
  // The caller may use its request and its result for other reads during the wait.
  const found = repeatable({ owner, key, accepts, ready }, function* () {
    const own: Selection = { result: new GetResult(capacity), verdicts: [] };
    const noting = { all, codes, record: record && notingVerdicts(record, own.verdicts) };
    yield* owner.selectSteps({ topic, queueId, offset, maxMessages, maxBytes, filter: noting }, own.result);
    return own;
  });
  return assign(result, found?.result);
}

interface Selection {
  readonly result: GetResult;
  /** Each tells whether a filter agrees with one verdict of the filter that has made the selection. */
  readonly verdicts: Array<(filter: RecordFilter) => boolean>;
}

function notingVerdicts(filter: RecordFilter, verdicts: Selection['verdicts']): RecordFilter {
  const ask = (bytes: Uint8Array, question: (filter: RecordFilter, bytes: Uint8Array) => boolean): boolean => {
    const copy = Buffer.from(bytes);
    const verdict = question(filter, copy);
    verdicts.push((other) => other === filter || question(other, copy) === verdict);
    return verdict;
  };
  return {
    mayMatch: (time, bytes, at, length) =>
      ask(bytes.subarray(at, at + length), (one, bits) => one.mayMatch(time, bits, 0, length)),
    matches: (bytes, start, end) => ask(bytes.subarray(start, end), (one, copy) => one.matches(copy, 0, copy.length)),
  };
}

export function repeatableUnits(
  owner: { fetchUnits(topic: string, queueId: number, offset: number, count: number, units: QueueUnits): Steps },
  version: string,
  [topic, queueId, offset, count, units, ready]: [string, number, number, number, QueueUnits, Ready],
): boolean {
  const key = [version, topic, queueId, offset, count].join();
  const found = repeatable({ owner, key, ready }, function* () {
    const own = new QueueUnits();
    yield* owner.fetchUnits(topic, queueId, offset, count, own);
    return own;
  });
  return assign(units, found);
}

/** The repeated call may come with a new selection of the same records, and with another target. */
export function repeatableCopy(
  owner: Pick<RecordsElsewhere, 'copySteps'>,
  version: string,
  [result, target, at, ready]: [GetResult, Uint8Array, number, Ready],
): boolean {
  const { topic, queueId, nextBeginOffset, positions, count } = result;
  const key = [version, topic, queueId, nextBeginOffset, positions.subarray(0, count)].join();
  const found = repeatable({ owner, key, ready }, function* () {
    const own = new GetResult(positions.length);
    assign(own, result);
    if (runAtOnce(owner.copySteps(own, target, at))) return { own };
    const bytes = new Uint8Array(own.totalBytes);
    try {
      yield* owner.copySteps(own, bytes, 0);
    } finally {
      result.copied = own.copied;
    }
    return { own, bytes: bytes.subarray(0, own.totalBytes) };
  });
  if (found?.bytes !== undefined) target.set(found.bytes, at);
  return assign(result, found?.own);
}

/** Copies the fields of `source`, if there is one. The target keeps its arrays. */
function assign<T extends object>(target: T, source: T | undefined): boolean {
  if (source === undefined) return false;
  for (const name of Object.keys(source) as Array<keyof T>) {
    const value = source[name];
    if (value instanceof Float64Array || value instanceof Int32Array) (target[name] as typeof value).set(value);
    else target[name] = value;
  }
  return true;
}
