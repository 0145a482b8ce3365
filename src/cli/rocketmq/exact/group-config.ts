// RocketMQ's SubscriptionGroupConfig, as its tool reads and prints it.

import type { Stored } from '../../../client/index.ts';
import { attempt, isJsonObject, type JsonObject, parseJson } from '../../../common/index.ts';
import { EXPONENTIAL, type Exponential, stepsOf } from '../../../protocol/index.ts';
import { usage } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import { entriesText, hashMapText } from './java-text.ts';

interface RetryPolicy {
  readonly type: string;
  readonly exponentialRetryPolicy?: Exponential | undefined;
  readonly customizedRetryPolicy?: { readonly next: readonly number[] } | undefined;
}

/**
 * What `updateSubGroup` sends for the options that are not named, in the order in which Java prints the fields. Unlike a
 * group that a broker creates on demand, this one may not broadcast.
 */
export const GROUP_DEFAULTS: Stored = {
  consumeEnable: true,
  consumeFromMinEnable: false,
  consumeBroadcastEnable: false,
  consumeMessageOrderly: false,
  retryQueueNums: 1,
  retryMaxTimes: 16,
  groupRetryPolicy: { type: 'CUSTOMIZED' },
  brokerId: 0,
  whichBrokerWhenConsumeSlowly: 1,
  notifyConsumerIdsChangedEnable: true,
  groupSysFlag: 0,
  consumeTimeoutMinute: 15,
  subscriptionDataSet: undefined,
};

/** Returns each field with its text, which is undefined for Java's null. */
export function groupTexts(group: Stored): Array<[name: string, text: string | undefined]> {
  const fields: Stored = { groupName: undefined, ...GROUP_DEFAULTS, attributes: {} };
  const subscriptions = group['subscriptionDataSet'] as JsonObject[] | undefined;
  const nested: Stored = {
    groupRetryPolicy: policyText((group['groupRetryPolicy'] ?? fields['groupRetryPolicy']) as RetryPolicy),
    subscriptionDataSet: subscriptions && `[${subscriptions.map(subscriptionText).join(', ')}]`,
    attributes: hashMapText(Object.entries(group['attributes'] ?? {})),
  };
  return Object.keys(fields).map((name) => [name, (nested[name] ?? group[name] ?? fields[name])?.toString()]);
}

function policyText({
  customizedRetryPolicy: customized,
  exponentialRetryPolicy: exponential,
  type,
}: RetryPolicy): string {
  const pauses = exponential && beanText('ExponentialRetryPolicy', { ...EXPONENTIAL, ...exponential });
  const steps = customized && beanText('CustomizedRetryPolicy', { next: `[${customized.next.join(', ')}]` });
  return beanText('GroupRetryPolicy', { type, exponentialRetryPolicy: pauses, customizedRetryPolicy: steps });
}

function subscriptionText({ expression, expressionType, topic, version }: JsonObject): string {
  return beanText('SimpleSubscriptionData', { topic, expressionType, expression, version });
}

function beanText(name: string, fields: object): string {
  return name + entriesText(Object.entries(fields));
}

/** Reads the value of `-p`, and fills in the defaults. */
export function parseRetryPolicy(text: string): RetryPolicy {
  const given = fieldsOf(
    attempt(() => parseJson(text)),
    ['type', 'exponentialRetryPolicy', 'customizedRetryPolicy'],
  );
  const type = String(given['type'] ?? 'CUSTOMIZED').toUpperCase();
  if (type !== 'CUSTOMIZED' && type !== 'EXPONENTIAL') refusePolicy();
  const { customizedRetryPolicy: customized, exponentialRetryPolicy: exponential } = given;
  return {
    type,
    exponentialRetryPolicy: exponential ? exponentialOf(exponential) : undefined,
    customizedRetryPolicy: customized ? { next: nextOf(customized) } : undefined,
  };
}

function exponentialOf(value: unknown): Exponential {
  const { initial, max, multiplier } = { ...EXPONENTIAL, ...fieldsOf(value, Object.keys(EXPONENTIAL)) };
  return { initial: wholeNumberOf(initial), max: wholeNumberOf(max), multiplier: wholeNumberOf(multiplier) };
}

function nextOf(value: unknown): number[] {
  const { next = stepsOf({ groupRetryPolicy: { type: 'CUSTOMIZED' } }) } = fieldsOf(value, ['next']);
  return Array.isArray(next) ? next.map(wholeNumberOf) : refusePolicy();
}

function fieldsOf(value: unknown, known: readonly string[]): JsonObject {
  if (!isJsonObject(value)) refusePolicy();
  for (const name of Object.keys(value))
    if (!known.includes(name)) warn(`-p has no field "${name}", so that is ignored`);
  return value;
}

/** As in Java, a number may stand in quotes, and loses its fraction. */
function wholeNumberOf(value: unknown): number {
  if (!/^\d{1,15}(\.\d+)?$/.test(String(value))) refusePolicy();
  const whole = Math.trunc(Number(value));
  if (whole !== Number(value)) warn(`-p takes whole numbers, so ${value} is read as ${whole}`);
  return whole;
}

function refusePolicy(): never {
  return usage(
    '-p must look like {"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000,5000]}} or ' +
      '{"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":5000,"max":7200000,"multiplier":2}}',
  );
}
