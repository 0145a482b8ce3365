// Runs `gantry bench`: finds or starts the brokers, gives them topics and a load, reports, and cleans up.

import { randomBytes } from 'node:crypto';
import { AdminRequests, clientSecurity } from '../../client/index.ts';
import { bytesText, countOf, countText, durationText, silentLogger, systemClock } from '../../common/index.ts';
import { RemotingClient } from '../../remoting/index.ts';
import {
  CommandFailure,
  ExitCode,
  Progress,
  print,
  printJson,
  reportFailure,
  untilSignal,
  usage,
} from '../../server/terminal/index.ts';
import { clientAddress, withHints } from '../client-side.ts';
import { Cluster } from '../cluster.ts';
import { type Load, runLoad } from './load.ts';
import type { BenchOptions } from './options.ts';
import { withOwnBroker } from './own-broker.ts';
import { OwnTopics } from './own-topics.ts';
import { reportOf, reportText } from './report.ts';
import { type Peer, topicNames } from './shapes.ts';

const MAX_IN_FLIGHT_BYTES = 2 ** 30;
/** A request takes about this much memory besides its body. */
const REQUEST_BYTES = 512;
const MAX_QUEUES = 20_000;
const PULL_MESSAGES = 32;

interface Run {
  options: BenchOptions;
  /** The names of all topics and of the group begin with this prefix, which is unique to the run. */
  name: string;
  isStopped(): boolean;
}

/** Returns the exit code. */
export async function bench(options: BenchOptions): Promise<number> {
  checkLimits(options, 1);
  let isStopped = false;
  void untilSignal().then(() => {
    isStopped = true;
  });
  const run = { options, name: `gantry-bench-${randomBytes(4).toString('hex')}`, isStopped: () => isStopped };
  // NAMESRV_ADDR alone doesn't choose a cluster, so that nobody puts load on a cluster by accident.
  if ((options.namesrvAddr ?? options.broker ?? options.cluster) === undefined) return onOwnBroker(run);
  return withHints(clientAddress(options.namesrvAddr), () => onCluster(run));
}

function checkLimits({ size, connections, window, topics, queues, consumers }: BenchOptions, brokers: number): void {
  const refuse = (text: string): never => usage(`${text}; see --help`);
  const inFlight = brokers * connections * window * (size + REQUEST_BYTES);
  if (inFlight > MAX_IN_FLIGHT_BYTES) {
    const amounts = `${bytesText(inFlight)} in flight, and at most ${bytesText(MAX_IN_FLIGHT_BYTES)} are allowed`;
    refuse(`--connections, --window and --size would keep ${amounts}`);
  }
  if (topics * queues > MAX_QUEUES) refuse(`--topics times --queues may be at most ${countText(MAX_QUEUES)}`);
  if (consumers > topics * queues) {
    refuse(`${countOf(consumers, 'consumer')} cannot share ${countOf(topics * queues, 'queue')}: raise --queues`);
  }
}

function onOwnBroker(run: Run): Promise<number> {
  return withOwnBroker(async ({ address, pid }) => {
    const peers = [{ address, credentials: undefined, tls: undefined }];
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    try {
      await create(run, peers, new OwnTopics(new AdminRequests((...request) => client.invoke(...request))));
    } finally {
      await client.close();
    }
    return measure(run, peers, pid);
  });
}

function onCluster(run: Run): Promise<number> {
  return Cluster.use(run.options, async (cluster) => {
    const peers = (await cluster.addresses()).map((address) => ({ address, ...clientSecurity() }));
    checkLimits(run.options, peers.length);
    const own = new OwnTopics(cluster);
    const { namesrvAddr } = run.options;
    const isBrokerAlone = cluster.onlyAddress !== undefined && namesrvAddr === undefined;
    let exitCode: number;
    try {
      await create(run, peers, own);
      exitCode = await measure(run, peers, 0);
    } finally {
      const nameServers = isBrokerAlone ? undefined : await cluster.nameServers();
      for (const line of await own.remove(nameServers)) {
        exitCode = reportFailure(new CommandFailure(`topics or a group named ${run.name}* may be left: ${line}`));
      }
    }
    return exitCode;
  });
}

async function create({ options, name, isStopped }: Run, peers: readonly Peer[], own: OwnTopics): Promise<void> {
  const topics = topicNames({ topic: name, topics: options.topics });
  const progress = new Progress('creating topics');
  try {
    for (const [i, topic] of topics.entries()) {
      if (isStopped()) return;
      progress.update(i, topics.length);
      for (const { address } of peers) await own.createTopic(address, topic, options.queues);
    }
  } finally {
    progress.end();
  }
  if (options.consumers > 0) for (const { address } of peers) await own.createGroup(address, name);
}

async function measure({ options, name, isStopped }: Run, peers: readonly Peer[], pid: number): Promise<number> {
  const { topics, queues, connections, window, size, keys, tags, rate, consumers, warmup, duration } = options;
  const shared = { topic: name, topics, queues, tags };
  const read = { ...shared, conns: consumers, group: name, batch: PULL_MESSAGES, mode: 'follow' } as const;
  const send = { ...shared, conns: connections, window, size, keys, rate, batch: 1, mixQueues: true };
  const load: Load = { peers, send, read: consumers > 0 ? read : undefined, warmup, seconds: duration, pid };
  const addresses = peers.map(({ address }) => address);
  const time = `${durationText(1000 * duration)}, after a warm-up of ${durationText(1000 * warmup)}`;
  if (!options.json) process.stderr.write(`Sending to ${addresses.join(' ')} for ${time}. Ctrl-C ends it early.\n`);
  const progress = new Progress('sending', (seconds) => `${Math.floor(seconds)} s`);
  const result = await runLoad(load, { isStopped, progress: (seconds) => progress.update(seconds, warmup + duration) });
  progress.end();
  const report = reportOf(options, addresses, result);
  if (result.failure !== undefined && result.sends.accepted === 0) throw result.failure;
  if (options.json) printJson(report);
  else print(reportText(report));
  if (result.failure !== undefined) return reportFailure(result.failure);
  const refused = report.errors.reduce((sum, { count }) => sum + count, 0);
  if (refused > 0) throw new CommandFailure(`the answer to ${countOf(refused, 'request')} was an error`);
  return ExitCode.OK;
}
