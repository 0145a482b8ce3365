// The rows of the benchmark of syncs: each feature through each interface that offers it.

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { deadLetterTopic, Worker } from '../../src/client/index.ts';
import { retryTopic } from '../../src/protocol/index.ts';
import type { Child } from '../../test/interop/child.ts';
import {
  acknowledgesSingly,
  BODY,
  type Consuming,
  clientConsumes,
  clientSends,
  DELAY_MS,
  fill,
  fillByKey,
  grpcConsumes,
  grpcSends,
  type Job,
  javaWorks,
  type Sending,
  workerConsumes,
} from './clients.ts';
import { inFlight, type Layout, until } from './site.ts';

export interface Row {
  readonly feature: string;
  readonly via: string;
  /** The small and the large number of items. */
  readonly counts: readonly number[];
  readonly layout: Layout;
  /** This is not measured. */
  prepare(job: Job): Promise<unknown>;
  work(job: Job): Promise<unknown>;
}

export const JAVA = 'Java remoting';
const MESSAGES = [100, 2000];
const DEFINITIONS = [10, 200];
const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 };
const HOUR_MS = 3_600_000;
const TOPIC_TYPES: Partial<Record<Sending | Consuming, string>> = {
  transactions: 'TRANSACTION',
  'delay-levels': 'DELAY',
  timers: 'DELAY',
  ordered: 'FIFO',
};

const numbered = ({ count, name }: Job): string[] => Array.from({ length: count }, (_, at) => `${name}-${at}`);

/** JSON is YAML too. */
function define({ site }: Job, definitions: object): Promise<string> {
  return site.command(['definitions', 'apply', '-', '--yes'], JSON.stringify(definitions));
}

function createTopic({ name, site }: Job, kind?: Sending | Consuming): Promise<void> {
  return site.admin.createTopic(name, { attributes: { 'message.type': (kind && TOPIC_TYPES[kind]) ?? 'NORMAL' } });
}

function sending<Kind extends Sending>(
  feature: Kind,
  via: string,
  send: (job: Job, kind: Kind) => Promise<unknown>,
): Row {
  return {
    feature,
    via,
    counts: MESSAGES,
    layout: 'single',
    prepare: (job) => createTopic(job, feature),
    work: (job) => send(job, feature).then(() => job.site.untilStored(job.name, job.count)),
  };
}

function consuming(feature: Consuming, via: string, consume: (job: Job, kind: Consuming) => Promise<unknown>): Row {
  return {
    feature,
    via,
    counts: MESSAGES,
    layout: 'single',
    async prepare(job) {
      await createTopic(job, feature);
      await job.site.admin.createSubscriptionGroup(job.name, {
        consumeMessageOrderly: feature === 'ordered',
        retryMaxTimes: feature === 'dead-letters' ? 0 : 1,
        groupRetryPolicy: { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [DELAY_MS] } },
      });
      // Otherwise the Java client would find its retry topic only after half a minute.
      if (feature === 'retries') await job.site.admin.createTopic(retryTopic(job.name), ONE_QUEUE);
      await (feature === 'ordered' ? fillByKey : fill)(job);
    },
    async work(job) {
      await consume(job, feature);
      if (feature === 'dead-letters') await job.site.untilStored(deadLetterTopic(job.name), job.count);
    },
  };
}

function produce(...options: string[]): (job: Job) => Promise<string> {
  return ({ count, name, site }) => site.command(['produce', name, '--quiet', ...options], `${BODY}\n`.repeat(count));
}

/** A command that acts on all jobs of a group, which have failed once, and are then dead or wait for an hour. */
function onFailed(state: 'dead' | 'waiting', order: 'key' | undefined, ...words: string[]): Row {
  return {
    feature: state === 'dead' ? 'dead-letters' : order === undefined ? 'retries' : 'ordered',
    via: words.filter((word) => word !== '--yes').join(' '),
    counts: MESSAGES,
    layout: 'single',
    async prepare(job) {
      const { count, name, site } = job;
      await createTopic(job);
      await inFlight(count, 512, (at) => site.producer.send({ topic: name, body: BODY, shardingKey: `key-${at}` }));
      let failed = 0;
      const handler = (): never => {
        failed++;
        throw new Error('the mail server is away');
      };
      const retries = { maxReconsumeTimes: state === 'dead' ? 0 : 1, retryDelayMs: HOUR_MS };
      await using worker = new Worker({ ...site.options, ...retries, group: name, order, concurrency: 256, handler });
      worker.subscribe(name);
      await worker.start();
      await until(() => failed >= count);
      if (state === 'dead') await site.untilStored(deadLetterTopic(name), count);
    },
    work: ({ name, site }) => site.command([...words, name]),
  };
}

function defining(kind: 'topics' | 'groups' | 'users' | 'quotas', prefix: string, definition: object): Row {
  return {
    feature: 'definitions',
    via: `apply: ${kind}`,
    counts: DEFINITIONS,
    layout: 'single',
    async prepare() {},
    work: (job) =>
      define(job, { [kind]: Object.fromEntries(numbered(job).map((name) => [prefix + name, definition])) }),
  };
}

