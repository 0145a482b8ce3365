// Routes each HTTP request to a file of the page or a function of the API.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { errorText } from '../../common/index.ts';
import type { Reads, Writes } from '../api.ts';
import type { Call } from './call.ts';
import { send } from './changes.ts';
import type { DashboardOptions } from './dashboard.ts';
import { resend } from './dead-letters.ts';
import { checkHost, checkOrigin, readJson, SAFE_HEADERS } from './http-rules.ts';
import { Input, Refusal } from './input.ts';
import { Logins } from './logins.ts';
import { body, message } from './message-detail.ts';
import { messages } from './message-search.ts';
import { PageFiles } from './page-files.ts';
import type { RateHistory } from './rate-history.ts';
import { reset } from './reset.ts';
import { Snapshots } from './snapshots.ts';
import { group, groups, overview, session, topic, topics } from './views.ts';
import { Visitor } from './visitor.ts';
import { waiting } from './waiting.ts';

type Handlers<Answers> = { [Name in keyof Answers]: (call: Call) => Answers[Name] | Promise<Answers[Name]> };

const READS: Handlers<Reads> = { session, overview, topics, topic, groups, group, messages, message, body, waiting };
const CHANGES: Handlers<Omit<Writes, 'login' | 'logout'>> = { send, resend, reset };
const MAX_LOGIN_BYTES = 4096;
const MAX_CHANGE_BYTES = 1024 * 1024;
const MAX_RUNNING_REQUESTS = 32;
const TIMEOUT_MS = 30_000;

export class Site {
  readonly #options: DashboardOptions;
  readonly #history: RateHistory;
  readonly #snapshots: Snapshots;
  readonly #logins: Logins;
  readonly #files = new PageFiles();
  readonly #http: Server;
  #running = 0;

  constructor(options: DashboardOptions, history: RateHistory) {
    this.#options = options;
    this.#history = history;
    this.#snapshots = new Snapshots(options.broker, options.clock);
    this.#logins = new Logins(options);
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

  close(): void {
    this.#http.close();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(SAFE_HEADERS)) response.setHeader(name, value);
    try {
      checkHost(request.headers, this.#options.hostNames);
      if (!['GET', 'HEAD', 'POST'].includes(request.method!)) throw new Refusal(405, 'Use GET or POST.');
      const path = request.url!.split('?', 1)[0]!;
      if (!path.startsWith('/api/')) return await this.#files.send(path, request, response);
      checkOrigin(request.headers);
      sendJson(response, 200, await this.#api(path.slice('/api/'.length), request.url!.slice(path.length), request));
    } catch (error) {
      if (error instanceof Refusal) return sendJson(response, error.status, { error: error.message });
      this.#options.logger.error(`the dashboard could not answer: ${errorText(error)}`);
      sendJson(response, 500, { error: 'That failed. The log of the broker says why.' });
    }
  }

  async #api(name: string, query: string, request: IncomingMessage): Promise<unknown> {
    const { broker } = this.#options;
    const token = String(request.headers['x-gantry-token'] ?? '');
    const visitor = new Visitor(broker, this.#logins.loginOf(token), request.socket);
    const call = { broker, context: broker.context, visitor, snapshots: this.#snapshots, history: this.#history };
    if (request.method !== 'POST') {
      if (name !== 'session' && !visitor.mayRead) throw new Refusal(401, 'Please log in.');
      return this.#run(READS, name, { ...call, input: new Input(new URLSearchParams(query)) });
    }
    if (name === 'login') return { token: this.#logins.logIn(await readJson(request, MAX_LOGIN_BYTES), visitor.ip) };
    if (visitor.user === undefined) throw new Refusal(401, 'Please log in.');
    if (name === 'logout') return this.#logins.logOut(token);
    const answer = await this.#run(CHANGES, name, { ...call, input: await readJson(request, MAX_CHANGE_BYTES) });
    this.#snapshots.forget();
    return answer;
  }

  async #run(handlers: Record<string, (call: Call) => unknown>, name: string, call: Call): Promise<unknown> {
    if (!Object.hasOwn(handlers, name)) throw new Refusal(404, 'The API has no such request.');
    if (this.#running >= MAX_RUNNING_REQUESTS) throw new Refusal(503, 'The dashboard is busy. Try again.');
    this.#running++;
    try {
      return await handlers[name]!(call);
    } finally {
      this.#running--;
    }
  }
}

function sendJson(response: ServerResponse, status: number, value: unknown): void {
  const text = JSON.stringify(value ?? {});
  response
    .writeHead(status, { 'content-type': 'application/json; charset=utf-8', 'cache-control': 'no-store' })
    .end(text);
}
