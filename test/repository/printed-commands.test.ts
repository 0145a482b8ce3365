// An operator pastes the commands of advice into a shell, and RocketMQ allows `|` in names.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { shellWord } from '../../src/common/index.ts';

test('a shell takes a quoted name as one word', { skip: process.platform === 'win32' }, () => {
  const names = ['eu|billing', '%RETRY%a-b_c', "it's $HOME; `x` *", 'New York', ''];
  const printed = execFileSync('/bin/sh', ['-c', `printf '%s\\n' ${names.map(shellWord).join(' ')}`]).toString();
  assert.deepEqual(printed.split('\n').slice(0, -1), names);
  assert.equal(shellWord('%RETRY%a-b_c'), '%RETRY%a-b_c');
});

test('every printed command quotes the names of groups, topics and brokers', () => {
  const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter(
    (path) => /\.tsx?$/.test(path) && !path.includes('.test.'),
  );
  const unquoted = sources.flatMap((path) => {
    // A long text is written as several literals with a plus between them.
    const source = readFileSync(join('src', path), 'utf8').replace(/['`] \+\s+['`]/g, '');
    const commands = source.match(/gantry [a-z][^"`;\n]*/g) ?? [];
    return commands.filter((command) => /\{(?!shellWord\()[^}]*(group|topic|origin|broker(?!Id))/i.test(command));
  });
  assert.deepEqual(unquoted, []);
});
