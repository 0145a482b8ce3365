// Reads a topic on all brokers and keeps the messages with a text or a tag, as `gantry topics cat` does.

import { scanTopic } from '../../../client/index.ts';
import { bodyContaining } from '../../../message/index.ts';
import { messageToJson } from '../../../offline/index.ts';
import type { Match, TextSearch } from '../api.ts';
import { named, servingAddresses, silentGroups } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { labelled } from './cluster-messages.ts';
import { refuse } from './failures.ts';
import { Refusal } from './input.ts';
import { messageRow } from './records.ts';

/** The page holds the whole result, and so does this process if the page reads slowly. */
export const MAX_FOUND = 10_000;
const MAX_FOUND_CHARACTERS = 16 * 1024 * 1024;
const REPORT_MS = 250;

export async function searchText(call: SiteCall): Promise<TextSearch> {
  const { brokers, deployment, input, report, signal, topology, user } = call;
  const topic = input.required('topic');
  user.requireMessages(topic);
  const [text, tag, since] = [input.text('text'), input.text('tag'), input.whole('time')];
  const wanted = {
    ...(text !== undefined && { body: bodyContaining(text, { ignoreCase: true }) }),
    ...(tag !== undefined && { tag }),
    ...(since !== undefined && { since }),
  };
  const requests = brokers.requestsOf(user);
  const addresses = servingAddresses(topology);
  const queues = (await Promise.all(addresses.map((one) => requests.queuesAt(one, topic))).catch(refuse)).flat();
  const missing = named(silentGroups(topology));
  if (queues.length === 0 && missing === undefined) throw new Refusal(404, 'There is no such topic.');

  const result = { matches: [] as Match[], read: 0, total: 0, isWhole: true, missing };
  let reportAt = 0;
  const progress = (read: number, total: number): void => {
    Object.assign(result, { read, total });
    if (deployment.peerClock.monotonic() < reportAt) return;
    reportAt = deployment.peerClock.monotonic() + REPORT_MS;
    if (report({ search: result })) result.matches = [];
  };
  let [found, characters] = [0, 0];
  try {
    for await (const batch of scanTopic(requests, queues, wanted, { progress, signal })) {
      for (const { brokerName, ...message } of batch.filter((one) => user.reads(one))) {
        if (found++ >= MAX_FOUND || characters > MAX_FOUND_CHARACTERS) return { ...result, isWhole: false };
        const line = JSON.stringify(messageToJson(message));
        characters += line.length;
        result.matches.push({ row: labelled(messageRow(message), brokers.labelOf(brokerName)), line });
      }
    }
  } catch (error) {
    if (!signal.aborted) refuse(error);
  }
  return { ...result, isWhole: !signal.aborted };
}
