// One seeded history of a Raft group: a time of faults, then a calm in which the group must recover.

import assert from 'node:assert/strict';
import { SeededRandom } from '../../../src/common/index.ts';
import { describeEnvelope, Group, type Member, membersOf } from './group.ts';

const STEPS = 5_000;
const CALM_TICKS = 300;

type Event = readonly [name: string, weight: number, happen: (member: Member) => unknown];

export function runRaftHistory(seed: number, trace?: (line: string) => void): Record<string, number> {
  const random = new SeededRandom(seed);
  const ids = [...'abcde'];
  const size = 3 + random.int(3);
  const changes = random.int(2) === 0;
  const group = new Group(ids.slice(0, size), changes ? ids.slice(size) : [], random, 1 + random.int(3));
  if (trace !== undefined) group.onDelivery = (envelope) => trace(`  ${describeEnvelope(envelope)}`);
  // Each history has its own mix, in which some faults are missing and others frequent.
  const faults = faultsOf(group, changes).map(([name, weight, run]): Event => [name, weight * random.int(4), run]);
  const events = [...workOf(group), ...faults].flatMap((event) => Array<Event>(event[1]).fill(event));
  for (let step = 0; step < STEPS; step++) {
    const [name, , happen] = events[random.int(events.length)]!;
    const member = group.members[random.int(group.members.length)]!;
    trace?.(`${name} ${member.id}`);
    happen(member);
  }
  recover(group);
  return { ...group.counts, entries: group.safety.committed, leaders: group.safety.terms };
}

function workOf(group: Group): Event[] {
  const { network, random } = group;
  let commands = 0;
  return [
    [
      'deliver',
      400 + random.int(600),
      () => network.length > 0 && group.deliver(network.splice(random.int(Math.min(4, network.length)), 1)[0]!),
    ],
    ['sync', 100 + random.int(300), (member) => member.sync()],
    ['tick', 60, (member) => member.do((node) => node.tick())],
    ['propose', 40, (member) => member.do((node) => node.propose(`c${commands++}`))],
    ['read', 20, (member) => member.read()],
  ];
}

function faultsOf(group: Group, changes: boolean): Event[] {
  const { network, random, members } = group;
  const anyone = () => members[random.int(members.length)]!.id;
  const late: typeof network = [];
  const changeMembers = ({ node }: Member): void => {
    const ids = new Set(Object.keys(node.members));
    for (let n = random.int(3); n >= 0; n--) {
      const id = anyone();
      if (!ids.delete(id)) ids.add(id);
    }
    node.changeMembers(membersOf([...ids]));
  };
  return [
    ['lose', 10, () => network.shift()],
    ['delay', 6, () => late.push(...network.splice(0, 1))],
    ['duplicate', 6, () => late.push(...network.slice(0, 1))],
    ['arrive late', 8, () => network.push(...late.splice(random.int(late.length), 1))],
    ['split', 2, ({ id }) => (group.cutOff = new Set([id, anyone()].slice(random.int(3))))],
    ['crash', 2, (member) => member.crash()],
    ['crash with a lying disk', changes ? 0 : 2, (member) => member.crash(true)],
    ['campaign', 3, (member) => member.do((node) => node.election.campaign(false))],
    ['suspect', 3, (member) => member.do((node) => node.election.suspect(anyone()))],
    ['compact', 3, (member) => member.do((node) => node.compact(member.state))],
    ['change members', changes ? 15 : 0, (member) => member.do(() => changeMembers(member))],
  ];
}

function recover(group: Group): void {
  group.cutOff = new Set();
  for (let tick = 0; tick < CALM_TICKS; tick++) {
    for (const member of group.members) {
      member.do((node) => node.tick());
      const entry = member.do((node) => node.propose('last'));
      group.settle();
      if (entry === undefined) continue;
      member.read();
      group.settle();
      if (Object.keys(member.node.members).every((id) => group.member(id).applied >= entry.index)) return;
    }
  }
  assert.fail(`after ${CALM_TICKS} calm ticks, a new command does not reach all members`);
}
