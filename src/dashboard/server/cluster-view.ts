// Shows the rest of the cluster as this broker sees it: the progress of groups on the other brokers, and what `gantry
// doctor` finds there. The others are asked with this broker's inner credentials, and only while somebody has the page
// open.

import type { Broker, GroupSnapshot } from '../../broker/index.ts';
import { type Clock, errorText } from '../../common/index.ts';
import { hostBytes, LanguageCode, MQ_VERSION } from '../../remoting/index.ts';
import {
  AdminRequests,
  ANSWER_MS,
  type BrokerGroups,
  clusterLag,
  diagnoseCluster,
  type Invoke,
  memberSubject,
  mergeGroups,
  type Survey,
  surveyCluster,
} from '../../survey/index.ts';
import type { Problem } from '../api.ts';
import { Cached } from './cached.ts';

export interface ClusterState {
  /** The brokers that answered, one for each broker name. Empty if only this broker's own figures are known. */
  readonly brokers: ReadonlyArray<Omit<BrokerGroups, 'groups'>>;
  /** Each group's figures are summed over those brokers. */
  readonly groups: GroupSnapshot[];
  /** The problems that this broker finds in itself are left out. */
  readonly problems: readonly Problem[];
}

/** A server that does not answer must not hold up the page. After this time the page gets what was known before. */
const MAX_WAIT_MS = 1000;
const ALONE: ClusterState = { brokers: [], groups: [], problems: [] };

export class ClusterView {
  readonly #broker: Broker;
  readonly #clock: Clock;
  readonly #requests: AdminRequests;
  readonly #state: Cached<ClusterState>;
  #latest = ALONE;

  constructor(broker: Broker, clock: Clock) {
    this.#broker = broker;
    this.#clock = clock;
    this.#requests = new AdminRequests(withLoopback(broker, broker.context.reach.invoke));
    this.#state = new Cached(clock, async () => {
      this.#latest = await this.#survey().then((survey) => this.#stateOf(survey), failedState);
      return this.#latest;
    });
  }

  get(): Promise<ClusterState> {
    return new Promise((resolve) => {
      const timer = this.#clock.after(MAX_WAIT_MS, () => resolve(this.#latest));
      void this.#state.get().then((state) => {
        timer.cancel();
        resolve(state);
      });
    });
  }

  forget(): void {
    this.#state.forget();
  }

  /** Asks each of `brokers` for one group with all its queues. @throws GantryError if one of them does not answer. */
  group(brokers: ClusterState['brokers'], name: string): Promise<BrokerGroups[]> {
    return clusterLag(this.#requests.within(ANSWER_MS), brokers, this.#broker.context.clock.now(), name);
  }

  #survey(): Promise<Survey> {
    const { brokerAddress, clock, reach } = this.#broker.context;
    const nameServers = reach.nameServers();
    const start = nameServers.length > 0 ? { nameServers } : { broker: brokerAddress };
    return surveyCluster({ requests: this.#requests, clock, start });
  }

  #stateOf(survey: Survey): ClusterState {
    const { brokerAddress } = this.#broker.context;
    const own = survey.members.find(({ address }) => address === brokerAddress);
    const problems = diagnoseCluster(survey).flatMap(({ subject, findings }) => {
      if (own !== undefined && subject === memberSubject(own))
        return findings.filter((finding) => !own.report?.findings.includes(finding));
      // The page shows only this broker's watermarks, so the findings of other servers lose their link to a watermark.
      return findings.map(({ watermark: _, ...finding }) => ({ ...finding, place: subject }));
    });
    if (survey.lag.every(({ address }) => address === brokerAddress)) return { ...ALONE, problems };
    const brokers = survey.lag.map(({ address, brokerName }) => ({ address, brokerName }));
    return { brokers, groups: mergeGroups(survey.lag), problems };
  }
}

function failedState(error: unknown): ClusterState {
  const text = `The other brokers cannot be found, so the figures are only this broker's: ${errorText(error)}.`;
  const advice = 'Check the name servers.';
  return { ...ALONE, problems: [{ id: 'no-report', severity: 'warning', figures: {}, text, advice }] };
}

/** Hands requests for this broker's own address to it directly, because that address may be unreachable from here. */
export function withLoopback(broker: Pick<Broker, 'connectLoopback' | 'context'>, invoke: Invoke): Invoke {
  const { brokerAddress } = broker.context;
  return (address, code, ext, body, timeoutMs) => {
    if (address !== brokerAddress) return invoke(address, code, ext, body, timeoutMs);
    const channel = broker.connectLoopback({
      remoteAddress: '127.0.0.1:0',
      remoteHost: hostBytes('127.0.0.1', 0),
      localAddress: brokerAddress,
      languageCode: LanguageCode.HTTP,
      version: MQ_VERSION,
      asked: () => undefined,
    });
    return channel.ask(code, ext, body ?? undefined).finally(() => channel.close());
  };
}
