// Checks the resources and limits of quotas, alike in commands, clients and brokers.

import { bytesText, countText, GantryError, isRecord } from '../../common/index.ts';
import {
  groupNameFault,
  QUOTA_LIMITS,
  type QuotaKind,
  type QuotaLimit,
  type QuotaLimits,
  topicNameFault,
} from '../index.ts';

const LIMITS_OF: Readonly<Record<QuotaKind, readonly QuotaLimit[]>> = {
  Topic: ['sendMessages', 'sendBytes', 'deliverMessages', 'deliverBytes', 'burstMs'],
  Group: ['deliverMessages', 'deliverBytes', 'burstMs'],
  User: QUOTA_LIMITS,
};
export const DEFAULT_BURST_MS = 1000;
/** With less, the delays of timers would keep a client below its rate. */
const MIN_BURST_MS = 100;
const MAX_BURST_MS = 3_600_000;
const MAX_USER_NAME = 1024;
/** RocketMQ's code for a request with a wrong value. */
const INVALID_PARAMETER = 29;

/** Takes the kind in any case. @throws GantryError CONFIG_VALUE */
export function quotaResource(text: unknown): { kind: QuotaKind; name: string; resource: string } {
  const [, prefix = '', name = ''] = /^(\w+):(.+)$/s.exec(typeof text === 'string' ? text : '') ?? [];
  const kind = (Object.keys(LIMITS_OF) as QuotaKind[]).find((one) => one.toLowerCase() === prefix.toLowerCase());
  if (kind === undefined) invalid('a quota belongs to Topic:NAME, Group:NAME or User:NAME; the name * is the default');
  if (name !== '*' && name.includes('*')) invalid(`a quota takes no prefix: use a whole name, or ${kind}:*`);
  const fault = name === '*' ? undefined : nameFault(kind, name);
  if (fault !== undefined) invalid(fault);
  return { kind, name, resource: `${kind}:${name}` };
}

function nameFault(kind: QuotaKind, name: string): string | undefined {
  if (kind !== 'User') return (kind === 'Topic' ? topicNameFault : groupNameFault)(name);
  return name.length > MAX_USER_NAME ? `the name of a user has ${MAX_USER_NAME} characters at most` : undefined;
}

/** Returns the limits after a change. @throws GantryError CONFIG_VALUE */
export function changedQuota(kind: QuotaKind, old: QuotaLimits, change: unknown): QuotaLimits {
  if (!isRecord(change)) invalid('the limits of a quota must be an object');
  const given = Object.entries(change).filter(([, value]) => value !== undefined);
  if (given.length === 0) invalid(`name a limit: ${LIMITS_OF[kind].join(', ')}`);
  for (const [limit, value] of given) {
    if (!LIMITS_OF[kind].includes(limit as QuotaLimit)) {
      invalid(`a ${kind.toLowerCase()} has no limit ${limit.slice(0, 64)}, only ${LIMITS_OF[kind].join(', ')}`);
    }
    if (limit === 'burstMs' && value !== null && !isBurst(value)) {
      invalid(`burstMs must be a whole number from ${MIN_BURST_MS} to ${MAX_BURST_MS}`);
    }
    if (value !== null && value !== 'unlimited' && !isLimit(value)) {
      invalid(`${limit} must be a whole number of at least 1, or "unlimited"`);
    }
  }
  const all = Object.entries({ ...old, ...Object.fromEntries(given) });
  return Object.fromEntries(all.filter(([, value]) => value !== null));
}

export function isLimit(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 1;
}

export function isBurst(ms: unknown): boolean {
  return isLimit(ms) && ms >= MIN_BURST_MS && ms <= MAX_BURST_MS;
}

/** Returns a text such as `200 messages/s and 1.0 MiB/s`. An infinite rate is left out. */
export function ratesText(messages: number, bytes: number): string {
  const ofMessages = `${countText(messages)} ${messages === 1 ? 'message' : 'messages'}/s`;
  const rates = [Number.isFinite(messages) && ofMessages, Number.isFinite(bytes) && `${bytesText(bytes)}/s`];
  return rates.filter(Boolean).join(' and ');
}

function invalid(text: string): never {
  throw new GantryError('CONFIG_VALUE', text, { responseCode: INVALID_PARAMETER });
}
