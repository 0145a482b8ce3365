// The program of a test process. It runs one file after another, so that the product is loaded and optimized only once.
//
// A file is over when the event loop is empty, as if it had a process of its own. The process takes another file only
// if that one has passed and has left no timer behind.

import { AsyncResource } from 'node:async_hooks';
import * as nodeTest from 'node:test';
import { pathToFileURL } from 'node:url';
import { countTimers, pendingResources } from './leftovers.ts';
import { forgetTests, load, replacedSources, standIns } from './loader.ts';
import { type Job, type Order, report } from './messages.ts';
import { progress } from './reporter.ts';

const MAX_RSS_BYTES = 2 ** 30;

let job: Job;
/** The calls of node:test that a file has made while it is being loaded. */
let declarations: Array<() => void> | undefined;
/** The mutants that the running test has reached. */
const reached = new Set<number>();
/** With these listeners of `beforeExit`, node:test cancels what is unfinished and ends its report. */
const finishers: NodeJS.BeforeExitListener[] = [];

function deferred<Declare extends (...args: never[]) => unknown>(declare: Declare): Declare {
  return new Proxy(declare, {
    apply(_, self, args) {
      const isTest = declare === (nodeTest.test as unknown);
      if (isTest && job.only?.includes(args[0]) === false) return;
      if (declarations === undefined) return Reflect.apply(declare, self, args);
      declarations.push(() => Reflect.apply(declare, self, args));
    },
    get: (_, name) => (name === 'skip' ? deferred(Reflect.get(declare, name) as Declare) : Reflect.get(declare, name)),
  });
}

/** It is bound to the top level, since node:test finds the parent of a suite by the asynchronous context. */
const declareFile = AsyncResource.bind((calls: ReadonlyArray<() => void>): void => {
  const known = process.listeners('beforeExit');
  void nodeTest.describe(job.file, () => {
    nodeTest.beforeEach(({ name }) => {
      reached.clear();
      report({ kind: 'begun', title: name });
    });
    for (const call of calls) call();
  });
  finishers.push(...process.listeners('beforeExit').filter((listener) => !known.includes(listener)));
  for (const finish of finishers) process.off('beforeExit', finish);
});

async function run(): Promise<void> {
  const calls: Array<() => void> = [];
  declarations = calls;
  progress.isComplete = false;
  reached.clear();
  forgetTests();
  // The test and its children see the arguments of `node FILE`.
  process.argv[1] = job.file;
  process.channel!.unref();
  process.once('beforeExit', endFile);
  await load(pathToFileURL(job.file).href).catch((error: unknown) => {
    calls.push(() => void nodeTest.test('the file is loaded', () => Promise.reject(error)));
  });
  declarations = undefined;
  declareFile(calls);
}

function endFile(code: number): void {
  const hasPassed = code === 0 && progress.isComplete && !progress.hasFailed;
  if (hasPassed && countTimers() === 0 && process.memoryUsage.rss() < MAX_RSS_BYTES) {
    nodeTest.mock.reset();
    process.channel!.ref();
    report({ kind: 'free' });
  } else for (const finish of finishers) finish(code);
}

/** Prepared sources call this at the place of each mutant. */
function isMutant(mutant: number): boolean {
  if (!reached.has(mutant)) {
    reached.add(mutant);
    report({ kind: 'reached', mutant });
  }
  return job.mutants?.includes(mutant) ?? false;
}

const DECLARING = ['test', 'it', 'describe', 'suite', 'before', 'after', 'beforeEach', 'afterEach'] as const;
standIns.set('node:test', {
  ...nodeTest,
  ...Object.fromEntries(DECLARING.map((name) => [name, deferred(Reflect.get(nodeTest, name))])),
});
process.execArgv.length = 0;
process.on('disconnect', () => process.exit());
process.on('message', (order: Order) => {
  if (order.kind === 'explain') report({ kind: 'pending', resources: pendingResources() });
  else if (order.kind === 'replace') {
    Object.assign(replacedSources, order.sources);
    Object.assign(globalThis, { isMutant });
  } else {
    job = order.job;
    void run();
  }
});
