// Asks a broker for the report that diagnosis, lag and the dashboard work with.

import type { BrokerReport } from '../../broker/index.ts';
import type { AdminRequests } from '../../client/index.ts';
import { GantryError } from '../../common/index.ts';
import { expectCurrentBuild, parseJson } from '../../remoting/index.ts';
import type { Unanswered } from './silence.ts';

/** A broker's report, or why there is none. A Java broker answers with its table of statistics. */
export interface Reported extends Unanswered {
  readonly address: string;
  readonly report?: BrokerReport;
  readonly table?: Readonly<Record<string, string>>;
}

/**
 * Diagnosis takes a server for hung that leaves a simple question open for this long. The rest of its 2 s is for the
 * start of the command, and for the questions before and after.
 */
export const PROMPT_MS = 1200;

/**
 * With `group`, the report has only that group, and all its queues.
 * @throws GantryError RESPONSE also if the broker runs too old a Gantry
 */
export async function reportOf(requests: AdminRequests, address: string, group?: string): Promise<Reported> {
  const { body } = await requests.ask(address, 'GET_BROKER_RUNTIME_INFO', { gantryReport: true, consumerGroup: group });
  const answer = parseJson(body) as unknown as BrokerReport | { table: Record<string, string> };
  if ('table' in answer) return { address, table: answer.table };
  expectCurrentBuild(address, answer.broker.build);
  return { address, report: answer };
}

/**
 * Works like `reportOf`, but gives up early if the broker hangs. The report of a large broker may take longer than
 * `PROMPT_MS`, so a simple question is asked beside it.
 */
export function promptReport(requests: AdminRequests, address: string, group?: string): Promise<Reported> {
  const probe = requests.within(PROMPT_MS).settings(address);
  const report = reportOf(requests, address, group);
  const unlessHung = (error: unknown) =>
    error instanceof GantryError && error.code === 'REMOTING_TIMEOUT' ? Promise.reject(error) : report;
  return Promise.race([report, probe.then(() => report, unlessHung)]);
}
