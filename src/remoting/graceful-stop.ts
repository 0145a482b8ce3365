// Delays the stop of a server, so that its clients can move to other servers first.

import type { Settings } from '../common/config/index.ts';
import { type Clock, type Logger, pause } from '../common/index.ts';

/**
 * With enableShutdownGracefully, waits for shutdownWaitTimeSeconds, while clients find other servers. `onSecond` is
 * called every second, which lets the caller show that its stop has not stalled.
 *
 * Unlike RocketMQ, the server goes on serving and doesn't answer GO_AWAY. After that answer, a client would connect to
 * the same port again, and its request would fail there.
 */
export async function waitForClientsToLeave(
  settings: Pick<Settings, 'value'>,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  onSecond: () => void,
): Promise<void> {
  const seconds = (): number =>
    settings.value('enableShutdownGracefully') === true ? Number(settings.value('shutdownWaitTimeSeconds')) : 0;
  if (seconds() > 0) logger.info(`serving for another ${seconds()} s before the shutdown (shutdownWaitTimeSeconds)`);
  for (let waited = 0; waited < seconds(); waited++) {
    await pause(clock, 1000);
    onSecond();
  }
}
