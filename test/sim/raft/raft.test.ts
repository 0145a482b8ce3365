// Replays the transcripts and a few seeds. In a transcript, a line is a command and the indented lines are its output.
// An entry is written index/term:command. GANTRY_REWRITE=1 writes the outputs anew, for review.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { describeEntry, describeEnvelope, Group, type Member, membersOf } from './group.ts';
import { runRaftHistory } from './history.ts';

const FOLDER = 'test/sim/raft/transcripts';
const noChance = { int: () => 0, fraction: () => 0 };

/** Commands of the form VERB MEMBER WORD... One that returns false prints "refused". */
const OF_MEMBER: Record<string, (member: Member, words: string[]) => unknown> = {
  tick: (member, [count = '1']) => Array.from({ length: Number(count) }, () => member.do((node) => node.tick())),
  campaign: (member) => member.do((node) => node.election.campaign(false)),
  propose: (member, commands) => commands.every((command) => member.do((node) => node.propose(command))),
  members: (member, ids) => member.do((node) => node.changeMembers(membersOf(ids))) !== undefined,
  compact: (member) => member.do((node) => node.compact(member.state)),
  read: (member) => member.read(),
  crash: (member) => member.crash(),
};

function describeMember({ id, node: { election, log, members } }: Member): string {
  const entries = log.after(log.snapshot.index).map(describeEntry);
  if (log.snapshot.index > 0) entries.unshift(`snapshot ${describeEntry(log.snapshot)}`);
  const voters = Object.keys(members).join('');
  return `${id} ${election.role} term=${election.term} commit=${log.commit} members=${voters} log=[${entries.join(' ')}]`;
}

function run(group: Group, verb: string, words: string[]): string[] {
  const output: string[] = [];
  group.onDelivery = words[0] === 'quietly' ? undefined : (envelope) => output.push(describeEnvelope(envelope));
  if (verb === 'settle') group.settle();
  else if (verb === 'step') group.step();
  else if (verb === 'cut') group.cutOff = new Set(words);
  else if (verb === 'heal') group.cutOff = new Set();
  else if (verb === 'show') output.push(...group.members.map(describeMember));
  else if (verb === 'reads') output.push(`${group.counts.reads} answered`);
  else if (OF_MEMBER[verb]!(group.member(words[0]!), words.slice(1)) === false) output.push('refused');
  return output;
}

function replay(transcript: string): string {
  let group: Group;
  const lines = transcript.split('\n').filter((line) => !line.startsWith(' '));
  const replayed = lines.flatMap((line) => {
    const [verb, ...words] = line.split(' ');
    if (verb === '' || verb === '#') return line;
    if (verb !== 'group') return [line, ...run(group, verb!, words).map((output) => `  ${output}`)];
    group = new Group([...words[0]!], [...(words[1] ?? '')], noChance, 1);
    return line;
  });
  return replayed.join('\n');
}

for (const name of readdirSync(FOLDER)) {
  test(`transcript ${name}`, () => {
    const transcript = readFileSync(`${FOLDER}/${name}`, 'utf8');
    if (process.env['GANTRY_REWRITE'] === '1') writeFileSync(`${FOLDER}/${name}`, replay(transcript));
    else assert.equal(replay(transcript), transcript);
  });
}

test('seeded histories keep one log through crashes, splits and changes of members', () => {
  const reports = Array.from({ length: 50 }, (_, seed) => runRaftHistory(seed));
  for (const what of Object.keys(reports[0]!)) {
    assert.ok(
      reports.some((report) => report[what]! > 0),
      `no ${what}`,
    );
  }
});