const MOVE: Row = {
  feature: 'move',
  via: 'topics move: groups',
  counts: [2, 40],
  layout: 'brokers',
  async prepare(job) {
    const { name, site } = job;
    const source = { brokerAddr: site.addresses.brokerAddr };
    await site.admin.createTopic(name, source);
    const queues = await site.admin.topicQueues(name);
    const groups = numbered(job);
    await inFlight(groups.length, groups.length, async (at) => {
      await site.admin.createSubscriptionGroup(groups[at]!, {}, source);
      await Promise.all(queues.map((queue) => site.admin.updateConsumerOffset(groups[at]!, queue, 0)));
    });
  },
  async work({ name, site }) {
    const target = Object.keys((await site.admin.clusterInfo()).brokers).sort()[1]!;
    await site.command(['topics', 'move', name, '--to', target, '--grace', '1s', '--force', '--yes']);
  },
};

const RESET: Row = {
  feature: 'reset',
  via: 'reset: queues',
  counts: [8, 256],
  layout: 'single',
  async prepare(job) {
    await define(job, { topics: { [job.name]: { queues: job.count } }, groups: { [job.name]: {} } });
    await inFlight(job.count, job.count, () => job.site.producer.send({ topic: job.name, body: BODY }));
  },
  work: ({ name, site }) => site.command(['reset', name, name, '--to', 'end', '--yes']),
};

const RESTORE: Row = {
  feature: 'restore',
  via: 'restore: queues',
  counts: [8, 512],
  layout: 'backup',
  async prepare(job) {
    const { count, name, site } = job;
    await site.admin.createTopic(name, { readQueueNums: count, writeQueueNums: count });
    await inFlight(count * 10, 512, () => site.producer.send({ topic: name, body: BODY }));
    await until(async () => (await site.command(['backup', 'status', '--json'])).match(/"behindBytes": ?0\b/) !== null);
  },
  work: ({ name, site }) =>
    site.command(['restore', name, '--from', pathToFileURL(join(site.folder, 'bucket')).href, '--rehearse']),
};

/** @param java is called only by the rows of the Java client. */
export function allRows(java: () => Child): Row[] {
  const remoting = (job: Job, kind: Sending | Consuming) => javaWorks(java(), job, kind);
  const single = [
    ...(['batches', 'transactions', 'delay-levels', 'timers'] as const).flatMap((kind) => [
      sending(kind, 'client', clientSends),
      sending(kind, JAVA, remoting),
      ...(kind === 'transactions' || kind === 'timers' ? [sending(kind, 'Node gRPC', grpcSends)] : []),
    ]),
    sending('delay-levels', 'produce', produce('--delay-level', '1')),
    sending('timers', 'produce', produce('--delay', '1s')),
    { ...sending('batches', 'pipe', produce()), feature: 'produce' },
    { ...sending('batches', 'pipe, one key', produce('--sharding-key', 'one')), feature: 'produce' },
    ...(['pops', 'ordered', 'retries', 'dead-letters'] as const).flatMap((kind) => [
      consuming(kind, 'Worker', workerConsumes),
      ...(kind === 'ordered' ? [] : [consuming(kind, 'client', clientConsumes)]),
      consuming(kind, JAVA, remoting),
      consuming(kind, 'Node gRPC', grpcConsumes),
    ]),
    { ...consuming('pops', 'client, each ack awaited', acknowledgesSingly), counts: [100, 400] },
    consuming('pops', 'consume --pop', ({ count, name, site }) =>
      site.command(['consume', name, '--group', name, '--pop', '--count', String(count)]),
    ),
    ...['retry', 'drop', 'dead-letter'].flatMap((action) => [
      onFailed('waiting', undefined, 'jobs', action, '--yes'),
      onFailed('waiting', 'key', 'jobs', action, '--yes'),
    ]),
    onFailed('dead', undefined, 'dead-letters', 'replay'),
    onFailed('dead', undefined, 'jobs', 'drop', '--state', 'dead', '--yes'),
    defining('topics', '', { queues: 4 }),
    defining('groups', '', { retries: 3, handlerMinutes: 20 }),
    defining('users', '', { password: { env: 'HOME' }, acl: [{ resource: 'Topic:orders', allow: ['Pub'] }] }),
    defining('quotas', 'Topic:', { sendMessages: 500 }),
    RESET,
  ];
  const replicated = single
    .filter(
      ({ feature, via }) =>
        feature === 'definitions' || /^(client.*|Worker|pipe|consume --pop|dead-letters replay)$/.test(via),
    )
    .map((row): Row => ({ ...row, feature: 'replicas', via: `${row.feature}, ${row.via}`, layout: 'replicas' }));
  return [...single, MOVE, RESTORE, ...replicated];
}
