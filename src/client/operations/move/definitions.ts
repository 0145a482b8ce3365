// Works out which definitions the targets of a move get. On the way there, they get those of the sources. On the way
// back, they get only what has changed since, and keep their own where both sides have changed.

import { checksIn } from '../../../protocol/index.ts';
import {
  ACL,
  type AclEntry,
  type BrokerDefinitions,
  type Change,
  changesFor,
  type Definition,
  fitted,
  holdersOf,
  type Kind,
  lossesAt,
  only,
  PLACEMENT,
  prefixed,
  subjectText,
  unmet,
} from '../../definitions/index.ts';
import type { MoveRecord } from '../../index.ts';
import { type MoveBroker, takesSends } from './brokers.ts';
import { changedSince, fingerprintOf, hasChanged, hasLostFields } from './fingerprints.ts';
import type { Reader } from './readers.ts';

export interface Parties {
  readonly topic: string;
  readonly record: MoveRecord;
  readonly targets: readonly MoveBroker[];
  /** Those that still take sends come first. */
  readonly sources: readonly MoveBroker[];
  readonly readers: readonly Reader[];
}

export interface Copies {
  readonly target: MoveBroker;
  readonly changes: readonly Change[];
  readonly rules: Definition;
  readonly caveats: readonly string[];
}

/** The subject under which the fingerprint of a broker's `rules` is kept. */
const RULES = 'rules of reading';

/** @param records those of all topics, since another topic's move may have copied a user or a group. */
export function copiesFor(parties: Parties, target: MoveBroker, records: readonly MoveRecord[]): Copies {
  const { record, sources, topic } = parties;
  const to = target.brokerName;
  const changes: Change[] = [];
  const caveats: string[] = [];
  const printAt = (broker: string, subject: string): string | undefined =>
    [record, ...records].map(({ prints }) => prints[broker]?.[subject]).find((print) => print !== undefined);

  const returning = (subject: string, all: Definition, present: Definition, from: string): Definition => {
    const theirs = printAt(from, subject);
    const own = printAt(to, subject);
    const changed = unmet(changedSince(withoutPlacement(all), theirs), present);
    const taken = only(
      changed,
      (field) => theirs !== undefined && own !== undefined && !hasChanged(present, field, own),
    );
    const kept = Object.keys(unmet(changed, taken));
    if (kept.length > 0) {
      caveats.push(`${to} keeps its own ${kept.join(', ')} of the ${subject}, unlike that on ${from}.`);
    }
    if (hasLostFields(all, theirs)) caveats.push(`${to} keeps what was removed from the ${subject} on ${from}.`);
    return taken;
  };

  const wantedOf = (kind: Kind, name: string, model: BrokerDefinitions): Definition | undefined => {
    const subject = subjectText(kind, name);
    const present = target[kind].get(name);
    const all = withoutPlacement(model[kind].get(name)!);
    if (present === undefined) {
      // Without any fingerprint, a user that is missing on the way back may have been deleted too.
      const mayBeDeleted =
        printAt(to, subject) !== undefined || (kind === 'users' && record.isBack && !record.prints[to]);
      // Undoing a move copies only the users that were created after the move. This user is older, so it is not copied,
      // even to a broker that never had it.
      if (record.isBack && kind === 'users' && !mayBeDeleted && printAt(model.brokerName, subject) !== undefined) {
        return undefined;
      }
      // A definition that may have been deleted on the target is not copied again. There are two exceptions: a forward
      // move copies the groups that its topic needs, and a target that has lost the topic counts as a new broker.
      if (mayBeDeleted && target.topics.has(topic) && (record.isBack || kind === 'users')) {
        caveats.push(`The ${subject} is not copied, since it may have been deleted on ${to}.`);
        return undefined;
      }
      return kind === 'users' && all['password'] === undefined ? undefined : all;
    }
    // Once the sources are closed, the target's settings are newer than the source's, and are kept.
    if (record.stage !== 'copy') return undefined;
    if (record.isBack) return returning(subject, model[kind].get(name)!, present, model.brokerName);
    // An existing user only gains the ACL rules that it lacks. Topics and groups keep the settings that the source's
    // product doesn't know, such as order by key.
    if (kind === 'users') return only(all, (field) => field.startsWith(ACL) && !(field in present));
    return kind === 'quotas' ? undefined : unmet(all, fitted(present, model.product));
  };

  for (const [kind, name] of subjectsOf(parties)) {
    const model = holdersOf(sources.filter(takesSends), kind, name)[0] ?? holdersOf(sources, kind, name)[0];
    let wanted = model && wantedOf(kind, name, model);
    if (kind === 'topics' && record.stage === 'copy') {
      // Fewer read queues could leave messages behind. The permission changes in a step of its own.
      const { readQueues, writeQueues } = record.goal[to]!;
      const needed = target.end > 0 ? Math.max(readQueues, target.shape.readQueues) : readQueues;
      wanted = { ...wanted, readQueues: needed, writeQueues, perm: target.shape.perm };
    }
    if (wanted === undefined) continue;
    caveats.push(...lossesAt(target, kind, name, wanted));
    changes.push(...changesFor(target, kind, name, wanted, model));
  }
  for (const { brokerName, users } of record.isBack && record.stage === 'copy' ? sources : []) {
    for (const name of target.users.keys()) {
      if (!users.has(name) && printAt(brokerName, subjectText('users', name)) !== undefined) {
        caveats.push(`${to} keeps the user ${name}, which was deleted on ${brokerName}.`);
      }
    }
  }
  const rules = {};
  for (const { brokerName, rules: all } of record.stage === 'copy' ? sources.toReversed() : []) {
    Object.assign(rules, record.isBack ? returning(RULES, all, target.rules, brokerName) : all);
  }
  return { target, changes, caveats, rules: target.product === 'RocketMQ 4' ? {} : rules };
}

