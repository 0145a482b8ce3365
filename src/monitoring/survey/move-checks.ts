// Reminds of the moves of topics that have not ended, by their records.

import type { Finding } from '../../broker/index.ts';
import { type AdminRequests, type BrokerPlace, type MoveRecord, moveCommand, readMoves } from '../../client/index.ts';
import { countOf, errorText, listText, sumBy } from '../../common/index.ts';
import { Perm } from '../../protocol/index.ts';

export async function moveFindings(
  requests: AdminRequests,
  masters: readonly BrokerPlace[],
  nameServers: readonly string[],
): Promise<Finding[]> {
  const findings: Finding[] = [];
  // A name server that does not answer has a finding of its own.
  for (const [topic, record] of await readMoves(requests, nameServers).catch(() => [])) {
    if (record === null) continue;
    const unknown = (error: unknown): Verdict => [
      'note',
      `Whether the move of ${topic} has ended is unknown: ${errorText(error)}.`,
    ];
    const verdict = await judge(requests, masters, topic, record).catch(unknown);
    if (verdict === undefined) continue;
    const [severity, text] = verdict;
    const advice = `Unless the move is still running, finish the move: "${moveCommand(topic, record)}".`;
    findings.push({ id: 'definitions-differ', severity, figures: { kind: 'topics', name: topic }, text, advice });
  }
  return findings;
}

type Verdict = [Finding['severity'], string];

async function judge(
  requests: AdminRequests,
  masters: readonly BrokerPlace[],
  topic: string,
  record: MoveRecord,
): Promise<Verdict | undefined> {
  const { ends, from, goal, held, stage } = record;
  const perms = new Map<string, number>();
  for (const { address, brokerName } of masters.filter(
    (one) => from.includes(one.brokerName) || one.brokerName in goal,
  )) {
    const config = await requests.topicConfig<{ perm: number }>(address, topic);
    if (config !== undefined) perms.set(brokerName, config.perm);
    if (config?.perm !== 0 || !(brokerName in ends)) continue;
    const late = sumBy(await requests.queuesAt(address, topic), ({ maxOffset }) => maxOffset) - ends[brokerName]!;
    if (late > 0) {
      return [
        'warning',
        `${topic} received ${countOf(late, 'message')} on ${brokerName} after the topic was ` +
          'moved off that broker. Consumers cannot read messages there.',
      ];
    }
  }
  // The topic was deleted, or belongs to brokers that this survey leaves out.
  if (perms.size === 0) return undefined;
  const to = listText(Object.keys(goal));
  if (stage === 'copy' || stage === 'wait') {
    const holds = held.map(({ brokerName, group }) => ` The move has suspended group ${group} on ${brokerName}.`);
    return ['warning', `The move of ${topic} to ${to} is not finished.${holds.join('')}`];
  }
  // A source that the move has retired can only have been opened again on purpose.
  const writer = from.find((name) => !(stage === 'done' && name in ends) && (perms.get(name) ?? 0) & Perm.WRITE);
  if (writer !== undefined)
    return ['warning', `${topic} has moved to ${to}, but ${writer} accepts sends for it again.`];
  if (stage === 'done') return undefined;
  const routed = from.filter((name) => perms.get(name));
  const rest =
    routed.length > 0
      ? `${listText(routed)} is still in its route, so the consumers that get those queues are idle`
      : 'a broker was unavailable during the move, and messages may be stranded there';
  return ['note', `${topic} has moved to ${to}, but ${rest}.`];
}
