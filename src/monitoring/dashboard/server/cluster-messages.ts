// Finds, shows and sends messages on all brokers. The work on a single broker is done by the functions in parts.ts.

import { traceWith } from '../../../client/index.ts';
import { sumBy } from '../../../common/index.ts';
import type { MessageDetail, MessageList, MessageRow, Sent, WaitingList, WaitingPage } from '../api.ts';
import { type Answer, named } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { Refusal } from './input.ts';
import { MAX_MATCHES, type MessagePart, PAGE_MESSAGES } from './message-search.ts';
import { groupRow, visibleGroups } from './views.ts';
import { MAX_ROWS } from './waiting.ts';

/** A search with this as its `broker` asks all brokers, even if it names a queue. */
const ALL = '*';
/** A cursor travels in the URL, and Node accepts at most 16 KiB for the URL and the headers together. */
const MAX_CURSOR_LENGTH = 12_000;

/** A queue number alone means a queue of the broker in this process, if there is one. */
export async function messages(call: SiteCall): Promise<MessageList> {
  const { brokers, input, deployment } = call;
  const by = input.oneOf('by', ['newest', 'time', 'offset', 'key', 'id']);
  const isIndexed = by === 'key' || by === 'id';
  const cursors = cursorsOf(call);
  const ownQueue =
    !isIndexed && input.text('queue') !== undefined ? deployment.broker?.internals.config.brokerName : undefined;
  const spec = input.text('broker') ?? ownQueue;
  const { answers, missing } = await brokers.all(call, 'messages', {
    only: spec === ALL ? undefined : spec,
    inputFor: (name) => input.with({ cursor: cursors.get(name) }),
  });
  const backwards = by !== 'time' && by !== 'offset';
  const { rows, taken } = interleave(answers, backwards, isIndexed ? MAX_MATCHES : PAGE_MESSAGES);
  const hasMore = answers.some(({ value }, at) => value.hasMore || taken[at]! < value.rows.length);
  const list = { rows, missing: named(missing) };
  if (isIndexed) return { ...list, cut: hasMore };
  if (answers.some(({ value }) => value.cursors === undefined)) {
    return { ...list, someTopics: answers.some(({ value }) => value.someTopics) || undefined };
  }
  // A broker that is missing keeps its cursor, and goes on from there when it is back.
  for (const [at, { name, value }] of answers.entries()) cursors.set(name, value.cursors![taken[at]!]!);
  return { ...list, next: hasMore ? cursorText(call, cursors) : undefined };
}

/**
 * Merges the brokers' lists by store time, up to `count` rows. The rows of one list keep their order even if their
 * times are out of order. `taken` says how many rows of each list were used.
 */
function interleave(
  answers: ReadonlyArray<Answer<MessagePart>>,
  backwards: boolean,
  count: number,
): { rows: MessageRow[]; taken: number[] } {
  const taken = answers.map(() => 0);
  const rows: MessageRow[] = [];
  while (rows.length < count) {
    const heads = answers.flatMap(({ label, value }, at) => {
      const row = value.rows[taken[at]!];
      return row === undefined ? [] : { at, row: labelled(row, label) };
    });
    const [first] = heads.sort((a, b) => (backwards ? -1 : 1) * (a.row.storedAt - b.row.storedAt));
    if (first === undefined) break;
    rows.push(first.row);
    taken[first.at]!++;
  }
  return { rows, taken };
}

/**
 * A cursor has the form `broker-a=0.3&broker-b=2.2`. If it covers only the broker in this process, the name is left
 * out: `0.3`.
 */
function cursorsOf({ brokers, input, topology }: SiteCall): Map<string, string> {
  const text = input.text('cursor', MAX_CURSOR_LENGTH);
  if (text === undefined) return new Map();
  return new Map(text.includes('=') ? new URLSearchParams(text) : [[brokers.homeOf(topology) ?? '', text]]);
}

