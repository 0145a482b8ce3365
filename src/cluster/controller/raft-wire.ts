// Gantry's controllers send Raft messages as one-way requests with a JSON body (docs/formats/replication.md).
//
// Controllers that require signatures accept Raft messages only if they are signed with
// `innerClientAuthenticationCredentials`, or by any super user except their `initAuthenticationUser`. Unless
// `gantrySignatureRequired=true` is written, they also accept them from the addresses in their list of peers, so that
// controllers can get the inner user one at a time. `gantryHaTrustedSubjects` and `gantryHaTrustCertPath` work for
// these messages too, with or without signatures.
//
// With inner credentials, name servers and controllers also sign their notices about a new master. Without those
// credentials, brokers with access control refuse the notices, and learn of a new master only at their next poll.

import { GantryError } from '../../common/index.ts';
import type { Append, Message } from '../raft/index.ts';

/** This request code is Gantry's own. */
export const CONTROLLER_RAFT_MESSAGE = 32_100;

type Check = (value: unknown) => boolean;

/** A count must stay below 2^52, so that terms and epochs can still rise without losing precision. */
const count: Check = (value) => Number.isInteger(value) && (value as number) >= 0 && (value as number) < 2 ** 52;
const text: Check = (value) => typeof value === 'string';
const flag: Check = (value) => typeof value === 'boolean';
const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;
const members: Check = (value) => isObject(value) && Object.keys(value).length > 0 && Object.values(value).every(text);

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function list(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function fields(checks: Record<string, Check>): Check {
  return (value) => isObject(value) && Object.entries(checks).every(([name, check]) => check(value[name]));
}

function json(check: Check): Check {
  return (value) => typeof value === 'string' && check(JSON.parse(value));
}

const replicaSet = fields({
  clusterName: text,
  brokerName: text,
  replicas: list(fields({ id: count, address: text, registerCheckCode: text })),
  nextBrokerId: count,
  masterBrokerId: optional(count),
  masterEpoch: count,
  syncStateSet: list(count),
  syncStateSetEpoch: count,
});
const command = json(fields({ brokerName: text, set: optional(replicaSet) }));
const entry = fields({ index: count, term: count, command: optional(command), members: optional(members) });

const SHAPES: Record<Message['type'], Check> = {
  vote: fields({ pre: flag, lastIndex: count, lastTerm: count }),
  voted: fields({ pre: flag, granted: flag }),
  append: fields({ prevIndex: count, prevTerm: count, entries: list(entry), commit: count, read: count }),
  accepted: fields({ index: count, read: count }),
  rejected: fields({ prevIndex: count, hintIndex: count, hintTerm: count }),
  snapshot: fields({ snapshot: fields({ index: count, term: count, members, state: json(list(replicaSet)) }) }),
};

/**
 * Decodes a Raft message. The commands in it are checked too, because one that cannot be applied would stay in the log
 * for good.
 * @throws if the body is not a valid Raft message.
 */
export function decodeRaftMessage(body: Uint8Array): Message {
  const message: Message = JSON.parse(Buffer.from(body).toString());
  const isKnown = fields({ term: count, type: text })(message) && Object.hasOwn(SHAPES, message.type);
  if (isKnown && SHAPES[message.type](message) && (message.type !== 'append' || isGapless(message))) return message;
  throw new GantryError('BODY', 'the body is not a Raft message');
}

/** Tells whether the entries follow `prevIndex` one by one. RaftLog relies on that. */
export function isGapless({ prevIndex, entries }: Pick<Append, 'prevIndex' | 'entries'>): boolean {
  return entries.every(({ index }, at) => index === prevIndex + 1 + at);
}
