// The program of a member, which is a child process that runs one broker. It opens the broker that its supervisor
// names, and runs until it is told to stop.
//
// A member is a process and not a thread, so that a full heap, a fault in a native library or a kill ends only that
// member, and the system then frees its store's lock, its mapped files and its RocksDB. A process also has its own pool
// of threads for disk work, which threads would have to share.

import { errorText, FailStop, type Logger, loadKoffi, reportBroken, systemClock } from '../../common/index.ts';
import { defaultMetricsConfig, type MetricSource, Monitoring } from '../../monitoring/metrics/index.ts';
import { startWatchdog } from '../health/index.ts';
import type { LogLevel } from '../log/pino-logger.ts';
import { listenHost, openBroker, planBroker, takeStoreOf } from '../open-broker.ts';
import { abandonLookupsAtExit } from '../open-lookups.ts';
import { Running, stopInOrder, tuneForServing } from '../running.ts';
import { openDashboard } from '../start-dashboard.ts';
import { ExitCode, failureLine } from '../terminal/index.ts';
import { memberSettings } from './member-settings.ts';
import type { FromMember, MemberFacts, MemberResources, MemberSpec, ToMember } from './messages.ts';

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];
/** At most this many log lines wait for a supervisor that does not read. */
const MAX_WAITING_LINES = 10_000;
const PR_SET_PDEATHSIG = 1;
const SIGKILL = 9;

type Opened = Omit<MemberFacts, 'name' | 'pid'>;

/** Resolves when the message has been sent, or can no longer be sent. */
function tell(message: FromMember): Promise<void> {
  return new Promise((resolve) => process.send!(message, undefined, undefined, () => resolve()));
}

/** Returns a logger whose lines the supervisor writes. */
function forwardingLogger(least: LogLevel): Logger {
  let waiting = 0;
  let lost = 0;
  const at = (level: LogLevel): Logger['info'] => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(least)) return () => {};
    return (line, fields) => {
      if (waiting >= MAX_WAITING_LINES) {
        lost++;
        return;
      }
      const text = lost === 0 ? line : `(${lost} log lines could not be written) ${line}`;
      lost = 0;
      waiting++;
      // Fields that can't be copied to another process are left out.
      void tell({ type: 'log', level, text, fields })
        .catch(() => tell({ type: 'log', level, text }))
        .then(() => waiting--);
    };
  };
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/**
 * Makes this process end when its supervisor is killed, so that the next start finds the ports and stores free. On
 * Linux the kernel sends SIGKILL, which also ends a member that is paused or busy. Elsewhere the member kills itself
 * when its channel to the supervisor closes.
 */
function endWithSupervisor(): void {
  const end = (): void => void process.kill(process.pid, 'SIGKILL');
  process.on('disconnect', end);
  if (!process.connected) end();
  if (process.platform !== 'linux') return;
  try {
    const prctl = loadKoffi().load(null).func('int prctl(int option, ...)') as (...args: unknown[]) => number;
    prctl(PR_SET_PDEATHSIG, 'unsigned long', SIGKILL);
  } catch {
    // The package koffi is optional.
  }
}

/** What the supervisor asks about while the broker runs. */
interface Watched {
  readonly source: MetricSource | undefined;
  readonly store: { readonly failure: Error | undefined };
  leads(): boolean;
}

async function openMember(
  spec: MemberSpec,
  { memoryBytes, ownNamesrvAddr }: MemberResources,
  running: Running,
  logger: Logger,
  failStop: FailStop,
  watch: (watched: Watched | undefined) => void,
): Promise<Opened> {
  const isShared = ownNamesrvAddr !== undefined;
  const settings = memberSettings(spec, process.env, { isShared });
  const plan = await planBroker(settings, listenHost(settings), {});
  const undoStore = takeStoreOf(plan, running, logger);
  const counts = isShared ? new Monitoring(settings.fill(defaultMetricsConfig()), systemClock, logger) : undefined;
  const { broker, facts } = await openBroker(plan, ownNamesrvAddr, process.env, running, logger, failStop, {
    counts,
    memoryBytes,
  });
  undoStore.keep();
  const { role, store } = broker.internals;
  const leads = (): boolean =>
    role.isActive && broker.whyUnregistered === undefined && store.replication.disk.blockedMs === undefined;
  watch({ source: counts?.source, store, leads });
  running.push(() => watch(undefined));
  if (!isShared && settings.isGiven('gantryDashboardPort')) {
    const options = { logLevel: 'info' } as const;
    const page = await openDashboard(
      { settings, options, environment: process.env },
      { broker },
      running,
      logger,
      failStop,
    );
    const hint = page?.password === undefined ? '' : '; to log in there, set GANTRY_DASHBOARD_PASSWORD';
    if (page !== undefined) logger.info(`the dashboard is at ${page.url}${hint}`);
  }
  const ports = { listenPort: String(broker.port), haListenPort: broker.haAddress?.split(':').at(-1) };
  const chosenPorts = Object.entries(settings.number('listenPort') === 0 ? ports : {}).flatMap(([key, value]) =>
    value === undefined ? [] : { key, value, from: 'the port of its first start' },
  );
  return { address: facts.advertised, store: plan.store, broker: facts, chosenPorts };
}

async function serve(spec: MemberSpec, resources: MemberResources): Promise<number> {
  const logger = forwardingLogger(resources.logLevel);
  const failStop = new FailStop(logger);
  // A broken invariant ends the process on the spot. Nothing more is saved, and the file `abort` stays.
  failStop.onFailure(({ message }) => {
    void tell({ type: 'failed', reason: message });
    process.exit(ExitCode.FAILED);
  });
  process.on('uncaughtExceptionMonitor', (error) => reportBroken(failStop, error));
  const format = resources.logLevel === 'error' ? 'none' : 'member';
  const watchLoop = startWatchdog({ name: spec.name, format }, systemClock, logger);
  let watched: Watched | undefined;
  const collect = async (): Promise<void> => {
    const source = watched?.source;
    const { labels } = source ?? {};
    const families = await source?.collect().catch((error) => logger.warn(`no metrics: ${errorText(error)}`));
    await tell({ type: 'metrics', metrics: labels && families ? { labels, families } : undefined });
  };
  const stop = new Promise<void>((resolve) => {
    process.on('SIGTERM', () => resolve());
    process.on('message', ({ type }: ToMember) => {
      if (type === 'stop') {
        resolve();
      } else if (type === 'collect') {
        void collect();
      } else {
        void tell({ type: 'pong', hasFailed: watched?.store.failure !== undefined, leads: watched?.leads() === true });
      }
    });
  });
  const running = new Running();
  try {
    const opened = await openMember(spec, resources, running, logger, failStop, (parts) => {
      watched = parts;
    });
    await tell({ type: 'ready', facts: { name: spec.name, pid: process.pid, ...opened } });
  } catch (error) {
    await running.undo().catch(() => {});
    throw error;
  }
  tuneForServing();
  watchLoop();
  await stop;
  await stopInOrder(running, logger, () => void tell({ type: 'stopping', state: running.state }));
  return ExitCode.OK;
}

// A terminal sends these signals to all processes of a command. The supervisor decides when each member stops.
for (const signal of ['SIGINT', 'SIGHUP']) process.on(signal, () => {});
endWithSupervisor();
process.once('message', async (message: ToMember) => {
  if (message.type !== 'start') return;
  const code = await serve(message.spec, message.resources).catch(async (error: unknown) => {
    await tell({ type: 'failed', reason: failureLine(error) });
    return ExitCode.FAILED;
  });
  abandonLookupsAtExit();
  process.exit(code);
});
void tell({ type: 'listening' });
