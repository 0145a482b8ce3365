// Counts the durations of requests, by request code and response code.

import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import { MS } from './families/reading.ts';
import { Buckets, type Family, histogram, type Labels, type Point } from './family.ts';
import type { LeftOut } from './left-out.ts';

const RPC_BOUNDS_MS = [1, 3, 5, 7, 10, 100, 1000, 2000, 3000];
const CREATE_BOUNDS_MS = [10, 100, 1000, 3000, 5000];
/** Clients can send any request code. Once there are this many series, unknown codes get no new one. */
const MAX_SERIES = 500;
/** This is used in place of a response code for a request that gets no answer. */
export const ONEWAY = 0xffff;

const REQUEST_NAMES = namesOf(RequestCode);
const RESPONSE_NAMES = namesOf(ResponseCode);

export class RequestTimes {
  readonly #series = new Map<number, readonly [Labels, Buckets]>();
  readonly #creations = new Map<number, Record<'success' | 'failure', Buckets>>(
    [RequestCode.UPDATE_AND_CREATE_TOPIC, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP].map((code) => [
      code,
      { success: new Buckets(CREATE_BOUNDS_MS), failure: new Buckets(CREATE_BOUNDS_MS) },
    ]),
  );

  readonly #leftOut: LeftOut;

  constructor(leftOut: LeftOut) {
    this.#leftOut = leftOut;
  }

  add(request: number, response: number, waited: boolean, ms: number, times: number): void {
    this.#creations.get(request)?.[response === ResponseCode.SUCCESS ? 'success' : 'failure'].add(ms, times);
    const key = (request * (ONEWAY + 1) + response) * 2 + Number(waited);
    let series = this.#series.get(key);
    if (series === undefined) {
      if (this.#series.size >= MAX_SERIES && !REQUEST_NAMES.has(request)) {
        return this.#leftOut('rocketmq_rpc_latency', 'clients have sent too many unknown request codes');
      }
      series = [labelsOf(request, response, waited), new Buckets(RPC_BOUNDS_MS)];
      this.#series.set(key, series);
    }
    series[1].add(ms, times);
  }

  latencies(): Family[] {
    return [histogram('rocketmq_rpc_latency', 'Time from a request to its answer', [...this.#series.values()], MS)];
  }

  creations(): Family[] {
    const points = (code: number, labels: Labels): Array<Point<Buckets>> =>
      Object.entries(this.#creations.get(code)!).map(([status, times]) => [
        { ...labels, invocation_status: status },
        times,
      ]);
    const topics = points(RequestCode.UPDATE_AND_CREATE_TOPIC, { is_system: false });
    const groups = points(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {});
    return [
      histogram('rocketmq_topic_create_execution_time', 'Time to create a topic', topics, MS),
      histogram('rocketmq_consumer_group_create_execution_time', 'Time to create a group', groups, MS),
    ];
  }
}

function labelsOf(request: number, response: number, waited: boolean): Labels {
  const labels = {
    protocol_type: 'remoting',
    request_code: REQUEST_NAMES.get(request) ?? String(request),
    is_long_polling: waited,
  };
  if (response === ONEWAY) return { ...labels, result: 'oneway' };
  return { ...labels, result: 'success', response_code: RESPONSE_NAMES.get(response) ?? String(response) };
}

function namesOf(codes: Record<string, number>): Map<number, string> {
  return new Map(Object.entries(codes).map(([name, code]) => [code, name.toLowerCase()]));
}
