// Routes each HTTP request to a file of the page or a function of the API.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { errorText } from '../../../common/index.ts';
import { plainIp } from '../../../remoting/index.ts';
import type { ProgressLine, Reads, Writes } from '../api.ts';
import { Brokers } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { deadLetters } from './cluster-dead-letters.ts';
import { body, message, messages, send } from './cluster-messages.ts';
import { ClusterView } from './cluster-view.ts';
import { waiting } from './cluster-waiting.ts';
import type { DashboardOptions } from './dashboard.ts';
import { deploymentOf } from './deployment.ts';
import { events } from './events.ts';
import { setOrder } from './group-order.ts';
import { checkHost, checkOrigin, isLocal, readJson, SAFE_HEADERS } from './http-rules.ts';
import { Input, Refusal } from './input.ts';
import { changeGroupJobs, jobs } from './jobs.ts';
import { Logins } from './logins.ts';
import { cluster, overview, session } from './overview.ts';
import { PageFiles } from './page-files.ts';
import { type Part, type PartName, Parts } from './parts.ts';
import { quotas, setQuota } from './quotas.ts';
import type { RateHistory } from './rate-history.ts';
import { reset } from './reset.ts';
import { Roster } from './roster.ts';
import { searchText } from './text-search.ts';
import { User } from './user.ts';
import { group, groups, topic, topics } from './views.ts';

type Handlers<Answers> = { [Name in keyof Answers]: (call: SiteCall) => Promise<Answers[Name]> };

const READS: Handlers<Omit<Reads, 'session'>> = {
  overview,
  cluster,
  topics,
  topic,
  groups,
  group,
  jobs,
  messages,
  search: searchText,
  message,
  body,
  waiting,
  deadLetters,
  quotas,
  events,
};
const CHANGES: Handlers<Omit<Writes, 'login' | 'logout'>> = {
  send,
  reset,
  changeJobs: changeGroupJobs,
  setOrder,
  setQuota,
  resend: atOneBroker('resend'),
  move: atOneBroker('move'),
  cancel: atOneBroker('cancel'),
};
const MAX_LOGIN_BYTES = 4096;
const MAX_CHANGE_BYTES = 1024 * 1024;
const MAX_RUNNING_REQUESTS = 32;
const TIMEOUT_MS = 30_000;
const JSON_LINES = 'application/x-ndjson';

export class Site {
  readonly #options: DashboardOptions;
  readonly #shared: Pick<SiteCall, 'brokers' | 'cluster' | 'deployment' | 'snapshots'>;
  readonly #roster: Roster;
  readonly #logins: Logins;
  readonly #files = new PageFiles();
  readonly #http: Server;
  #running = 0;

