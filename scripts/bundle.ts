// Bundles the built modules into a few files in dist/lib, which the package ships and `gantry` runs. They load in a
// tenth of the half second that hundreds of files take. All are in one folder, so a thread's script lies beside its
// caller.
//
// `common.cjs` has client and test broker once more as CommonJS, for Jest's usual set-up. Node's own `require` takes the modules.
//
// A library that is only among the devDependencies becomes part of the bundles, as far as it is used. That keeps an
// install small: the libraries for metrics alone are 39 MB as packages.

import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { BUILT_NOTES } from '../src/cli/commands/notes.ts';
import { builtCommit } from './commit.ts';
import { inConstantScope } from './constant-scope.ts';
import { licencesOf } from './licences.ts';
import { runbooksPage } from './runbooks-page.ts';

const SRC = 'dist/src';
const ENTRY_POINTS = ['index', 'client', 'testing', 'store', 'remoting', 'namesrv', 'broker', 'proxy'];
/** The scripts of threads and of child processes. */
const THREADS = [
  'io/sync-lane-worker',
  'io/sync-many-worker',
  'io/copy-lane-worker',
  'io/read-thread-worker',
  'store/derived/index-file/scan-worker',
  'store/log/scan/scan-thread',
  'offline/verify/crc-worker',
  'server/container/member-main',
  'server/health/watchdog-worker',
  'server/health/health-check',
];

/**
 * Node's own modules load without `import.meta.url`, which a user's bundler may have taken away. There is no line break,
 * so that the source maps still hold.
 */
const REQUIRE =
  "import { createRequire as $require } from 'node:module';" +
  'const require = (name) => process.getBuiltinModule(name) ?? $require(import.meta.url)(name);';

/**
 * OpenTelemetry's exporter loads gRPC with a `require` of its own making, which the bundler would not follow, and with
 * `import()`, which finds no named exports in a bundled CommonJS module.
 */
const plainRequire: Plugin = {
  name: 'plain-require',
  setup(bundler) {
    bundler.onLoad({ filter: /otlp-grpc-exporter-base.*\.mjs$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(
        /(?:\(\/\* @__PURE__ \*\/ __require\(\)\)|await import)(?=\("@grpc\/grpc-js"\))/g,
        'require',
      ),
    }));
  },
};

const manifest = JSON.parse(readFileSync('package.json', 'utf8'));

const shared = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  external: Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies, ...manifest.peerDependencies }),
  // Only the unused parts of a module can be left out, not those of a CommonJS file.
  mainFields: ['module', 'main'],
  define: { GANTRY_COMMIT: JSON.stringify(builtCommit()) },
  plugins: [plainRequire],
  metafile: true,
  // With `node --enable-source-maps`, a stack trace names the files and lines of src/.
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
} satisfies BuildOptions;

const named = (path: string): [string, string] => [path.slice(path.lastIndexOf('/') + 1), `${SRC}/${path}.js`];

// The names of shared parts change with what is in them.
rmSync('dist/lib', { recursive: true, force: true });
const modules = await build({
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
  const part = readFileSync(`dist/lib/${name}`, 'utf8');
  // A module that a library loads with `require` gets its values only in its `init_` function, too late for a copy.
  const text = /\binit_\w+\(\);|\b__esm\(/.test(part) ? part : inConstantScope(part);
  // Libraries in CommonJS load Node's own modules through the bundler's `__require`, which needs a real `require`.
  writeFileSync(`dist/lib/${name}`, text.includes('var __require =') ? REQUIRE + text : text);
}

const roots = { index: './entry/index.js', client: './entry/client.js', testing: './entry/testing.js' };
const common = await build({
  ...shared,
  format: 'cjs',
  // The map of this second copy would be a tenth of an installation. Comments in the bundle name the source files.
  sourcemap: false,
  stdin: {
    contents: Object.entries(roots)
      .map(([name, path]) => `export * as ${name} from '${path}';`)
      .join('\n'),
    resolveDir: SRC,
  },
  outfile: 'dist/lib/common.cjs',
  define: { ...shared.define, 'import.meta.url': 'ownUrl' },
  banner: { js: "const ownUrl = require('node:url').pathToFileURL(__filename).href;" },
});
for (const name of Object.keys(roots)) {
  writeFileSync(`dist/lib/${name}.cjs`, `module.exports = require('./common.cjs').${name};\n`);
}

// The package koffi has an install script, over which `pnpm add` fails. Its packages of binaries have none. So those are
// our optional dependencies, and koffi's loader, which needs binaries of exactly its own version, is bundled.
const koffi = await build({
  ...shared,
  format: 'cjs',
  sourcemap: false,
  entryPoints: ['node_modules/koffi/index.cjs'],
  outfile: 'dist/lib/koffi.cjs',
});

writeFileSync('dist/lib/LICENSES.txt', licencesOf([modules.metafile, common.metafile, koffi.metafile]));

await build({
  entryPoints: ['index.html', 'app.tsx', 'style.css'].map((name) => `src/monitoring/dashboard/web/${name}`),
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
writeFileSync('dist/lib/web/runbooks.html', runbooksPage());
copyFileSync('src/cli/commands/notes.md', BUILT_NOTES);
