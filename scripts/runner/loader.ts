// Loads built test files. It needs --experimental-vm-modules.
//
// Node's loader checks the path and the package of each of the thousands of imports behind a broker, which takes longer
// than most tests. This one reads our own compiled modules directly, and leaves all others to Node. Unlike in a bundle,
// each module keeps its URL, its names and its lines.

import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join, resolve, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import vm from 'node:vm';

const DIST = resolve(import.meta.dirname, '../..') + sep;
/** Tests also reach the bundles by the package's name, and must get the same instances both ways. */
const BUNDLES = `${DIST}lib${sep}`;

const PRODUCT = `${DIST}src${sep}`;

/** Texts that are loaded in place of the files at these paths. */
export const replacedSources: Record<string, string> = {};
/** Exports that are imported in place of those of a library or of Node. */
export const standIns: Map<string, Record<string, unknown>> = new Map();

/** Our modules by their paths, and the others by their specifiers. */
const modules = new Map<string, vm.Module | Promise<vm.Module>>();
const folders = new WeakMap<vm.Module, string>();
const copies: Array<() => void> = [];
/** Two graphs that share a module can't be linked at the same time. */
let linking: Promise<unknown> = Promise.resolve();

function moduleOf(specifier: string, importer?: vm.Module): vm.Module | Promise<vm.Module> {
  const path = pathOf(specifier, importer);
  let module = modules.get(path ?? specifier);
  if (module === undefined) {
    if (path === undefined) module = foreignModule(specifier);
    else if (path.startsWith(DIST) && !path.startsWith(BUNDLES)) module = ownModule(path);
    else module = foreignModule(pathToFileURL(path).href);
    modules.set(path ?? specifier, module);
  }
  return module;
}

function pathOf(specifier: string, importer: vm.Module | undefined): string | undefined {
  if (specifier.startsWith('.')) return join(folders.get(importer!)!, specifier);
  return specifier.startsWith('file:') ? fileURLToPath(specifier) : undefined;
}

function ownModule(filename: string): vm.Module {
  const url = pathToFileURL(filename).href;
  const module: vm.Module = new vm.SourceTextModule(replacedSources[filename] ?? readFileSync(filename, 'utf8'), {
    identifier: url,
    initializeImportMeta: (meta) => Object.assign(meta, { url, filename, dirname: dirname(filename) }),
    importModuleDynamically: (specifier) => load(specifier, module),
  });
  folders.set(module, dirname(filename));
  return module;
}

async function foreignModule(specifier: string): Promise<vm.Module> {
  const exported: Record<string, unknown> = standIns.get(specifier) ?? (await import(specifier));
  const copy = (): void => {
    for (const [name, value] of Object.entries(exported)) {
      module.setExport(name, value === syncBuiltinESMExports ? syncExports : value);
    }
  };
  const module = new vm.SyntheticModule(Object.keys(exported), () => {
    copies.push(copy);
    copy();
  });
  return module;
}

/** A test calls this after it has replaced a function of Node. */
function syncExports(): void {
  syncBuiltinESMExports();
  for (const copy of copies) copy();
}

export async function load(specifier: string, importer?: vm.Module): Promise<vm.Module> {
  const module = await moduleOf(specifier, importer);
  if (module.status !== 'evaluated') {
    const linked = linking.then(() => (module.status === 'unlinked' ? module.link(moduleOf) : undefined));
    linking = linked.catch(() => {});
    await linked;
  }
  await module.evaluate();
  return module;
}

/** Makes the next file load its helpers again, since those keep state and declare hooks. The product does neither. */
export function forgetTests(): void {
  for (const path of modules.keys()) {
    const isProduct = path.startsWith(BUNDLES) || (path.startsWith(PRODUCT) && !path.includes('.test.', DIST.length));
    if (path.startsWith(DIST) && !isProduct) modules.delete(path);
  }
}
