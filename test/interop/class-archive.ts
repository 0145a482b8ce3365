// The suite starts hundreds of JVMs, and loading classes is about half of what each costs. So the classes that a
// broker and its clients use are archived once (class data sharing). Benchmarks don't use the archive.

import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Ports } from '../../src/common/free-ports.test.support.ts';
import { Env } from './runner.ts';
import type { JavaTools, Tools } from './toolchain.ts';

/** A short run that loads the usual classes. */
const REHEARSALS = {
  async java(env: Env): Promise<void> {
    const { namesrvAddr: namesrv } = await env.startBroker('java', { smallFiles: true });
    await env.java.run('produce', { namesrv, topic: 'rehearsal' });
    await Promise.all([
      env.java.run('consume', { namesrv, topic: 'rehearsal', group: 'rehearsal', count: 1 }),
      env.java.mqadmin(['clusterList', '-n', namesrv]),
    ]);
  },
  async grpcJava(env: Env): Promise<void> {
    // Every broker has a topic of its own name.
    const { brokerName, grpcAddr } = await env.startBroker('gantry', { grpcPort: 0 });
    await env.grpc('java').start('produce', { endpoints: grpcAddr!, topic: brokerName }).finish();
  },
};

/** Gives the Java tools their archives, which are made unless the cache has them. A JVM also runs without one. */
export async function useClassArchives(
  tools: Tools,
  options: { dir: string; ports: Ports; print(line: string): void },
): Promise<void> {
  for (const name of ['java', 'grpcJava'] as const) {
    const java = tools[name];
    if (java === undefined) continue;
    const archive = jarsOf(java).replace(/\/\*$/, '.jsa');
    if (!existsSync(archive)) {
      options.print(`archiving Java's classes in ${archive}`);
      const dir = join(options.dir, `rehearsal-${name}`);
      const lists = join(dir, 'lists');
      mkdirSync(lists, { recursive: true });
      java.options = [`-XX:DumpLoadedClassList=${lists}/%p`];
      const env = new Env({ dir, sutKind: 'gantry', tools, ports: options.ports });
      await REHEARSALS[name](env).catch((error) => options.print(`the archive will lack some classes: ${error}`));
      await env.close();
      writeArchive(java, lists, archive);
    }
    java.options = [`-XX:SharedArchiveFile=${archive}`, '-Xlog:disable'];
  }
}

/** A JVM takes an archive only if its class path begins with the archived jars. */
function jarsOf(java: JavaTools): string {
  return java.classPath.split(':')[0]!;
}

function writeArchive(java: JavaTools, lists: string, archive: string): void {
  // The last line of a killed JVM may be cut off. Newer JVMs number the classes, each list in its own way.
  const lines = readdirSync(lists)
    .flatMap((file) => readFileSync(join(lists, file), 'utf8').split('\n').slice(0, -1))
    .map((line) => line.replace(/ id: .*/, ''));
  const list = join(lists, 'all');
  writeFileSync(list, `${[...new Set(lines)].join('\n')}\n`);
  const part = `${archive}.part-${process.pid}`;
  const words = ['-Xshare:dump', `-XX:SharedClassListFile=${list}`, `-XX:SharedArchiveFile=${part}`];
  const dump = spawnSync(java.java, [...words, '-Xmx512m', '-cp', jarsOf(java)], { stdio: 'ignore' });
  if (dump.status === 0) renameSync(part, archive);
}
