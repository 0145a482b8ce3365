// Finds out whether a client can do its work now, by asking the servers that it needs.

import { errorText, is, type Rules, within } from '../../common/index.ts';
import {
  MASTER_ID,
  parseClusterInfo,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../remoting/index.ts';
import type { ClientInstance } from './client-instance.ts';

/** The options of `readiness`. */
export interface ReadinessOptions {
  /** A server that has not answered after this many ms counts as unreachable. The default is 900. */
  timeoutMs?: number;
  /** While the client is not ready, the call keeps checking for this many ms. The default is 0. */
  waitMs?: number;
}

/** Something that is wrong with a client. */
export interface ReadinessProblem {
  /** More codes may be added. */
  readonly code: 'not-running' | 'no-name-server' | 'no-route' | 'no-broker' | 'no-assignment' | 'stalled';
  /** The problem in English. The wording may change. */
  readonly text: string;
}

/** The result of `readiness`. */
export interface Readiness {
  /** Whether the client can send to, or consume from, each of its topics. */
  readonly ready: boolean;
  /** A ready client can have problems too, such as one unreachable broker of several, or a stalled handler. */
  readonly problems: readonly ReadinessProblem[];
}

/** Something that the client itself knows to be wrong. With a fatal problem it is not ready. */
export type OwnProblem = ReadinessProblem & { readonly isFatal: boolean };

/** What a client needs in order to be ready. */
export interface ReadinessNeeds {
  /** Without topics, a producer or consumer needs any master. An admin client, which has no list, needs none. */
  readonly topics?: readonly string[];
  /** Returns the addresses of the brokers that could serve the topic. */
  brokersOf?(topic: string): Promise<Array<string | undefined>>;
  /** Returns the addresses of the brokers that would create a missing topic at its first send. */
  creators?(): Promise<Array<string | undefined>>;
  own?(): OwnProblem[];
}

export const READINESS_RULES: Rules<ReadinessOptions> = { timeoutMs: is.number(1), waitMs: is.number(0) };
/** Kubernetes gives a probe one second by default. */
export const READINESS_TIMEOUT_MS = 900;

/** One check. All its requests share one deadline. */
export class ReadinessCheck {
  readonly #client: ClientInstance;
  readonly #timeoutMs: number;
  readonly #deadline: number;
  readonly #problems: ReadinessProblem[] = [];
  readonly #probes = new Map<string, Promise<boolean>>();

  constructor(client: ClientInstance, timeoutMs: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.#deadline = client.clock.monotonic() + timeoutMs;
  }

  /** A client that knows its routes goes on working without a name server, so it stays ready. It never rejects. */
  async run(needs: ReadinessNeeds): Promise<Readiness> {
    const { topics } = needs;
    const [hasNameServer, ...served] = await Promise.all([
      this.#askNameServer(topics?.length === 0),
      ...(topics ?? []).map((topic) => this.#isServed(topic, needs)),
    ]);
    const isConnected = topics?.length ? served.every(Boolean) : hasNameServer;
    const own = (needs.own?.() ?? []).filter(({ isFatal }) => isConnected || !isFatal);
    return {
      ready: isConnected && !own.some(({ isFatal }) => isFatal),
      problems: [...this.#problems, ...own.map(({ code, text }) => ({ code, text }))],
    };
  }

  /** Returns whether a name server answers, or with `needsBroker`, whether any master does. */
  async #askNameServer(needsBroker: boolean): Promise<boolean> {
    const client = this.#client;
    const known = needsBroker && client.isRunning ? client.routes.brokerAddresses(true) : [];
    const anyKnown = this.#anyAnswers(known);
    const response = await this.#attempt('no-name-server', 'no name server answers', () =>
      client.nameServers.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, null, null),
    );
    if (known.length > 0) return anyKnown;
    // A user who may not list the brokers can still send.
    if (!needsBroker || response?.code !== ResponseCode.SUCCESS) return response !== undefined;
    const masters = await this.#attempt('no-broker', 'the brokers are not known', async () => mastersIn(response));
    return masters !== undefined && this.#anyAnswers(masters);
  }

  async #isServed(topic: string, needs: ReadinessNeeds): Promise<boolean> {
    const addresses = await this.#attempt('no-route', `${topic} has no route`, async () => {
      const found = (await needs.brokersOf!(topic)).filter((address) => address !== undefined);
      if (found.length > 0) return found;
      // A missing topic that a send would create must not block readiness: a service gets no request, and so sends
      // nothing, before it is ready.
      const isMissing = this.#client.routes.get(topic) === undefined;
      const creators = ((isMissing && (await needs.creators?.())) || []).filter((address) => address !== undefined);
      if (creators.length === 0) throw new Error('the topic does not exist, or none of its brokers is running');
      this.#problems.push({ code: 'no-route', text: `${topic} has no route yet; the first send creates the topic` });
      return creators;
    });
    return addresses !== undefined && this.#anyAnswers(addresses);
  }

  async #anyAnswers(addresses: readonly string[]): Promise<boolean> {
    const probes = addresses.map((address) => this.#probes.getOrInsertComputed(address, () => this.#answers(address)));
    return (await Promise.all(probes)).includes(true);
  }

  /** A heartbeat also shows whether the broker accepts the client's credentials. */
  async #answers(address: string): Promise<boolean> {
    const answered = await this.#attempt('no-broker', `the broker at ${address} cannot be used`, async () => {
      const { code, remark } = await this.#client.probe(address, this.#timeoutMs);
      if (code !== ResponseCode.SUCCESS) throw new Error(`it answers ${code}: ${remark ?? ''}`);
      return true;
    });
    return answered === true;
  }

  /** Returns the result of `work`. If that fails or is late, it notes a problem and returns undefined. */
  async #attempt<T>(code: ReadinessProblem['code'], what: string, work: () => Promise<T>): Promise<T | undefined> {
    const { clock } = this.#client;
    let reason = `no answer within ${this.#timeoutMs} ms`;
    try {
      const result = await within(clock, Math.max(0, this.#deadline - clock.monotonic()), work(), undefined);
      if (result !== undefined) return result;
    } catch (error) {
      reason = errorText(error);
    }
    this.#problems.push({ code, text: `${what}: ${reason}` });
    return undefined;
  }
}

function mastersIn({ body }: RemotingResponse): string[] {
  const brokers = Object.values(parseClusterInfo(parseJson(body)).brokers);
  const masters = brokers.flatMap(({ brokerAddrs }) => brokerAddrs[MASTER_ID] ?? []);
  if (masters.length === 0) throw new Error('the name server lists no master');
  return masters;
}
