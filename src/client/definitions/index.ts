import type { FileDependencies, FileEntry } from './file.ts';

export { type Change, changesFor, changeText, lossesAt } from './change.ts';
export { differences, holdersOf } from './compare.ts';
export { exportOf } from './export.ts';
export { makeChanges } from './make-changes.ts';
export * from './model.ts';
export { applyFile, planFile } from './plan.ts';
export { readDefinitions } from './read.ts';
export type { FileEntry };

/** The YAML parser is loaded only here. @throws GantryError CONFIG_FILE, with the line of the first mistake. */
export async function loadDefinitions(path: string, deps: FileDependencies): Promise<FileEntry[]> {
  return (await import('./file.ts')).readFile(path, deps);
}

export async function yamlOf(content: object): Promise<string> {
  return (await import('./yaml-value.ts')).yamlText(content);
}
export * from './attributes.ts';
