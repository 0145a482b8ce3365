#!/usr/bin/env node
// The program `gantry`: hands the arguments to the command line and sets the exit code.

// The kernel drops a signal to process 1, as in a container, unless the process handles it. So the default action is
// imitated here, before anything else is loaded. A command that handles the signal itself has added a second listener.
if (process.pid === 1) {
  for (const [signal, number] of Object.entries({ SIGINT: 2, SIGTERM: 15 })) {
    process.on(signal, () => process.listenerCount(signal) > 1 || process.exit(128 + number));
  }
}

// Node 12 must be able to parse this file, in order to be told that it is too old. So there is no top-level await.
// Before 26.3.1, Node's errors contain the password of HTTPS_PROXY.
const OLDEST_NODE = '26.13.1';
const rankOf = (version: string): number =>
  version.split('.', 3).reduce((sum, n) => 1000 * sum + Number.parseInt(n, 10), 0);
if (rankOf(process.versions.node) < rankOf(OLDEST_NODE)) {
  process.stderr.write(`gantry: Node ${process.versions.node} is too old; install Node ${OLDEST_NODE} or later\n`);
  process.exit(1);
}

try {
  process.getBuiltinModule('node:os').homedir();
} catch {
  // The user has neither HOME nor an entry in /etc/passwd. Docker gives such a user the same folder.
  process.env['HOME'] = '/';
}

/** A command that is left waiting with nothing to wake it must not look like a success. */
function failUnfinished(): void {
  process.exitCode = 1;
}

process.once('beforeExit', failUnfinished);
void import('../cli/index.ts').then(async ({ main }) => {
  process.exitCode = await main(process.argv.slice(2));
  process.off('beforeExit', failUnfinished);
});
