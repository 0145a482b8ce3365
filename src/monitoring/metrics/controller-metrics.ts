// Counts what a controller does, under the names of RocketMQ's ControllerMetricsManager. Where a name says DLedger,
// it means the controller's Raft log.

import type { Controller, ControllerEvents, ElectionResult } from '../../cluster/controller/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import { Buckets, counter, type Family, gauge, histogram, type Labels, type MetricSource } from './family.ts';

const ROLES = { ended: 0, 'pre-candidate': 1, candidate: 1, follower: 2, leader: 3 };
/** The bounds are 1, 3 and 5 in each power of ten up to 5 s, and then 10 s. */
const BOUNDS_US = [...[0, 1, 2, 3, 4, 5, 6].flatMap((power) => [1, 3, 5].map((n) => n * 10 ** power)), 1e7];
const US = 'microseconds';
const APPEND = { dledger_operation: 'append' };
/** The label is the name of the request code, with the prefix CONTROLLER_ added where it is missing. */
const REQUEST_TYPES = new Map<number, string>(
  Object.entries(RequestCode).map(([name, code]) => [code, name.replace(/^(CONTROLLER_)?/, 'CONTROLLER_')]),
);

type Counts = Map<string, [Labels, number]>;

export class ControllerMetrics implements ControllerEvents {
  readonly #requests: Counts = new Map();
  readonly #appends: Counts = new Map();
  readonly #elections: Counts = new Map();
  readonly #requestTimes = new Map<number, [Labels, Buckets]>();
  readonly #appendTimes = new Buckets(BOUNDS_US);

  requestHandled(code: number, succeeded: boolean, ms: number): void {
    const labels = { request_type: REQUEST_TYPES.get(code) ?? String(code) };
    add(this.#requests, { ...labels, request_handle_status: succeeded ? 'success' : 'failed' });
    if (!succeeded) return;
    const [, times] = this.#requestTimes.getOrInsertComputed(code, () => [labels, new Buckets(BOUNDS_US)]);
    times.add(1000 * ms);
  }

  appended(succeeded: boolean, ms: number): void {
    add(this.#appends, { ...APPEND, dLedger_operation_status: succeeded ? 'success' : 'failed' });
    if (succeeded) this.#appendTimes.add(1000 * ms);
  }

  electionEnded(cluster: string, brokerName: string, result: ElectionResult): void {
    add(this.#elections, { cluster, broker_set: brokerName, election_result: result });
  }

  sourceFor(controller: Controller): MetricSource {
    const { address, id, metadata } = controller;
    return {
      scope: 'controller',
      labels: { address, group: metadata.group, peer_id: id },
      collect: async () => this.#families(controller),
    };
  }

  #families(controller: Controller): Family[] {
    const { living, role, storeBytes } = controller.statistics;
    const brokers = living.map(
      ({ cluster, brokerName, count }) => [{ cluster, broker_set: brokerName }, count] as const,
    );
    return [
      gauge('role', '0 unknown, 1 candidate, 2 follower, 3 leader', [[{}, ROLES[role]]]),
      gauge('dledger_disk_usage', "Size of the controller's files", [[{}, storeBytes]], 'bytes'),
      gauge('active_broker_num', 'Brokers that are alive', brokers),
      counter('request_total', 'Requests', [...this.#requests.values()]),
      histogram('request_latency', 'Time from a request to its answer', [...this.#requestTimes.values()], US),
      counter('dledger_op_total', 'Decisions that were put into the log', [...this.#appends.values()]),
      histogram('dledger_op_latency', 'Time until a quorum has a decision', [[APPEND, this.#appendTimes]], US),
      counter('election_total', 'Elections of a master', [...this.#elections.values()]),
    ];
  }
}

function add(counts: Counts, labels: Labels): void {
  const key = JSON.stringify(labels);
  counts.set(key, [labels, 1 + (counts.get(key)?.[1] ?? 0)]);
}
