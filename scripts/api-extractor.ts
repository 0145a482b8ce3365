// Runs API Extractor over the compiled declarations of all entry points, as if they were one module.

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Extractor, ExtractorConfig, ExtractorLogLevel, type IConfigFile } from '@microsoft/api-extractor';

export const ENTRIES: readonly string[] = readdirSync('src/entry').map((name) => name.replace(/\.ts$/, ''));

const COMPILER_OPTIONS = { strict: true, module: 'nodenext', lib: ['es2025'], types: ['node'], skipLibCheck: true };
/** The package uses no release tags, and a type of options need not be exported to be used. */
const IGNORED = ['ae-forgotten-export', 'ae-missing-release-tag', 'ae-undocumented', 'ae-unresolved-link'];

/**
 * Writes `outputs`, and returns whether that went well. `folder` takes the files in between. Without `mayUpdate`, a report
 * that is stale is a failure, and is left as it is.
 */
export function extract(
  folder: string,
  outputs: Pick<IConfigFile, 'apiReport' | 'dtsRollup'>,
  mayUpdate = false,
): boolean {
  const main = `${folder}/all.d.ts`;
  mkdirSync(folder, { recursive: true });
  // `gantry` only repeats names of the others.
  const lines = ENTRIES.filter((name) => name !== 'index').map((name) => `export * from '../src/entry/${name}.js';\n`);
  writeFileSync(main, lines.join(''));
  const ignored = IGNORED.map((id) => [id, { logLevel: ExtractorLogLevel.None, addToApiReportFile: false }]);
  const config = ExtractorConfig.prepare({
    configObject: {
      projectFolder: resolve('.'),
      mainEntryPointFilePath: main,
      compiler: { overrideTsconfig: { compilerOptions: COMPILER_OPTIONS, files: [main] } },
      messages: {
        compilerMessageReporting: { default: { logLevel: ExtractorLogLevel.Error } },
        extractorMessageReporting: Object.fromEntries(ignored),
      },
      newlineKind: 'lf',
      ...outputs,
    },
    configObjectFullPath: undefined,
    packageJsonFullPath: resolve('package.json'),
  });
  return Extractor.invoke(config, {
    localBuild: mayUpdate,
    messageCallback: (message) => {
      // It names its own compiler, and notes that the project's is newer.
      if (message.logLevel === ExtractorLogLevel.Info) message.handled = true;
    },
  }).succeeded;
}
