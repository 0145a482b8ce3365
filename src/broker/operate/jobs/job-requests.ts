// Answers GANTRY_LIST_JOBS and GANTRY_CHANGE_JOBS, which take the same selection. They have two codes because a list
// needs neither the right to update nor a replica.

import { errorText, sumBy } from '../../../common/index.ts';
import {
  type BrokerJobs,
  isRetryTopic,
  JOB_ACTIONS,
  type JobSelection,
  MAX_JOB_PAGE,
} from '../../../protocol/index.ts';
import { type HeaderView, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { type ActionContext, JobActionRun } from './job-action.ts';
import { JobPage } from './job-page.ts';
import { JobScan, originOf } from './job-scan.ts';
import { JobTally, obstacleOf } from './job-tally.ts';
import { type RetryContext, readyRetries } from './staying-retries.ts';

type Context = ActionContext & RetryContext & Pick<BrokerContext, 'groups' | 'subscriptions'>;

/** A new master usually has its account within this time. */
const MAX_REBUILD_WAIT_MS = 1000;

export function registerJobs(registry: HandlerRegistry, context: Context): void {
  // Two actions would both store what takes over from an ordered job, before either has ended it.
  const changing = new Set<string>();
  registry.register(RequestCode.GANTRY_LIST_JOBS, (request) => listJobs(context, request));
  registry.register(RequestCode.GANTRY_CHANGE_JOBS, (request) => changeJobs(context, request, changing));
}

function listJobs(context: Context, request: Request): void {
  const { header } = request;
  const size = header.intOr('count', 0);
  // One more than a page tells the client whether another follows.
  if (size < 0 || size > MAX_JOB_PAGE + 1)
    refuse(ResponseCode.INVALID_PARAMETER, `count may be at most ${MAX_JOB_PAGE}`);
  const page = new JobPage(context.config.brokerName, size, header.get('after') ?? '');
  answer(context, request, async (scan, tally) => {
    if (scan.isFirst) tally.ready = readyIn(context, scan);
    for await (const batch of scan.batches()) {
      for (const job of batch) {
        tally.count(job);
        page.offer(job);
        const obstacle = job.state === 'waiting' ? obstacleOf(job, scan, context.clock.now()) : undefined;
        if (obstacle !== undefined) tally.leave(obstacle, job.kind === 'copy' ? job.copy.msgId : undefined);
      }
    }
    return await page.describe(scan);
  });
}

/** `changing` has the groups whose jobs a request is changing. */
function changeJobs(context: Context, request: Request, changing: Set<string>): void {
  const { header } = request;
  const action = JOB_ACTIONS.find((one) => one === header.get('action'));
  if (action === undefined) refuse(ResponseCode.INVALID_PARAMETER, `action must be one of ${JOB_ACTIONS.join(', ')}`);
  const asked = { action, by: senderOf(request), withHeld: header.bool('withHeld', false) };
  answer(context, request, async (scan, tally) => {
    if (changing.has(scan.group)) {
      refuse(
        ResponseCode.SYSTEM_BUSY,
        'another action on the jobs of this group is running; try again when it has ended',
      );
    }
    changing.add(scan.group);
    const run = new JobActionRun(context, scan, tally, asked);
    // Hastened jobs are ready afterwards, and are not counted again. Another action misses those that fall due meanwhile.
    if (action === 'retry' && scan.isFirst) tally.ready = readyIn(context, scan);
    try {
      for await (const batch of scan.batches()) {
        for (const job of batch) tally.count(job);
        await run.change(batch);
      }
      await run.whenDurable();
    } catch (error) {
      if (tally.changed === 0) throw error;
      refuse(ResponseCode.SYSTEM_ERROR, `up to ${tally.changed} jobs may have changed, but ${errorText(error)}`);
    } finally {
      changing.delete(scan.group);
      run.recordEvent();
    }
    if (action !== 'retry' && scan.resume === undefined) tally.ready = readyIn(context, scan);
    return [];
  });
}

function readyIn(context: Context, scan: JobScan): number {
  return sumBy(scan.queues(), (queue) => readyRetries(context, queue));
}

function answer(
  context: Context,
  request: Request,
  work: (scan: JobScan, tally: JobTally) => Promise<BrokerJobs['jobs']>,
): void {
  const { groups, peerClock, pop, subscriptions } = context;
  const group = request.header.required('group');
  const resume = request.header.get('resume');
  const selection = selectionIn(request.header);
  if (!groups.has(group)) refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `there is no group ${group}`);
  const expectKnown = (): void => {
    if (pop.account.isKnown) return;
    refuse(ResponseCode.SYSTEM_BUSY, 'this broker is still counting its unfinished jobs; try again');
  };
  answerLater(request, async (responder) => {
    await pop.account.rebuilt(peerClock, MAX_REBUILD_WAIT_MS);
    expectKnown();
    const scan = new JobScan(context, group, selection, resume);
    const modeOf = (topic: string) => subscriptions.find(group, topic)?.mode;
    const topics = [...new Set(scan.queues().map(originOf))].filter((topic) => !isRetryTopic(topic));
    const tally = new JobTally();
    const jobs = await work(scan, tally);
    expectKnown();
    const pulled = topics.filter((topic) => modeOf(topic) === 'pull' || modeOf(topic) === 'broadcast');
    const pops = pulled.length < topics.length;
    const body: BrokerJobs = { ...tally.counts, jobs, pulled, pops, resume: scan.resume };
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(body)));
  });
}

function selectionIn(header: HeaderView): JobSelection {
  const [topic, state, msgId, key, error] = ['topic', 'state', 'msgId', 'key', 'error'].map((name) => header.get(name));
  if (state !== undefined && state !== 'running' && state !== 'waiting') {
    refuse(ResponseCode.INVALID_PARAMETER, 'state must be running or waiting');
  }
  return { topic, state, msgId, key, error };
}
