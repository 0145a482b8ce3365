// Bundles the built modules into a few files in dist/lib, which the package ships and `gantry` runs. They load in a
// tenth of the half second that hundreds of files take. All are in one folder, so a thread's script lies beside its
// caller.
//
// `common.cjs` has client and test broker once more as CommonJS, for Jest's usual set-up. Node's own `require` takes the modules.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type BuildOptions, build } from 'esbuild';
import { inConstantScope } from './constant-scope.ts';

const SRC = 'dist/src';
const ENTRY_POINTS = ['index', 'client', 'testing', 'store', 'remoting', 'namesrv', 'broker', 'proxy'];
/** The scripts of threads and of child processes. */
const THREADS = [
  'io/sync-lane-worker',
  'store/index-file/scan-worker',
  'store/scan/share-worker',
  'offline/verify/crc-worker',
  'tools/container/member-main',
  'tools/health/watchdog-worker',
];

const shared: BuildOptions = {
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  packages: 'external',
  // With `node --enable-source-maps`, a stack trace names the files and lines of src/.
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
};

const named = (path: string): [string, string] => [path.slice(path.lastIndexOf('/') + 1), `${SRC}/${path}.js`];

// The names of shared parts change with what is in them.
rmSync('dist/lib', { recursive: true, force: true });
await build({
  ...shared,
  format: 'esm',
  outdir: 'dist/lib',
  splitting: true,
  chunkNames: 'part-[hash]',
  entryPoints: Object.fromEntries([
    named('bin/gantry'),
    ...ENTRY_POINTS.map((name) => named(`entry/${name}`)),
    ...THREADS.map(named),
  ]),
});
for (const name of readdirSync('dist/lib').filter((file) => /^part-.*\.js$/.test(file))) {
  writeFileSync(`dist/lib/${name}`, inConstantScope(readFileSync(`dist/lib/${name}`, 'utf8')));
}

const roots = { index: './entry/index.js', client: './entry/client.js', testing: './entry/testing.js' };
await build({
  ...shared,
  format: 'cjs',
  stdin: {
    contents: Object.entries(roots)
      .map(([name, path]) => `export * as ${name} from '${path}';`)
      .join('\n'),
    resolveDir: SRC,
  },
  outfile: 'dist/lib/common.cjs',
  define: { 'import.meta.url': 'ownUrl' },
  banner: { js: "const ownUrl = require('node:url').pathToFileURL(__filename).href;" },
});
for (const name of Object.keys(roots)) {
  writeFileSync(`dist/lib/${name}.cjs`, `module.exports = require('./common.cjs').${name};\n`);
}

await build({
  entryPoints: ['index.html', 'app.tsx', 'style.css'].map((name) => `src/dashboard/web/${name}`),
  outdir: 'dist/lib/web',
  loader: { '.html': 'copy' },
  bundle: true,
  minify: true,
  format: 'esm',
  charset: 'utf8',
  logLevel: 'warning',
  // The page holds copies of these libraries, so it has to carry their licences.
  footer: {
    js: ['preact', 'uplot'].map((name) => `/* ${name}\n${readFileSync(`node_modules/${name}/LICENSE`)}*/`).join('\n'),
  },
});
