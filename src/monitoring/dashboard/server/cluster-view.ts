// Surveys the cluster for facts that are costly to get: the progress of groups on all brokers, and what `gantry doctor`
// finds. The servers are asked with the inner credentials, and only while somebody has the page open.

import type { GroupSnapshot } from '../../../broker/index.ts';
import { type Clock, errorText, withRunbook } from '../../../common/index.ts';
import { diagnoseCluster, memberSubject, mergeGroups, type Survey, surveyCluster } from '../../survey/index.ts';
import type { Problem } from '../api.ts';
import type { Deployment } from './deployment.ts';
import { Latest } from './latest.ts';

export interface ClusterState {
  /** It is undefined until the first survey has ended. */
  readonly examinedAt: number | undefined;
  /**
   * The names of the broker groups that `groups` covers. It is empty if the survey covered only the broker in this
   * process.
   */
  readonly covered: readonly string[];
  /** Each consumer group's statistics are summed over those brokers. */
  readonly groups: GroupSnapshot[];
  /** Says why a broker group that answers is not covered. */
  readonly gap: string;
  /** `foundBy` is the address of a broker that has found the problem in itself. */
  readonly problems: ReadonlyArray<{ problem: Problem; foundBy?: string | undefined }>;
}

const NOT_YET = 'it has not told of its consumers yet';
const NOTHING: ClusterState = { examinedAt: undefined, covered: [], groups: [], gap: NOT_YET, problems: [] };

export class ClusterView extends Latest<ClusterState> {
  constructor(deployment: Deployment, clock: Clock) {
    const examine = async (): Promise<ClusterState> => {
      const nameServers = deployment.nameServers();
      const start =
        nameServers.length > 0 || deployment.broker === undefined
          ? { nameServers }
          : { broker: deployment.broker.address };
      const surveyClock = deployment.broker?.internals.clock ?? deployment.peerClock;
      const state = await surveyCluster({ requests: deployment.requests, clock: surveyClock, start }).then(
        (survey) => stateOf(survey, deployment),
        failedState,
      );
      return { ...state, examinedAt: deployment.now() };
    };
    super(clock, examine, { first: NOTHING });
  }
}

function stateOf(survey: Survey, { broker }: Deployment): ClusterState {
  const problems = diagnoseCluster(survey).flatMap(({ subject, findings }) => {
    const member = survey.members.find((one) => memberSubject(one) === subject);
    const place = member !== undefined && member.address === broker?.address ? {} : { place: subject };
    return findings.map((finding) => {
      // The finding's watermark is dropped, because the page would highlight it in the log on display, which may be
      // another broker's log. The broker on display reports its own findings directly, with their watermarks.
      const { watermark: _, ...problem } = finding;
      return {
        problem: withRunbook({ ...problem, ...place }),
        foundBy: member?.report?.findings.includes(finding) ? member.address : undefined,
      };
    });
  });
  const state = { ...NOTHING, problems, gap: survey.lagError ?? NOT_YET };
  if (survey.lag.every(({ address }) => address === broker?.address)) return state;
  return { ...state, covered: survey.lag.map(({ brokerName }) => brokerName), groups: mergeGroups(survey.lag) };
}

function failedState(error: unknown): ClusterState {
  const text = `The brokers cannot be found, so the cluster is not examined: ${errorText(error)}.`;
  const problem: Problem = withRunbook({
    id: 'no-report',
    severity: 'warning',
    figures: {},
    text,
    advice: 'Check the name servers.',
  });
  return { ...NOTHING, gap: errorText(error), problems: [{ problem }] };
}
