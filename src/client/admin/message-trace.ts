// Asks all brokers what has happened to a message, and joins their answers (docs/design/delivery.md). The copies of one
// message can be on several brokers, because a client may send a retry or a dead letter to any of them.

import { countOf, errorText, timeText } from '../../common/index.ts';
import {
  type BrokerTrace,
  BUILT_IN_GROUP,
  cutTraceNote,
  type GroupFinding,
  MAX_TRACED_RECORDS,
  type MessageFate,
  type MessageFinding,
  type MessageTrace,
  unsearched,
} from '../../protocol/index.ts';
import { isVersionRefusal, type RemotingResponse, ResponseCode, servingAddress } from '../../remoting/index.ts';
import type { AdminRequests } from '../operations/admin-requests.ts';
import { clusterInfoOf, downGroups, type Routes } from '../operations/masters.ts';
import { newestWithKey } from './key-lookup.ts';

/** One broker, and the way to ask it. */
type Asked = { readonly requests: AdminRequests; readonly name: string; readonly address: string };

/** If brokers report different states for a message, the one that comes first here holds. */
const STATES = ['visible', 'recalled', 'scheduled', 'transaction-open', 'transaction-parked', 'rolled-back', 'unknown'];
const OFFSETS_ONLY =
  'This broker is RocketMQ. It reports only the messages ' + "that consumers can already see, and the groups' offsets.";
const ONLY_PAST =
  "The group's offset is past the message, but this broker does not report " +
  'whether the message was consumed, filtered out or skipped.';

export function traceInCluster(
  requests: AdminRequests,
  routes: Routes,
  key: string,
  topic?: string,
): Promise<MessageTrace> {
  const { brokers } = clusterInfoOf(routes.brokers);
  const names = [...Object.keys(brokers), ...downGroups(routes)].sort();
  const ask = async (brokerName: string, wanted: string): Promise<BrokerTrace> => {
    const address = servingAddress(brokers[brokerName]);
    if (address === undefined) return unsearched(brokerName, 'This broker is not running.');
    return askForTrace({ requests, name: brokerName, address }, wanted, topic);
  };
  return traceWith(key, (wanted) => Promise.all(names.map((name) => ask(name, wanted))));
}

/** @param ask returns the answers of all brokers for a key or id */
export async function traceWith(key: string, ask: (key: string) => Promise<BrokerTrace[]>): Promise<MessageTrace> {
  let answers = await ask(key);
  // An offset id names a single record. Its other copies are found by the id that the producer gave.
  // A record with several messages is a batch, whose members are not in the index.
  const [named, ...others] = answers
    .flatMap(({ messages }) => messages)
    .filter((one) => one.offsetMsgId === key.toUpperCase());
  const isSingle = named !== undefined && others.every(({ msgId }) => msgId === named.msgId);
  const again = isSingle && named.msgId !== named.offsetMsgId ? await ask(named.msgId) : [];
  if (again.some(({ messages }) => messages.length > 0)) answers = again;
  const findings = answers.flatMap(({ messages }) => messages);
  const byId = Map.groupBy(findings, ({ topic, msgId }) => `${topic} ${msgId}`);
  return {
    messages: Array.from(byId.values(), joined).sort((a, b) => (a.events[0]?.atMs ?? 0) - (b.events[0]?.atMs ?? 0)),
    notes: answers.flatMap(({ brokerName, isUnsearched, notes }) =>
      notes.map((text) => ({ brokerName, text, ...(isUnsearched && { isUnsearched }) })),
    ),
  };
}

function joined(findings: MessageFinding[]): MessageFate {
  const best = STATES.flatMap((state) => findings.filter((one) => one.state === state))[0] ?? findings[0]!;
  const events = findings.flatMap((one) => one.events).sort((a, b) => a.atMs - b.atMs);
  const ofGroups = findings.flatMap(({ groups }) => groups).sort((a, b) => a.sinceMs - b.sinceMs);
  const groups = [...new Set(ofGroups.map(({ group }) => group))].sort().map((name) => {
    const own = ofGroups.filter(({ group }) => group === name);
    // The newest copy decides. But if the group was moved back to an earlier copy, that one will be delivered again.
    // A drop ends one job of a message, which may have another that still waits.
    const newest = own.at(-1)!;
    const undropped = newest.droppedBy === undefined ? undefined : own.findLast(({ state }) => state === 'retrying');
    const { sinceMs, ...fate } = own.findLast(({ state }) => state === 'waiting') ?? undropped ?? newest;
    const wasDeadLetter = events.some(({ group, kind }) => group === name && kind === 'dead-letter');
    const dropped = fate.droppedBy && `dropped by ${fate.droppedBy} at ${timeText(fate.atMs)}`;
    const text = dropped || withReason(groupText(fate, wasDeadLetter), fate.reason);
    return { ...fate, text: fate.lastError === undefined ? text : `${text} (last error: ${fate.lastError})` };
  });
  return { ...best, text: withReason(messageText(best), best.reason), events, groups };
}

