// Tells what a test file has left behind in its process. Import it before the product, which takes Node's timers once.

import { ChildProcess } from 'node:child_process';
import { Server, Socket } from 'node:net';
import timers from 'node:timers';

const started = new Set<NodeJS.Timeout>();
let pruneAt = 1000;

// The product's timers keep no process alive, so Node does not list them.
for (const name of ['setTimeout', 'setInterval'] as const) {
  timers[name] = new Proxy(timers[name] as typeof setTimeout, {
    apply(start, self, args) {
      if (started.size >= pruneAt) pruneAt = 1000 + 2 * countTimers();
      const timer: NodeJS.Timeout = Reflect.apply(start, self, args);
      started.add(timer);
      return timer;
    },
  });
}

/** Counts the product's timers that can still fire. */
export function countTimers(): number {
  for (const timer of started) if (Reflect.get(timer, '_destroyed')) started.delete(timer);
  return started.size;
}

/** Describes what keeps the process alive. */
export function pendingResources(): string[] {
  const handles: unknown[] = Reflect.get(process, '_getActiveHandles').call(process);
  const described = handles.flatMap((handle) => {
    if (handle instanceof ChildProcess) return `the process ${handle.pid}: ${handle.spawnargs.join(' ')}`;
    if (handle instanceof Server) return `a server at ${JSON.stringify(handle.address())}`;
    if (!(handle instanceof Socket) || handle.remotePort === undefined) return [];
    return `a connection from port ${handle.localPort} to ${handle.remotePort}`;
  });
  return [...described, ...process.getActiveResourcesInfo().filter((kind) => !/^(TCP|Pipe|Process)/.test(kind))];
}
