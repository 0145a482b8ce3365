// Scripts that worked with the last release must work today. Its commands, flags and settings must still exist, and a session
// with a running broker must end with the same exit codes and have the same JSON fields and metrics.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { Setting, SettingTable } from '../../src/common/config/index.ts';
import type { Check, Outcome, Subject } from './check.ts';
import type { Package } from './releases.ts';
import { changesBetween, sessionOf } from './session.ts';

async function programOf(gantry: Package): Promise<Command> {
  const { buildProgram } = await gantry.load<typeof import('../../src/cli/cli.ts')>('dist/src/cli/cli.js');
  return buildProgram(() => {});
}

/** Returns the names that the manual lists only in order to replace them. They are not promised where the help hides them. */
function earlierSpellingsOf(gantry: Package): Set<string> {
  const [, table = ''] = gantry.read('docs/reference/commands.md').split('## Earlier spellings');
  const cells = table.match(/^\|[^|]*/gm) ?? [];
  return new Set(cells.join('').match(/(?<=`)[\w-]+(?=[` ])/g));
}

/** Returns what the usage line of the help asks for, which leaves out an argument that is an earlier spelling. */
function usageOf(command: Command): { flags: string[]; count: number; required: number } {
  const flagWithValue = /(?<![[\w-])(--?[\w-]+) <[^>]*>/g;
  const rest = command.usage().replaceAll(flagWithValue, '');
  const taken = rest.match(/<[^>]*>|\[(?!options]|command])[^\]]*]/g) ?? [];
  return {
    flags: Array.from(command.usage().matchAll(flagWithValue), ([, flag]) => flag!),
    count: taken.length,
    required: taken.filter((one) => one.startsWith('<')).length,
  };
}

/** Yields each promise about a command and its sub-commands, and whether it is kept. */
function* commandPromises(
  path: string,
  old: Command,
  today: Command | undefined,
  earlier: ReadonlySet<string>,
): Generator<[string, boolean]> {
  yield [`command ${path}`, today !== undefined];
  if (today === undefined) return;
  const help = old.createHelp();
  const isPromised = (name: string, shown: string): boolean =>
    !earlier.has(name) || shown.split(/[ ,|]+/).includes(name);
  const usage = usageOf(old);
  const taken = today.registeredArguments;
  const required = taken.filter((one) => one.required).length;
  yield [`arguments of ${path}`, taken.length >= usage.count && required <= usage.required];
  for (const before of old.options) {
    const shown = before.hidden ? '' : before.flags;
    for (const flag of [before.short ?? [], before.long ?? []].flat().filter((one) => isPromised(one, shown))) {
      const after = today.options.find(({ long, short }) => flag === long || flag === short);
      yield [`flag ${path} ${flag}`, after !== undefined && after.required === before.required];
      if (after === undefined) continue;
      const allowsAll = before.argChoices?.every((choice) => after.argChoices?.includes(choice));
      yield [`choices of ${path} ${flag}`, after.argChoices === undefined || allowsAll === true];
      if (before.defaultValue === undefined) continue;
      yield [`default of ${path} ${flag}`, JSON.stringify(before.defaultValue) === JSON.stringify(after.defaultValue)];
    }
  }
  for (const { flags, long } of today.options.filter(({ mandatory }) => mandatory)) {
    const before = old.options.find((one) => one.long === long);
    const isInUsage = usage.flags.some((flag) => flag === before?.long || flag === before?.short);
    yield [`mandatory ${path} ${flags}`, before?.mandatory === true || isInUsage];
  }
  const namesOf = (command: Command): string[] => [command.name(), ...command.aliases()];
  for (const inner of old.commands) {
    const shown = help.visibleCommands(old).includes(inner) ? help.subcommandTerm(inner) : '';
    for (const name of namesOf(inner).filter((one) => isPromised(one, shown))) {
      const after = today.commands.find((one) => namesOf(one).includes(name));
      yield* commandPromises(`${path} ${name}`, inner, after, earlier);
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
    .filter((name) => /^monitoring.metrics/.test(name) && name.endsWith('.js') && !name.includes('.test.'))
    .map((name) => readFileSync(join(root, 'dist/src', name), 'utf8'));
  return new Set(texts.join('').match(/(?<=['`])(rocketmq|gantry)_\w+/g));
}

function outcomeOf(promises: Iterable<[string, boolean]>): Outcome {
  const all = [...promises];
  return { compared: all.length, breaks: all.filter(([, isKept]) => !isKept).map(([id]) => ({ id })) };
}

export function commandLine({ current, released }: Subject): Check[] {
  const names: Check['run'] = async () => {
    const metrics = metricNamesOf(current);
    return outcomeOf([
      ...commandPromises('gantry', await programOf(released), await programOf(current), earlierSpellingsOf(released)),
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
    { name: 'exit codes and JSON fields', run: session },
    { name: 'commands, flags, settings and metrics', run: names },
  ];
}
