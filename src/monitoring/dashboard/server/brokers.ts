// Asks one broker of each group for its part of a page (see parts.ts), with the user's credentials. Groups that give
// no answer are returned by name, so that the page can say what it lacks.

import { SECOND_IP_FIELD } from '../../../auth/index.ts';
import { AdminRequests, ANSWER_MS, TIMEOUT_MS } from '../../../client/index.ts';
import { errorText, GantryError } from '../../../common/index.ts';
import { type Invoke, RemotingClient, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { BrokerGroup, Copy, Missing } from '../api.ts';
import type { SiteCall } from './call.ts';
import { userFields } from './changes.ts';
import { type Deployment, MAX_ANSWER_BYTES, withLoopback } from './deployment.ts';
import { mayHaveArrived, refuse } from './failures.ts';
import { type Input, Refusal } from './input.ts';
import { javaPart } from './java-parts.ts';
import type { Part, PartName, Parts } from './parts.ts';
import type { Topology } from './roster.ts';
import type { User } from './user.ts';

/** Each user has connections of their own, since a connection signs with one key. */
const MAX_CLIENTS = 32;
/** These parts are asked for every second, and are cheap. */
const QUICK: ReadonlySet<PartName> = new Set(['log', 'pulse']);
/**
 * A slave can supply these parts just as well as its master can. So the broker in this process is asked even if it is a
 * slave.
 */
const IN_EVERY_COPY: ReadonlySet<PartName> = new Set(['topic', 'messages', 'message', 'body']);
export const CHANGING: ReadonlySet<string> = new Set(['send', 'resend', 'move', 'cancel']);
const NO_PARTS = 'it is RocketMQ, of which the dashboard can only show a single topic or group';

export interface Answer<Value> {
  readonly name: string;
  /** The value for the `broker` of rows. It is undefined for the group of the broker in this process. */
  readonly label: string | undefined;
  readonly value: Value;
}

export interface Answers<Value> {
  /** There is at least one. */
  readonly answers: ReadonlyArray<Answer<Value>>;
  readonly missing: Missing[];
}

type Asking = Pick<SiteCall, 'input' | 'topology' | 'user'>;

export class Brokers {
  readonly #deployment: Deployment;
  readonly #own: Parts | undefined;
  /** The clients by their credentials, the least recently used first. */
  readonly #clients = new Map<string, RemotingClient>();

  constructor(deployment: Deployment, own: Parts | undefined) {
    this.#deployment = deployment;
    this.#own = own;
  }

  /** The name of the group that a request without `broker` means. */
  homeOf(topology: Topology): string | undefined {
    return this.#deployment.broker?.internals.config.brokerName ?? topology.groups[0]?.name;
  }

  labelOf(name: string): string | undefined {
    return name === this.#deployment.broker?.internals.config.brokerName ? undefined : name;
  }

  /** Asks the group that the request names as `broker`. @throws Refusal */
  async one<Name extends PartName>(call: Asking, part: Name): Promise<Answer<Part<Name>>> {
    const name = call.input.text('broker') ?? this.homeOf(call.topology);
    if (name === undefined) throw new Refusal(503, noBrokerText(call.topology));
    return (await this.all(call, part, { only: name })).answers[0]!;
  }

  /**
   * Asks all groups, or `only` one. A group that does not have what is asked for is left out.
   * @throws Refusal if no group has answered.
   */
  async all<Name extends PartName>(
    { input, topology, user }: Asking,
    part: Name,
    { only, inputFor }: { only?: string | undefined; inputFor?: (name: string) => Input } = {},
  ): Promise<Answers<Part<Name>>> {
    const groups = topology.groups.filter(({ name }) => name === (only ?? name));
    if (groups.length === 0) {
      throw only === undefined
        ? new Refusal(503, noBrokerText(topology))
        : new Refusal(404, 'There is no such broker.');
    }
    const answers: Array<Answer<Part<Name>>> = [];
    const missing = only === undefined ? unknownBrokers(topology) : [];
    const refusals: Refusal[] = [];
    const results = await Promise.allSettled(
      groups.map(async (group) => this.#ask(group, part, inputFor?.(group.name) ?? input, user)),
    );
    for (const [at, result] of results.entries()) {
      const { name } = groups[at]!;
      if (result.status === 'fulfilled') answers.push({ name, label: this.labelOf(name), value: result.value });
      else if (result.reason instanceof NoAnswer) missing.push({ broker: name, reason: result.reason.message });
      else if (result.reason instanceof Refusal) {
        refusals.push(result.reason);
        if (result.reason.status !== 404) missing.push({ broker: name, reason: result.reason.message });
      } else throw result.reason;
    }
    if (answers.length > 0) return { answers, missing };
    const refusal = refusals.find(({ status }) => status !== 404);
    if (refusal !== undefined) throw refusal;
    const absent = missing.map(({ broker, reason }) => `There is no answer from ${broker}: ${reason}.`);
    throw new Refusal(
      refusals.length > 0 ? 404 : 503,
      [...refusals.slice(0, 1).map(({ message }) => message), ...absent].join(' '),
    );
  }

  /** Asks one broker. @throws Refusal, which is a NoAnswer if the broker has not dealt with the request. */
  async at<Name extends PartName>(address: string, part: Name, input: Input, user: User): Promise<Part<Name>> {
    if (this.#isOwn(address)) return (await this.#own!.run(part, input, user)) as Part<Name>;
    const body = Buffer.from(JSON.stringify(input));
    const header = { part, visitorIp: user.ip };
    const response = await this.#clientOf(user)
      .invoke(address, RequestCode.GANTRY_DASHBOARD_PART, header, body, QUICK.has(part) ? ANSWER_MS : TIMEOUT_MS)
      .catch(CHANGING.has(part) ? (error) => (mayHaveArrived(error) ? refuse(error) : asRefusal(error)) : asRefusal);
    const { code, ext, remark = `it has answered with code ${code}` } = response;
    if (code === ResponseCode.SUCCESS) return JSON.parse(Buffer.from(response.body).toString());
    if (code === ResponseCode.NO_PERMISSION) throw new Refusal(403, remark);
    if (/^[45]\d\d$/.test(ext['status'] ?? '')) throw new Refusal(Number(ext['status']), remark);
    throw new NoAnswer(code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED ? NO_PARTS : remark);
  }

  /**
   * Sends requests in the user's name, and with the user's address, so that each broker checks the rights on the
   * messages and jobs that it finds. `onAnswer` is called after each answer.
   */
  requestsOf(user: User, onAnswer?: () => void): AdminRequests {
    const { broker } = this.#deployment;
    const remote: Invoke = (...request) => this.#clientOf(user).invoke(...request);
    const invoke = broker === undefined ? remote : withLoopback(broker, remote, user);
    return new AdminRequests(async (address, code, ext, ...rest) => {
      const sender = this.#isOwn(address) ? userFields(user) : { [SECOND_IP_FIELD]: user.caller?.sourceIp };
      const fields = { ...ext, ...sender };
      const response = await invoke(address, code, fields, ...rest);
      onAnswer?.();
      return response;
    });
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#clients.values(), (client) => client.close()));
  }

  #isOwn(address: string): boolean {
    return address === this.#deployment.broker?.address;
  }

  async #ask<Name extends PartName>(group: BrokerGroup, part: Name, input: Input, user: User): Promise<Part<Name>> {
    const all = answering(group);
    const able = all.filter(({ gantry }) => gantry);
    const own = group.copies.find(({ address }) => this.#isOwn(address));
    const chosen = (IN_EVERY_COPY.has(part) || able[0]?.role !== 'master' ? own : undefined) ?? able[0] ?? all[0];
    if (chosen === undefined) throw new NoAnswer(whySilent(group)!);
    const { address } = chosen;
    try {
      if (chosen.gantry !== false) return await this.at(address, part, input, user);
    } catch (error) {
      if (!(error instanceof NoAnswer && error.message === NO_PARTS)) throw error;
    }
    const requests = new AdminRequests((...request) => this.#clientOf(user).invoke(...request));
    const copies = group.copies.map((copy) => copy.address);
    const value = await javaPart({ requests, name: group.name, address, copies }, part, input, user).catch(asRefusal);
    if (value === undefined && CHANGING.has(part)) {
      throw new Refusal(501, `${group.name} runs RocketMQ, on which the dashboard cannot do this.`);
    }
    if (value === undefined) throw new NoAnswer(NO_PARTS);
    return value as Part<Name>;
  }

  #clientOf({ credentials }: User): RemotingClient {
    const { logger, findings, failStop, peerClock: clock, tls } = this.#deployment;
    const key = JSON.stringify(credentials ?? null);
    const client =
      this.#clients.get(key) ??
      new RemotingClient({
        clock,
        logger,
        findings,
        failStop,
        tls,
        credentials,
        limits: { frameLimit: MAX_ANSWER_BYTES },
      });
    this.#clients.delete(key);
    this.#clients.set(key, client);
    if (this.#clients.size > MAX_CLIENTS) {
      const [oldest, unused] = this.#clients.entries().next().value!;
      this.#clients.delete(oldest);
      void unused.close();
    }
    return client;
  }
}

/** Means that a broker gave no answer. The message is the reason, worded to follow "There is no answer from NAME:". */
export class NoAnswer extends Refusal {
  constructor(reason: string) {
    super(503, reason);
  }
}

function asRefusal(error: unknown): never {
  throw error instanceof GantryError ? new NoAnswer(errorText(error)) : error;
}

/** Returns the copies of a group that answer: the master first, and then the slaves, longest log first. */
export function answering({ copies }: BrokerGroup): Copy[] {
  const rank = ({ role }: Copy): number => ['master', 'slave', 'replaced'].indexOf(role);
  return copies
    .filter(({ error }) => error === undefined)
    .sort((a, b) => rank(a) - rank(b) || (b.logEnd ?? 0) - (a.logEnd ?? 0));
}

/** Returns the address of the best copy that answers in each group. */
export function servingAddresses({ groups }: Topology): string[] {
  return groups.flatMap((group) => answering(group)[0]?.address ?? []);
}

/** Returns the addresses of the masters that answer, and the groups without one. */
export function mastersOf(topology: Topology): { masters: string[]; missing: Missing[] } {
  const masters: string[] = [];
  const missing = silentGroups(topology);
  for (const group of topology.groups) {
    const [first] = answering(group);
    if (first?.role === 'master') masters.push(first.address);
    else if (first !== undefined) missing.push({ broker: group.name, reason: 'it has no master now' });
  }
  return { masters, missing };
}

/** Returns the groups in which no broker answers. */
export function silentGroups(topology: Topology): Missing[] {
  const silent = topology.groups.map((group) => ({ broker: group.name, reason: whySilent(group) }));
  return [...unknownBrokers(topology), ...silent.filter((one): one is Missing => one.reason !== undefined)];
}

/**
 * Keeps the first entry of each broker. Returns undefined if there are no entries, so that the key is left out of the
 * JSON.
 */
export function named(...lists: ReadonlyArray<readonly Missing[]>): Missing[] | undefined {
  const all = lists.flat().filter((one, at, flat) => flat.findIndex(({ broker }) => broker === one.broker) === at);
  return all.length > 0 ? all : undefined;
}

function whySilent({ copies }: BrokerGroup): string | undefined {
  return copies.every(({ error }) => error !== undefined) ? copies[0]!.error : undefined;
}

/** If no name server answers, there may be brokers that the dashboard has never heard of. */
function unknownBrokers({ nameServers }: Topology): Missing[] {
  if (nameServers.some(({ error }) => error === undefined)) return [];
  return nameServers
    .slice(0, 1)
    .map(({ address, error }) => ({ broker: `the name server ${address}`, reason: error! }));
}

function noBrokerText(topology: Topology): string {
  const [unknown] = unknownBrokers(topology);
  return unknown === undefined
    ? 'No broker has registered with the name servers.'
    : `No name server answers: ${unknown.reason}.`;
}
