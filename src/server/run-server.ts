// The life of a server process: it opens its servers, prints the banner, waits for a signal, and stops cleanly. If a
// step of the start fails, all that was opened is closed again, and one line says why.
//
// An unanswered DNS query does not keep a stopped server from exiting, provided that the optional package koffi is
// installed.

import { writeSync } from 'node:fs';
import { otherLimits, type Settings } from '../common/config/index.ts';
import { attempt, BUILD, buildText, FailStop, reportBroken, systemClock } from '../common/index.ts';
import { banner, readyLine, type ServerFacts } from './banner.ts';
import { bootLines, noteBootInLogFiles } from './boot-lines.ts';
import { notifySystemd, serveReadiness, startWatchdog } from './health/index.ts';
import { jvmOptions, warningsOfScriptOnly } from './jvm-options.ts';
import { warningsOfUnknownTls } from './jvm-settings.ts';
import { openLogger, type ProcessLogger } from './log/pino-logger.ts';
import { npmGone } from './npm-parent.ts';
import { abandonLookupsAtExit, exitDespiteLookups } from './open-lookups.ts';
import { ownCommand } from './own-command.ts';
import { Running, stopInOrder, tuneForServing } from './running.ts';
import { type ServerOptions, unusedStore } from './server-settings.ts';
import { ExitCode, untilSignal } from './terminal/index.ts';

/** Failing to write stdout, as on a full disk, must not stop the server. */
function printBanner(text: string): void {
  // Clients are served all the same.
  attempt(() => writeSync(1, text));
}

/**
 * Resolves with the reason to stop. That is a signal, or the end of the npm process that started the server. SIGHUP
 * ends npm even under nohup, so after an ignored SIGHUP the end of npm is no reason to stop.
 */
function untilStop(logger: ProcessLogger): Promise<string> {
  let hasHungUp = false;
  const signal = untilSignal(() => {
    hasHungUp = true;
    logger.info('SIGHUP is ignored, because this server writes to no terminal; SIGTERM stops it');
  });
  return Promise.race([signal, npmGone(process.env).then((reason) => (hasHungUp ? signal : reason))]);
}

export type Opened = Omit<ServerFacts, keyof typeof BUILD | 'seconds'>;

/** Opens servers, prints the banner, waits for a signal, and stops cleanly. A broker's settings come first. */
export async function run(
  options: ServerOptions,
  settings: readonly Settings[],
  open: (running: Running, logger: ProcessLogger, failStop: FailStop) => Promise<Opened>,
): Promise<number> {
  const logger = await openLogger({ json: options.logJson ?? false, level: options.logLevel });
  const failStop = new FailStop(logger);
  // A broken invariant ends the process on the spot. Nothing more is saved, and the file `abort` stays.
  failStop.onFailure(() => {
    logger.release();
    process.exit(ExitCode.FAILED);
  });
  process.on('uncaughtExceptionMonitor', (error) => reportBroken(failStop, error));
  process.on('exit', () => logger.flush());
  // Listen before the servers are opened, so that a signal during a long recovery is not lost.
  const signal = untilStop(logger);
  const format = options.logLevel === 'error' ? 'none' : options.logJson ? 'json' : 'text';
  const watchLoop = startWatchdog({ name: `gantry ${process.argv[2]}`, format }, systemClock, logger);
  const tellReady = notifySystemd(systemClock, logger);
  const running = new Running();
  let phase: string | undefined = 'starting';
  const whyNotReady = async (): Promise<string | undefined> => phase ?? running.whyNotReady();
  serveReadiness(whyNotReady, logger);
  abandonLookupsAtExit();
  try {
    logger.info(`Gantry ${BUILD.version} is starting (${buildText(BUILD)})`);
    for (const warning of settings.flatMap((part) => part.warnings)) logger.warn(warning);
    for (const warning of otherLimits(settings)) logger.warn(warning);
    for (const warning of warningsOfUnknownTls(jvmOptions(process.env))) logger.warn(warning);
    if (!options.asRocketMq) {
      for (const warning of warningsOfScriptOnly(jvmOptions(process.env))) logger.warn(warning);
    }
    const opened = await open(running, logger, failStop);
    const facts = {
      ...BUILD,
      seconds: performance.now() / 1000,
      ...opened,
      unusedStore: opened.broker && unusedStore(settings[0]!),
    };
    logger.release();
    if (options.json === true) printBanner(readyLine(facts));
    else if (options.logJson === true) logger.info('ready', { ...facts, dashboard: facts.dashboard?.url });
    else printBanner(banner(facts, ownCommand(process.argv[1] ?? '', process.cwd(), process.env)));
    if (options.asRocketMq) {
      noteBootInLogFiles(facts);
      if (!options.json) printBanner(bootLines(facts));
    }
  } catch (error) {
    await running.undo();
    logger.drop();
    exitDespiteLookups();
    throw error;
  }
  tuneForServing();
  watchLoop();
  phase = undefined;
  void tellReady(whyNotReady);
  const reason = await signal;
  phase = 'stopping';
  logger.info(`stopping, because of ${reason}`);
  if (reason === 'SIGTERM') await running.beforeStop?.();
  await stopInOrder(running, logger);
  logger.info('stopped');
  exitDespiteLookups();
  return ExitCode.OK;
}