const withReason = (text: string, reason?: string): string => (reason === undefined ? text : `${text}. ${reason}`);

function messageText({ state, atMs, checks = 0 }: MessageFinding): string {
  const texts: Partial<Record<typeof state, string>> = {
    visible: `visible to consumers since ${timeText(atMs)}`,
    scheduled: `scheduled, due at ${timeText(atMs)}`,
    'transaction-open': `transaction open, ${countOf(checks, 'check')}`,
    'transaction-parked':
      `transaction parked: it was still undecided after ${countOf(checks, 'check')}, so ` +
      'the broker has stopped checking it; see "gantry transactions"',
    'rolled-back': 'rolled back',
    recalled: `recalled at ${timeText(atMs)}`,
  };
  return texts[state] ?? state;
}

function groupText(fate: Omit<GroupFinding, 'sinceMs'>, wasDeadLetter: boolean): string {
  const { state, atMs, retry, ahead = 0, client, filter, replay } = fate;
  const time = timeText(atMs);
  const prefix = retry > 0 ? `retry ${retry}, ` : '';
  const texts: Partial<Record<typeof state, string>> = {
    waiting: `${prefix}${countOf(ahead, 'message')} ahead`,
    'in-flight': `${prefix}in flight${client ? ` at client ${client}` : ''}${atMs ? ` until ${time}` : ''}`,
    retrying: `${prefix}due at ${time}`,
    'dead-letter': `dead letter since ${time}; ${replay === undefined ? 'it has been replayed or skipped' : `"${replay}" sends it again, with the group's other dead letters`}`,
    filtered: `not matched by filter ${filter}`,
    'skipped-by-reset': `${prefix}skipped by a reset at ${time}`,
    'before-start': `skipped, because the group began at a later message when it started consuming at ${time}`,
    passed: `${prefix}consumed${wasDeadLetter ? ' after having been a dead letter' : ''}, as far as the broker knows`,
  };
  return texts[state] ?? state;
}

/** Asks one broker. A broker that fails becomes a note. */
export async function askForTrace(broker: Asked, key: string, topic?: string): Promise<BrokerTrace> {
  const { address, name: brokerName, requests } = broker;
  try {
    const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
    const first = await requests.ask(address, 'GANTRY_TRACE_MESSAGE', { key, topic }, { allowed });
    if (first.code === ResponseCode.SUCCESS) return jsonOf(first);
    if (topic === undefined) return unsearched(brokerName, `${OFFSETS_ONLY} Name the topic to search this broker.`);
    return await fromOffsets(broker, key, topic);
  } catch (error) {
    const what = isVersionRefusal(error) ? 'This broker is not searched' : 'There is no answer from this broker';
    return unsearched(brokerName, `${what}: ${errorText(error)}`);
  }
}

/** Finds out what RocketMQ's own requests can tell. */
async function fromOffsets(
  { address, name: brokerName, requests }: Asked,
  key: string,
  topic: string,
): Promise<BrokerTrace> {
  const unlessMissing = { allowed: [ResponseCode.QUERY_NOT_FOUND] };
  const { isCut, messages } = await newestWithKey(requests, address, { topic, key, maxNum: MAX_TRACED_RECORDS });
  const findings: MessageFinding[] = [];
  let names: string[] | undefined;
  for (const one of messages) {
    const { messageId: msgId, offsetMessageId: offsetMsgId, queueId, storeTimestamp: atMs } = one;
    names ??= jsonOf<{ groupList?: string[] }>(
      await requests.ask(address, 'QUERY_TOPIC_CONSUME_BY_WHO', { topic }),
    ).groupList;
    const groups: GroupFinding[] = [];
    for (const group of names?.filter((name) => !BUILT_IN_GROUP.test(name)) ?? []) {
      const queue = { consumerGroup: group, topic, queueId, setZeroIfNotFound: false };
      const { ext } = await requests.ask(address, 'QUERY_CONSUMER_OFFSET', queue, unlessMissing);
      const ahead = one.queueOffset - Number(ext['offset'] ?? 0);
      const state =
        ahead < 0 ? ({ state: 'unknown', reason: ONLY_PAST } as const) : ({ state: 'waiting', ahead } as const);
      groups.push({ group, ...state, retry: 0, sinceMs: atMs });
    }
    const events = [{ atMs, kind: 'visible', brokerName } as const];
    findings.push({ topic, msgId, state: 'visible', atMs, brokerName, offsetMsgId, events, groups });
  }
  return { brokerName, messages: findings, notes: [OFFSETS_ONLY, ...(isCut ? [cutTraceNote(messages.length)] : [])] };
}

const jsonOf = <T>({ body }: RemotingResponse): T => JSON.parse(Buffer.from(body).toString());
