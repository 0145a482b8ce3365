// Tells systemd that the server is ready, and that its event loop turns (`Type=notify` and `WatchdogSec=`).

import { execFile } from 'node:child_process';
import { type Clock, errorText, type Logger, loadKoffi, pause, RateLimitedWarning } from '../../common/index.ts';

/** A recovery may block the event loop for long, so the watchdog's limit is a year until the server has started. */
const STARTING_USEC = 365 * 86_400e6;
const PINGS_PER_LIMIT = 6;
const POLL_INTERVAL_MS = 200;

/**
 * Does nothing outside of systemd. Call the returned function once the server has started. Until the server is also
 * ready, `systemctl start` waits, and `systemctl status` shows the reason.
 */
export function notifySystemd(
  clock: Clock,
  logger: Logger,
): (whyNotReady: () => Promise<string | undefined>) => Promise<void> {
  if (!process.env['NOTIFY_SOCKET']) return async () => {};
  const warnings = new RateLimitedWarning(clock, logger);
  const send = sender((reason) => warnings.warn('notify', `systemd cannot be notified: ${reason}`));
  const limitUsec = Number(process.env['WATCHDOG_USEC']);
  if (limitUsec > 0) send(`WATCHDOG_USEC=${STARTING_USEC}`);
  const linesOf = (why: string | undefined): string[] =>
    why === undefined ? ['READY=1', 'STATUS='] : [`STATUS=${why}`];
  return async (whyNotReady) => {
    let why = await whyNotReady();
    send(...linesOf(why), ...(limitUsec > 0 ? [`WATCHDOG_USEC=${limitUsec}`] : []));
    if (limitUsec > 0) clock.every(limitUsec / 1000 / PINGS_PER_LIMIT, () => send('WATCHDOG=1'));
    while (why !== undefined) {
      await pause(clock, POLL_INTERVAL_MS);
      const before: string = why;
      why = await whyNotReady();
      if (why !== before) send(...linesOf(why));
    }
  };
}

/** Node has no datagram sockets of the Unix domain. Without koffi a program sends, which needs `NotifyAccess=all`. */
function sender(failed: (reason: string) => void): (...lines: string[]) => void {
  try {
    const library = loadKoffi().load('libsystemd.so.0');
    const notify = library.func('int sd_notify(int unset, const char *state)') as (...args: unknown[]) => number;
    return (...lines) => {
      const result = notify(0, lines.join('\n'));
      if (result < 0) failed(`sd_notify returned ${result}`);
    };
  } catch {
    return (...lines) => void execFile('systemd-notify', lines, (error) => error && failed(errorText(error)));
  }
}
