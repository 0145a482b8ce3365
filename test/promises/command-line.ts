// Scripts that worked with a release must work today. Its commands, flags and settings must still exist, and a session
// with a running broker must end with the same exit codes and have the same JSON fields and metrics.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import type { Setting, SettingTable } from '../../src/common/config/index.ts';
import type { Check, Outcome, Subject } from './check.ts';
import { type Package, RELEASES } from './releases.ts';
import { changesBetween, sessionOf } from './session.ts';

/** Returns the tree of commands that a package builds. Not every release exports it, so it is taken before it parses. */
async function programOf(gantry: Package): Promise<Command> {
  const path = ['dist/src/cli/cli.js', 'dist/src/tools/cli.js'].find((one) => existsSync(join(gantry.root, one)))!;
  const { main } = await gantry.load<{ main(args: string[]): Promise<number> }>(path);
  const { parseAsync } = Command.prototype;
  let program: Command | undefined;
  Command.prototype.parseAsync = async function (this: Command) {
    program = this;
    return this;
  };
  const ended = main([]);
  Command.prototype.parseAsync = parseAsync;
  await ended;
  return program!;
}

/** Yields each promise about a command and its sub-commands, and whether it is kept. */
function* commandPromises(path: string, old: Command, today: Command | undefined): Generator<[string, boolean]> {
  yield [`command ${path}`, today !== undefined];
  if (today === undefined) return;
  const required = ({ registeredArguments }: Command): number =>
    registeredArguments.filter((one) => one.required).length;
  const takesAll = today.registeredArguments.length >= old.registeredArguments.length;
  yield [`arguments of ${path}`, takesAll && required(today) <= required(old)];
  for (const before of old.options) {
    for (const flag of [before.short ?? [], before.long ?? []].flat()) {
      const after = today.options.find(({ long, short }) => flag === long || flag === short);
      yield [`flag ${path} ${flag}`, after !== undefined && after.required === before.required];
      if (after === undefined) continue;
      const allowsAll = before.argChoices?.every((choice) => after.argChoices?.includes(choice));
      yield [`choices of ${path} ${flag}`, after.argChoices === undefined || allowsAll === true];
      if (before.defaultValue === undefined) continue;
      yield [`default of ${path} ${flag}`, JSON.stringify(before.defaultValue) === JSON.stringify(after.defaultValue)];
    }
  }
  for (const { flags, long, mandatory } of today.options) {
    if (mandatory) yield [`mandatory ${path} ${flags}`, old.options.some((one) => one.long === long && one.mandatory)];
  }
  const namesOf = (command: Command): string[] => [command.name(), ...command.aliases()];
  for (const inner of old.commands) {
    for (const name of namesOf(inner)) {
      yield* commandPromises(
        `${path} ${name}`,
        inner,
        today.commands.find((one) => namesOf(one).includes(name)),
      );
    }
  }
}

async function settingsOf(gantry: Package): Promise<Map<string, Setting>> {
  const exported = Object.entries(await gantry.load('dist/src/common/config/index.js'));
  return new Map(
    exported
      .filter(([name]) => name.endsWith('_TABLES'))
      .flatMap(([name, tables]) =>
        (tables as SettingTable[]).flatMap(({ settings }) =>
          settings.map((setting) => [`${name.replace('_TABLES', '').toLowerCase()} ${setting.key}`, setting] as const),
        ),
      ),
  );
}

function* settingPromises(old: Map<string, Setting>, today: Map<string, Setting>): Generator<[string, boolean]> {
  for (const [name, before] of old) {
    const after = today.get(name);
    yield [`setting ${name}`, after !== undefined];
    if (after === undefined || before.state !== 'honoured') continue;
    yield [`effect of ${name}`, after.state === 'honoured'];
    yield [`default of ${name}`, after.default === before.default];
    if (before.live) yield [`live change of ${name}`, after.live === true];
    const isAsWide =
      (after.min ?? -Infinity) <= (before.min ?? -Infinity) && (after.max ?? Infinity) >= (before.max ?? Infinity);
    const types = [after.type].flat();
    const typesBefore = [before.type].flat();
    yield [
      `values of ${name}`,
      isAsWide && (after.type === 'text' || typesBefore.every((type) => types.includes(type))),
    ];
  }
}

/** Most metrics appear only in certain states, so their names are also taken from the code. */
function metricNamesOf({ root }: Package): Set<string> {
  const files = readdirSync(join(root, 'dist/src'), { recursive: true, encoding: 'utf8' });
  const texts = files
    .filter((name) => /^(monitoring.)?metrics/.test(name) && name.endsWith('.js') && !name.includes('.test.'))
    .map((name) => readFileSync(join(root, 'dist/src', name), 'utf8'));
  return new Set(texts.join('').match(/(?<=['`])(rocketmq|gantry)_\w+/g));
}

function outcomeOf(promises: Iterable<[string, boolean]>): Outcome {
  const all = [...promises];
  return { compared: all.length, breaks: all.filter(([, isKept]) => !isKept).map(([id]) => ({ id })) };
}

export function commandLine({ current, release, released }: Subject): Check[] {
  const names: Check['run'] = async () => {
    const metrics = metricNamesOf(current);
    return outcomeOf([
      ...commandPromises('gantry', await programOf(released), await programOf(current)),
      ...settingPromises(await settingsOf(released), await settingsOf(current)),
      ...[...metricNamesOf(released)].map((name): [string, boolean] => [`metric ${name}`, metrics.has(name)]),
    ]);
  };
  const session: Check['run'] = async (folder) => {
    const before = await sessionOf(released, join(folder, 'released'));
    const after = await sessionOf(current, join(folder, 'current'));
    return { compared: before.facts.size, breaks: [...changesBetween(before, after), ...after.wrongResults] };
  };
  return [
    { name: 'commands session', run: session, isSlow: release !== RELEASES.at(-1) },
    { name: 'commands, flags, settings and metrics', run: names },
  ];
}
