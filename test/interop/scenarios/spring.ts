// Runs the application and the JUnit test of docs/develop/spring.md as the page prints them, with each starter.

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { outputOf } from '../../../src/common/subprocess.test.support.ts';
import type { Env, Suite } from '../runner.ts';
import { prepareSpring, ROOT, type SpringStarter } from '../toolchain.ts';

const LIMIT_MS = 180_000;

const withoutSpaces = (text: string): string => text.replaceAll(/\s/g, '');

/** Returns the page's files for one starter, by their names. */
function filesOf(starter: SpringStarter): Map<string, string> {
  const page = readFileSync(join(ROOT, 'docs/develop/spring.md'), 'utf8');
  const blocks = page.matchAll(new RegExp(`<!-- file: (?:common|${starter})/(\\S+) -->\n\`{3}\\w+\n([^]*?)\`{3}`, 'g'));
  return new Map(Array.from(blocks, ([, name, text]) => [name!, text!]));
}

/** Returns a folder in which `gantry` is the command of this checkout. */
function installCommand(env: Env): string {
  const bin = join(env.dir, 'bin');
  mkdirSync(bin);
  const script = `#!/bin/sh\nexec "${process.execPath}" "${join(ROOT, 'dist/lib/gantry.js')}" "$@"\n`;
  writeFileSync(join(bin, 'gantry'), script, { mode: 0o755 });
  return bin;
}

async function runExample(env: Env, starter: SpringStarter): Promise<void> {
  const files = filesOf(starter);
  const pom = readFileSync(join(ROOT, 'test/interop/spring', starter, 'pom.xml'), 'utf8');
  const dependency = files.get('dependency.xml')!;
  assert.ok(withoutSpaces(pom).includes(withoutSpaces(dependency)), `pom.xml lacks the page's ${dependency}`);

  const classes = join(env.dir, 'classes');
  mkdirSync(classes);
  for (const [name, text] of files) writeFileSync(join(classes, name), text);
  const options = {
    cwd: env.dir,
    env: { ...process.env, PATH: `${installCommand(env)}${delimiter}${process.env['PATH']}` },
    timeoutMs: LIMIT_MS,
  };
  const run = (command: string, ...args: string[]): Promise<string> => outputOf(command, args, options);

  const classPath = `${classes}${delimiter}${prepareSpring(() => {}, starter)}/*`;
  const sources = [...files.keys()].filter((name) => name.endsWith('.java')).map((name) => join(classes, name));
  await run('javac', '-proc:none', '-cp', classPath, '-d', classes, ...sources);
  // RocketMQ's clients write their logs below the home folder.
  const jvm = [`-Duser.home=${env.dir}`, '-XX:TieredStopAtLevel=1', '-cp', classPath];
  const launcher = 'org.junit.platform.console.ConsoleLauncher';
  const stdout = await run('java', ...jvm, launcher, 'execute', '--select-class', 'shop.OrdersTest');
  assert.match(stdout, /\b1 tests successful/);
}

export const spring: Suite = {
  name: 'spring',
  needs: ['java'],
  prepare: (log) => prepareSpring(log, 'remoting'),
  shared: 'none',
  scenarios: [{ name: "the manual's example with the remoting starter", run: (env) => runExample(env, 'remoting') }],
};

export const springGrpc: Suite = {
  name: 'spring-grpc',
  needs: ['java', 'spring-grpc'],
  shared: 'none',
  scenarios: [{ name: "the manual's example with the gRPC starter", run: (env) => runExample(env, 'grpc') }],
};
