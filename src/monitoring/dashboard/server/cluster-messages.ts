// Finds, shows and sends messages on all brokers. The work on a single broker is done by the functions in parts.ts.

import { traceWith } from '../../../client/index.ts';
import { PropertyName } from '../../../message/index.ts';
import {
  isInternalTopic,
  isNotAllowedSendTopic,
  isSystemTopic,
  isWaitingTopic,
  unsearched,
} from '../../../protocol/index.ts';
import type { MessageDetail, MessageList, MessageRow, MessageTrace, Place, Sent } from '../api.ts';
import { type Answer, named } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { Input, Refusal } from './input.ts';
import { MAX_MATCHES, type MessagePart, PAGE_MESSAGES } from './message-search.ts';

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
  if (isIndexed) return { ...list, rows: await withFates(call, rows), cut: hasMore };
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

export function labelled<Row extends MessageRow>(row: Row, broker: string | undefined): Row {
  return { ...row, place: { ...row.place, broker } };
}

/** Says of each found message that is not in its topic where it belongs, and what has become of it. */
async function withFates(call: SiteCall, rows: MessageRow[]): Promise<MessageRow[]> {
  const { input } = call;
  const isHeld = ({ place: { topic } }: MessageRow): boolean => isWaitingTopic(topic) && topic !== input.text('topic');
  const first = rows.find(isHeld);
  if (first === undefined) return rows;
  const isByKey = input.text('by') === 'key';
  const topic = isByKey ? input.required('topic') : (await recordAt(call, first.place)).sentTo;
  const { messages } = await traceOf(call, topic, isByKey ? input.required('key') : first.id);
  return rows.map((row) => {
    const state = messages.find(({ msgId }) => msgId === row.id)?.state ?? 'unknown';
    return isHeld(row) ? { ...row, fate: { topic, state } } : row;
  });
}

async function recordAt(
  call: SiteCall,
  place: Place,
): Promise<Omit<MessageDetail, 'groups' | 'trace'> & { sentTo: string }> {
  const { label, value } = await call.brokers.one({ ...call, input: new Input(Object.entries(place)) }, 'message');
  return { ...labelled(value, label), sentTo: value.sentTo ?? value.place.topic };
}

function traceOf(call: SiteCall, topic: string, key: string): Promise<MessageTrace> {
  return traceWith(key, async (name) => {
    const input = new Input(Object.entries({ topic, key: name }));
    const { answers, missing } = await call.brokers.all({ ...call, input }, 'trace').catch((error) => {
      if (!(error instanceof Refusal)) throw error;
      const broker = call.input.text('broker') ?? call.brokers.homeOf(call.topology) ?? '';
      return { answers: [], missing: [{ broker, reason: error.message }] };
    });
    const silent = missing.map(({ broker, reason }) => unsearched(broker, reason));
    return [...answers.map((one) => ({ ...one.value, brokerName: one.name })), ...silent];
  });
}

/** The place at which a message has waited leads to the message in its topic, once it has arrived there. */
export async function message(call: SiteCall): Promise<MessageDetail> {
  const { input } = call;
  const asked = await recordAt(call, { ...input.place(), broker: input.text('broker') });
  const trace = await traceOf(call, asked.sentTo, asked.id);
  const [fate] = trace.messages;
  const hasArrived = fate?.state === 'visible' && heldFor(asked) === fate.topic;
  const { sentTo: _, ...detail } = (hasArrived && (await arrivalOf(call, asked, fate))) || asked;
  const pending = ['waiting', 'in-flight', 'retrying'];
  const groups = fate?.groups.map(({ group, state }) => ({ name: group, passed: !pending.includes(state) }));
  return { ...detail, heldFor: heldFor(detail), groups: groups ?? [], trace };
}

function heldFor({ place, properties }: Pick<MessageDetail, 'place' | 'properties'>): string | undefined {
  return isWaitingTopic(place.topic) ? new Map(properties).get(PropertyName.REAL_TOPIC) : undefined;
}

/** A producer can give one id to several messages, so the record must also have the same content. */
async function arrivalOf(
  call: SiteCall,
  held: MessageRow,
  { brokerName: broker, offsetMsgId: id }: MessageTrace['messages'][number],
): Promise<Awaited<ReturnType<typeof recordAt>> | undefined> {
  try {
    const input = new Input(Object.entries({ broker, by: 'id', id }));
    const [row] = (await call.brokers.one({ ...call, input }, 'messages')).value.rows;
    const isSame = row !== undefined && row.preview === held.preview && row.keys === held.keys;
    return isSame ? await recordAt(call, { ...row.place, broker }) : undefined;
  } catch (error) {
    if (error instanceof Refusal) return undefined;
    throw error;
  }
}

export async function body(call: SiteCall): Promise<{ base64: string }> {
  return (await call.brokers.one(call, 'body')).value;
}

/**
 * Without `broker`, a message goes to the group of the broker in this process, or else to a group that has the topic.
 */
export async function send(call: SiteCall): Promise<Sent> {
  const { brokers, input, topology, deployment } = call;
  const topic = input.required('topic');
  // For RocketMQ's clients, a broker accepts some of these.
  if (isSystemTopic(topic) || isInternalTopic(topic) || isNotAllowedSendTopic(topic)) {
    throw new Refusal(400, `${topic} is one of the broker's own topics. Choose another.`);
  }
  let broker = input.text('broker');
  if (broker === undefined && deployment.broker === undefined) {
    const writable = topology.groups.filter(({ copies }) =>
      copies.some(({ gantry, role }) => role === 'master' && gantry),
    );
    const having = await Promise.all(
      writable.map(({ copies }) =>
        deployment.requests.queuesAt(copies.find(({ role }) => role === 'master')!.address, topic).catch(() => []),
      ),
    );
    broker = (writable.find((_, at) => having[at]!.length > 0) ?? writable[0])?.name;
  }
  return (await brokers.one({ ...call, input: input.with({ broker }) }, 'send')).value;
}
