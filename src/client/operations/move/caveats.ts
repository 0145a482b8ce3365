// Says what a move can't promise, and why a target would refuse clients.

import { shellWord } from '../../../common/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, DEDUPLICATION_ATTRIBUTE, Perm } from '../../../protocol/index.ts';
import { checksUsers, isTrial } from '../../definitions/index.ts';
import { attributesOf, type MoveRecord, writableIn } from '../../index.ts';
import type { MoveBroker } from './brokers.ts';
import { type Parties, usersOf } from './definitions.ts';

/** Clients notice if the target differs in one of these. */
const NOTICED_SETTINGS = [
  'messageDelayLevel',
  'maxMessageSize',
  'enablePropertyFilter',
  'timerWheelEnable',
  'rejectTransactionMessage',
];

export function* obstaclesOf(parties: Parties, target: MoveBroker): Iterable<string> {
  const { sources } = parties;
  const permission = Number(target.settings.get('brokerPermission') ?? 6);
  if (!(permission & Perm.WRITE && permission & Perm.READ)) {
    yield `${target.brokerName} has brokerPermission=${permission}`;
  }
  if (!checksUsers(target.settings)) return;
  const names = target.lacks.includes('users') ? [] : usersOf(parties);
  for (const { brokerName, settings, users } of sources) {
    if (!checksUsers(settings)) yield `${target.brokerName} checks users and ${brokerName} does not`;
    for (const name of names.filter((one) => users.has(one))) {
      const password = users.get(name)!['password'];
      const there = target.users.get(name);
      if (there === undefined && password === undefined) {
        yield `the password of ${name} cannot be read from ${brokerName}`;
      } else if (password && there?.['password'] && there['password'] !== password) {
        yield `${name} has another password on ${target.brokerName}`;
      }
    }
  }
}

export function* caveatsOf({ readers, sources, topic }: Parties, target: MoveBroker): Iterable<string> {
  const to = target.brokerName;
  if (sources.some(({ stored }) => attributesOf(stored.topics.get(topic)).has(DEDUPLICATION_ATTRIBUTE))) {
    yield `The deduplication ids of ${topic} do not move. Sends with an id fail until its attribute ${DEDUPLICATION_ATTRIBUTE} names only brokers that take its messages.`;
  }
  for (const { group, isBroadcasting } of readers) {
    if (isBroadcasting) {
      yield `${group} broadcasts. Its members keep their own offsets, so they are not waited for, and may skip the first messages on ${to}.`;
    }
  }
  for (const { brokerName, lacks, product, settings } of sources) {
    if (checksUsers(settings) && !checksUsers(target.settings)) {
      yield `${brokerName} checks users and ${to} does not, so anybody can use the topic there.`;
    }
    if (checksUsers(settings) && lacks.includes('users')) {
      yield `The rights in the plain_acl.yml of ${brokerName} cannot be read from here. Give ${to} the same users first.`;
    }
    if (target.product === 'RocketMQ 4' && product !== 'RocketMQ 4') {
      yield `${to} is RocketMQ 4, which serves no gRPC clients, pops or delivery times.`;
    }
    for (const key of NOTICED_SETTINGS) {
      const old = settings.get(key);
      const next = target.settings.get(key);
      if (old !== undefined && next !== undefined && old !== next) {
        yield `${key} is ${old} on ${brokerName}, but ${next} on ${to}.`;
      }
    }
  }
  if (target.product !== 'Gantry' || sources.every(({ product }) => product === 'Gantry')) return;
  if (!isTrial(target)) {
    yield `Changes to other topics spread them to ${to}. Give a trial broker gantryTrialBroker=true.`;
  }
  if (writableIn(target.stored.topics.get(AUTO_CREATE_TOPIC_KEY_TOPIC)) > 0) {
    yield `${target.brokerName} offers ${AUTO_CREATE_TOPIC_KEY_TOPIC}, so it attracts the new topics of other teams. Start a trial broker with autoCreateTopicEnable=false, on an empty store.`;
  }
}

/** The retries of consumers that pull have a topic of their own, so they stay on a source after the move has ended. */
export function adviceBeforeStop({ from, goal }: MoveRecord, brokers: readonly MoveBroker[]): string[] {
  const retired = brokers.filter(({ brokerName, end, shape }) => shape.perm === 0 && end > 0 && !(brokerName in goal));
  return [...new Set([...from, ...retired.map(({ brokerName }) => brokerName)])].map((name) => {
    const { product = 'Gantry' } = brokers.find(({ brokerName }) => brokerName === name) ?? {};
    return product === 'Gantry'
      ? `Retries may still wait on ${name}. Before you stop it for good, run "gantry cluster drain -b ${shellWord(name)} --yes".`
      : `Retries may still wait on ${name}. Keep it running until they have ended, which by default can take five hours.`;
  });
}
