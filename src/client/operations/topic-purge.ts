// Purges a topic, in two steps: a plan that only reads, and the change, which removes exactly what the plan has found.

import { GantryError, MINUTE_MS, parseJson } from '../../common/index.ts';
import type { PurgePreview, PurgeResult } from '../../protocol/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import type { BrokerPlace } from './masters.ts';

export type BrokerPurge = Pick<BrokerPlace, 'address' | 'brokerName'> & PurgePreview;

interface PurgeScope {
  readonly masters: ReadonlyArray<Pick<BrokerPlace, 'address' | 'brokerName'>>;
  readonly requests: AdminRequests;
}

export interface PurgePlan {
  readonly topic: string;
  /** It is empty if no master has the topic. */
  readonly brokers: readonly BrokerPurge[];
}

/** A broker reads all delayed messages and retries of the topic. */
const PURGE_MS = 5 * MINUTE_MS;

/** Without `beforeMs`, the plan has all messages. @throws GantryError RESPONSE if a broker cannot purge the topic */
export async function planPurge(
  { masters, requests }: PurgeScope,
  topic: string,
  beforeMs?: number,
): Promise<PurgePlan> {
  const brokers: BrokerPurge[] = [];
  const allowed = [ResponseCode.TOPIC_NOT_EXIST, ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  for (const { address, brokerName } of masters) {
    const more = { allowed, what: `the preview of purging ${topic}` };
    const { body, code } = await requests
      .within(PURGE_MS)
      .ask(address, 'GANTRY_PREVIEW_PURGE', { topic, beforeMs }, more);
    if (code === ResponseCode.SUCCESS)
      brokers.push({ address, brokerName, ...(parseJson(body) as unknown as PurgePreview) });
    else if (code !== ResponseCode.TOPIC_NOT_EXIST && (await requests.queuesAt(address, topic)).length > 0) {
      throw new GantryError('RESPONSE', `${brokerName} runs RocketMQ, and cannot purge ${topic}`);
    }
  }
  return { topic, brokers };
}

/** Returns a result for each broker of the plan. If one fails, the error says where the purge is done already. */
export async function applyPurge(requests: AdminRequests, { brokers, topic }: PurgePlan): Promise<PurgeResult[]> {
  const results: PurgeResult[] = [];
  for (const { address, beforeMs, queues } of brokers) {
    try {
      const more = { body: JSON.stringify({ beforeMs, queues }), what: `purging ${topic}` };
      const { body } = await requests.within(PURGE_MS).ask(address, 'GANTRY_PURGE_TOPIC', { topic }, more);
      results.push(parseJson(body) as unknown as PurgeResult);
    } catch (error) {
      const done = brokers.slice(0, results.length).map(({ brokerName }) => brokerName);
      // The error keeps its class and its codes, which programs match on.
      if (done.length > 0 && error instanceof GantryError) {
        error.message = `the purge is done only on ${done.join(', ')}: ${error.message}`;
      }
      throw error;
    }
  }
  return results;
}
