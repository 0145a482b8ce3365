// The pending messages are the messages that a group has popped and not finished. Three trackers hold them: one for
// unordered pops, one for pops that are ordered by queue, and one for pops that are ordered by sharding key. This class
// offers each kind of caller its own interface to the trackers.
//
// - `handouts`: pops.
// - `receipts`: acknowledgements, and changes of the invisible time.
// - `queries`: lag, retention, moves, drains, `trace` and lists of jobs. A query changes no job.
// - `interventions`: an operator's actions, and retention when it moves a waiting ordered message.
//
// There is one `Tracker` of pending messages for each kind of order:
//
// - `JobTracker`: each message of an unordered group. Where it saves attempts and deadlines: The deadline is in the
//   pop's check point, and the attempts are in the record's `reconsumeTimes`. A delayed retry carries both.
// - `QueueTracker`: the messages that block a queue or a lite topic. Where it saves attempts and deadlines: in the
//   saved state of the queue.
// - `KeyTracker`: the message that blocks each sharding key, across all queues of a topic. Where it saves attempts and
//   deadlines: in the saved state of the key.
//
// Two kinds of requests use their tracker directly: pops that are ordered by key (`consume/pop/key-visit.ts`), and the
// pops and acknowledgements of lite topics (`consume/lite/`).

import { Handouts } from './handouts.ts';
import { type InterventionDependencies, Interventions } from './interventions.ts';
import { PendingQueries, type QueryDependencies } from './queries.ts';
import { type ReceiptDependencies, Receipts } from './receipts.ts';

export class PendingMessages {
  /** For pop requests: decides whether a pop may take messages from a queue, and records the messages that it takes. */
  readonly handouts: Handouts;
  /** For the requests that acknowledge a popped message or change its invisible time. */
  readonly receipts: Receipts;
  /** For diagnosis, retention and tools, which only ask what is unfinished. */
  readonly queries: PendingQueries;
  /** For an operator's actions, which finish or retry a message without its consumer. */
  readonly interventions: Interventions;

  constructor(deps: InterventionDependencies & QueryDependencies & ReceiptDependencies) {
    this.handouts = new Handouts(deps);
    this.queries = new PendingQueries(deps);
    this.receipts = new Receipts(deps, this.queries);
    this.interventions = new Interventions(deps, this.queries);
  }
}