  /** `history` is the rate history of the broker in this process, if there is one. */
  constructor(options: DashboardOptions, history: RateHistory | undefined) {
    const { broker, clock, password } = options;
    const deployment = deploymentOf(options);
    const own = broker && history && new Parts(broker, clock, history);
    const view = new ClusterView(deployment, clock);
    this.#options = options;
    this.#shared = { brokers: new Brokers(deployment, own), cluster: view, deployment, snapshots: own?.snapshots };
    this.#roster = new Roster(deployment, clock, () => view.forget());
    this.#logins = new Logins({ access: deployment.access, clock, password });
    this.#http = createServer(
      { headersTimeout: TIMEOUT_MS, requestTimeout: TIMEOUT_MS },
      (request, response) => void this.#answer(request, response),
    );
    this.#http.timeout = TIMEOUT_MS;
    // Node enforces the time limits of requests only after this event.
    this.#http.emit('listening');
  }

  serve(socket: Socket): void {
    this.#http.emit('connection', socket);
  }

  async close(): Promise<void> {
    this.#http.close();
    await Promise.all([this.#shared.brokers.close(), this.#shared.deployment.close()]);
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(SAFE_HEADERS)) response.setHeader(name, value);
    try {
      checkHost(request.headers, this.#options.hostNames);
      if (!['GET', 'HEAD', 'POST'].includes(request.method!)) throw new Refusal(405, 'Use GET or POST.');
      const path = request.url!.split('?', 1)[0]!;
      if (!path.startsWith('/api/')) return await this.#files.send(path, request, response);
      checkOrigin(request.headers);
      const report: SiteCall['report'] = (progress) => {
        if (request.headers.accept !== JSON_LINES) return false;
        sendProgress(response, { progress });
        return true;
      };
      const gone = new AbortController();
      response.once('close', () => gone.abort());
      const link = { report, signal: gone.signal };
      const query = request.url!.slice(path.length);
      sendJson(response, 200, await this.#api(path.slice('/api/'.length), query, request, link));
    } catch (error) {
      if (error instanceof Refusal) return sendFailure(response, error.status, error.message);
      this.#options.logger.error(`the dashboard could not answer: ${errorText(error)}`);
      sendFailure(response, 500, 'That failed. The log of the broker says why.');
    }
  }

  async #api(
    name: string,
    query: string,
    request: IncomingMessage,
    link: Pick<SiteCall, 'report' | 'signal'>,
  ): Promise<unknown> {
    const { deployment } = this.#shared;
    const token = String(request.headers['x-gantry-token'] ?? '');
    const { remoteAddress = '0.0.0.0', remotePort: port = 0 } = request.socket;
    const user = new User(deployment.access, await this.#logins.loginOf(token), {
      ip: plainIp(remoteAddress),
      port,
      isLocal: isLocal(request),
    });
    if (request.method !== 'POST') {
      if (name === 'session') return session({ deployment, user });
      if (!user.mayRead) throw new Refusal(401, 'Please log in.');
      return this.#run(READS, name, { ...link, user, input: new Input(new URLSearchParams(query)) });
    }
    if (name === 'login') {
      return { token: await this.#logins.logIn(await readJson(request, MAX_LOGIN_BYTES), user.ip) };
    }
    if (user.name === undefined) throw new Refusal(401, 'Please log in.');
    if (name === 'logout') return this.#logins.logOut(token);
    const answer = await this.#run(CHANGES, name, {
      ...link,
      user,
      input: await readJson(request, MAX_CHANGE_BYTES),
    });
    this.#shared.snapshots?.forget();
    this.#shared.cluster.forget();
    return answer;
  }

  async #run(
    handlers: Record<string, (call: SiteCall) => unknown>,
    name: string,
    own: Pick<SiteCall, 'input' | 'report' | 'signal' | 'user'>,
  ): Promise<unknown> {
    if (!Object.hasOwn(handlers, name)) throw new Refusal(404, 'The API has no such request.');
    if (this.#running >= MAX_RUNNING_REQUESTS) throw new Refusal(503, 'The dashboard is busy. Try again.');
    this.#running++;
    try {
      return await handlers[name]!({ ...this.#shared, ...own, topology: await this.#roster.get() });
    } finally {
      this.#running--;
    }
  }
}

function atOneBroker<Name extends PartName>(part: Name): (call: SiteCall) => Promise<Part<Name>> {
  return async (call): Promise<Part<Name>> => (await call.brokers.one(call, part)).value;
}

function sendProgress(response: ServerResponse, line: ProgressLine): void {
  if (!response.headersSent) {
    // Without the last header, nginx would hold the lines back until the end.
    response.writeHead(200, { 'content-type': JSON_LINES, 'cache-control': 'no-store', 'x-accel-buffering': 'no' });
  }
  response.write(`${JSON.stringify(line)}\n`);
}

function sendFailure(response: ServerResponse, status: number, error: string): void {
  sendJson(response, status, response.headersSent ? { error, status } : { error });
}

function sendJson(response: ServerResponse, status: number, value: unknown): void {
  const text = JSON.stringify(value ?? {});
  if (!response.headersSent) {
    response.writeHead(status, { 'content-type': 'application/json; charset=utf-8', 'cache-control': 'no-store' });
  }
  response.end(text);
}