function cursorText({ brokers }: SiteCall, cursors: ReadonlyMap<string, string>): string {
  const entries = [...cursors];
  const isOwn = entries.length === 1 && brokers.labelOf(entries[0]![0]) === undefined;
  const text = isOwn ? entries[0]![1] : `${new URLSearchParams(entries)}`;
  if (text.length > MAX_CURSOR_LENGTH) throw new Refusal(400, 'This topic has too many queues. Choose a broker.');
  return text;
}

function labelled<Row extends MessageRow>(row: Row, broker: string | undefined): Row {
  return { ...row, place: { ...row.place, broker } };
}

export async function message(call: SiteCall): Promise<MessageDetail> {
  const { label, name, value } = await call.brokers.one(call, 'message');
  const { sentTo: topic = value.place.topic, ...detail } = value;
  const trace = await traceWith(detail.id, async (key) => {
    const input = call.input.with({ topic, key });
    const { answers, missing } = await call.brokers.all({ ...call, input }, 'trace').catch((error) => {
      if (error instanceof Refusal) return { answers: [], missing: [{ broker: name, reason: error.message }] };
      throw error;
    });
    const silent = missing.map(({ broker, reason }) => ({ brokerName: broker, messages: [], notes: [reason] }));
    return [...answers.map((one) => ({ ...one.value, brokerName: one.name })), ...silent];
  });
  const pending = ['waiting', 'in-flight', 'retrying'];
  const groups = trace.messages[0]?.groups.map(({ group, state }) => ({
    name: group,
    passed: !pending.includes(state),
  }));
  return { ...labelled(detail, label), groups: groups ?? [], trace };
}

export async function body(call: SiteCall): Promise<{ base64: string }> {
  return (await call.brokers.one(call, 'body')).value;
}

export async function waiting(call: SiteCall): Promise<WaitingPage> {
  call.user.requireVisible('Cluster', call.deployment.clusterName);
  const { answers, missing } = await call.brokers.all(call, 'waiting');
  const joined = (kind: 'delayed' | 'timed' | 'half' | 'parked'): WaitingList => ({
    count: answers.reduce((sum, { value }) => sum + value[kind].count, 0),
    rows: answers
      .flatMap(({ label, value }) => value[kind].rows.map((row) => labelled(row, label)))
      .sort((a, b) => a.time - b.time)
      .slice(0, MAX_ROWS),
  });
  const lists = { delayed: joined('delayed'), timed: joined('timed'), half: joined('half'), parked: joined('parked') };
  // Most retries of pops wait as check points, which are in none of these lists. So they are counted as by `gantry lag`.
  const groups = await visibleGroups(call, await call.cluster.get());
  const rows = groups.all.map(groupRow).sort((a, b) => b.retrying - a.retrying);
  const retries = {
    count: sumBy(rows, ({ retrying }) => retrying),
    uncounted: groups.all.some(({ hasUncountedRetries }) => hasUncountedRetries),
    groups: rows.filter(({ retrying }) => retrying > 0).slice(0, MAX_ROWS),
  };
  return { now: answers[0]!.value.now, ...lists, retries, missing: named(missing, groups.missing) };
}

/**
 * Without `broker`, a message goes to the group of the broker in this process, or else to a group that has the topic.
 */
export async function send(call: SiteCall): Promise<Sent> {
  const { brokers, input, topology, deployment } = call;
  const topic = input.required('topic');
  let broker = input.text('broker');
  if (broker === undefined && deployment.broker === undefined) {
    const writable = topology.groups.filter(({ copies }) => copies.some(({ role }) => role === 'master'));
    const having = await Promise.all(
      writable.map(({ copies }) =>
        deployment.requests.queuesAt(copies.find(({ role }) => role === 'master')!.address, topic).catch(() => []),
      ),
    );
    broker = (writable.find((_, at) => having[at]!.length > 0) ?? writable[0])?.name;
  }
  return (await brokers.one({ ...call, input: input.with({ broker }) }, 'send')).value;
}