function withoutPlacement(definition: Definition): Definition {
  return only(definition, (field) => !PLACEMENT.includes(field));
}

/**
 * Returns the record's fingerprints with those of the present definitions. After the copy, it only adds missing ones.
 */
export function fingerprintsOf(parties: Parties): MoveRecord['prints'] {
  const { record, sources, targets } = parties;
  const prints = { ...record.prints };
  const subjects = subjectsOf({ ...parties, sources: [...sources, ...targets] });
  for (const broker of [...sources, ...targets]) {
    const now: Record<string, string> = { [RULES]: fingerprintOf(broker.rules) };
    for (const [kind, name] of subjects) {
      const definition = broker[kind].get(name);
      if (definition !== undefined) now[subjectText(kind, name)] = fingerprintOf(definition);
    }
    const then = prints[broker.brokerName];
    prints[broker.brokerName] = record.stage === 'copy' ? { ...then, ...now } : { ...now, ...then };
  }
  return prints;
}

/** Rights and groups come before the topic, whose route attracts clients. */
function subjectsOf(parties: Parties): Array<[Kind, string]> {
  const users = usersOf(parties);
  const groups = [...new Set(parties.readers.map(({ group }) => group))];
  const quotas = [
    `Topic:${parties.topic}`,
    ...groups.map((name) => `Group:${name}`),
    ...users.map((name) => `User:${name}`),
  ];
  const of = (kind: Kind, names: string[]) => names.map((name): [Kind, string] => [kind, name]);
  return [...of('users', users), ...of('groups', groups), ...of('quotas', quotas), ['topics', parties.topic]];
}

/** Returns the users who may use the topic or one of its groups. */
export function usersOf({ readers, sources, topic }: Parties): string[] {
  const resources = [`Topic:${topic}`, ...readers.map(({ group }) => `Group:${group}`)];
  const matches = ({ decision, resource }: AclEntry): boolean =>
    decision === 'Allow' &&
    resources.some((one) => (resource.endsWith('*') ? one.startsWith(resource.slice(0, -1)) : one === resource));
  const names = new Set<string>();
  for (const { settings, users } of sources) {
    const allowsAll = !checksIn(settings).authorization;
    for (const [name, user] of users) {
      if (allowsAll || user['super'] || prefixed(user, ACL).some(([, entry]) => matches(entry as AclEntry))) {
        names.add(name);
      }
    }
  }
  return [...names];
}
