// Says what is wrong with a cluster, from its survey alone.

import type { Finding } from '../../broker/index.ts';
import {
  type Build,
  bytesText,
  countOf,
  durationText,
  firstFindings,
  NOT_READ_MS,
  namesDenial,
  shellWord,
} from '../../common/index.ts';
import { checksIn } from '../../protocol/index.ts';
import { expiryFinding } from '../../remoting/index.ts';
import { byKey, mergeGroups } from './cluster-lag.ts';
import { groupFindings, pairOfVoters, spareText } from './group-checks.ts';
import { identityFindings } from './identity-checks.ts';
import { missingTopics } from './missing-topics.ts';
import { adviceFor } from './silence.ts';
import { splitKeys } from './split-keys.ts';
import {
  advertised,
  CATCH_UP_MS,
  type CertificateState,
  type ControllerGroup,
  isRefused,
  type MemberState,
  type Survey,
} from './survey.ts';

/** What is wrong with one server, or with a group of them. */
export interface Diagnosis {
  readonly subject: string;
  /** What a broker runs. */
  readonly build?: Build | undefined;
  readonly findings: readonly Finding[];
}

const SET_ADDRESS = 'brokerIP1 or --advertise to an address that clients can reach.';
const LOOPBACK = /^(127\.|localhost\b|::1$|\[::1\])/;
const MAX_UNREAD_FINDINGS = 10;
/** The advice of these would mislead, if the reason is that another broker has the id. */
const FOLLOW_FROM_REFUSAL: readonly string[] = ['replica-behind', 'no-master', 'not-registered'];

/** Every broker has an entry. Broker groups, controllers and name servers follow, but only those with findings. */
export function diagnoseCluster(survey: Survey): Diagnosis[] {
  const groups = byKey(survey.members, ({ brokerName }) => brokerName);
  const others: Diagnosis[] = [
    ...groups.map((members) => ({
      subject: `broker group ${members[0]!.brokerName}`,
      findings: groupFindings(survey, members),
    })),
    ...survey.controllers.map((group) => ({
      subject: `controllers of ${group.brokerNames.join(', ')}`,
      findings: [
        ...controllerFindings(group),
        ...unsigned(survey, 'controller', group.members),
        ...expiring('controller', group.members),
      ],
    })),
    {
      subject: 'name servers',
      findings: [
        ...nameServerFindings(survey),
        ...unsigned(survey, 'name server', survey.nameServers),
        ...expiring('name server', survey.nameServers),
      ],
    },
    { subject: 'topics', findings: missingTopics(survey) },
    { subject: 'definitions', findings: survey.definitions ?? [] },
    { subject: 'names and addresses of brokers', findings: identityFindings(survey) },
    { subject: 'stopped brokers', findings: [...stoppedGroups(survey)] },
    {
      subject: 'consumer groups',
      findings: firstFindings([...splitKeys(survey), ...untouchedTopics(survey)], MAX_UNREAD_FINDINGS),
    },
  ];
  const brokers = groups.flat().map((member) => ({
    subject: memberSubject(member),
    build: member.report?.broker.build,
    findings: [...memberFindings(survey, member), ...(member.report?.findings ?? [])].filter(
      ({ id }) => !(isRefused(member) && FOLLOW_FROM_REFUSAL.includes(id)),
    ),
  }));
  return [...brokers, ...others.filter(({ findings }) => findings.length > 0)];
}

export function memberSubject({ brokerName, address }: Pick<MemberState, 'brokerName' | 'address'>): string {
  return brokerName === '' ? address : `${brokerName} at ${address}`;
}

/** Finds the problems that a broker can't see in itself. */
function* memberFindings(survey: Survey, member: MemberState): Iterable<Finding> {
  const { address, deadAddress, error, missingBytes: bytes, report } = member;
  if (error !== undefined) return yield silentMember(survey, member, error);
  if (deadAddress !== undefined) {
    const text = `Clients are told to connect to ${deadAddress}, but from here the broker cannot be reached there.`;
    yield {
      id: 'wrong-address',
      severity: 'error',
      figures: { address: deadAddress },
      text,
      advice: `Set ${SET_ADDRESS}`,
    };
  }
  if (bytes !== undefined) {
    yield {
      id: 'replica-behind',
      severity: 'warning',
      figures: { address, bytes },
      text:
        `This slave is lagging: it still lacks ${bytesText(bytes)} of the CommitLog ` +
        `that its master had ${durationText(CATCH_UP_MS)} earlier.`,
      advice: 'If the gap does not shrink, check its disk, and the network to the master.',
    };
  }
  for (const { address: slave, brokerName, surplusBytes } of member.isMaster ? survey.members : []) {
    if (brokerName !== member.brokerName || surplusBytes === undefined) continue;
    yield {
      id: 'master-behind-slave',
      severity: 'error',
      figures: { address: slave, bytes: surplusBytes },
      text:
        `The slave ${slave} has ${bytesText(surplusBytes)} more CommitLog than this ` +
        'master, and may be the only broker that has those messages.',
      advice:
        "Keep the slave's store. If this master was started on an empty or restored store, stop the " +
        'master, export the messages that it has stored since, and start it on an empty store while that ' +
        'slave runs. The master then copies the CommitLog back from the slave.',
    };
  }
  if (member.missingOld !== undefined) yield incompleteMember(member, member.missingOld);
  if (report === undefined) {
    yield {
      id: 'no-report',
      severity: 'note',
      figures: {},
      text: 'Only the role and the CommitLog offsets of this broker can be ' + 'examined from here: it is RocketMQ.',
      advice: 'Run "gantry doctor DIRECTORY" on its store.',
    };
  }
}

function incompleteMember(member: MemberState, { bytes, holder }: { bytes: number; holder: string }): Finding {
  const { address, brokerName, isMaster, settings } = member;
  // DLedger replicates only its entries, and not the CommitLog from before an upgrade in place.
  const refill =
    settings.get('enableDLegerCommitLog') === 'true'
      ? `stop this member and empty its store. If ${holder} has files in its folder commitlog, copy that folder ` +
        'into the empty store, because DLedger does not replicate those files. ' +
        'Then start this member.'
      : "stop this member, and start it with an empty store and without syncFromLastFile; a Java slave needs a copy of the master's store.";
  return {
    id: 'replica-incomplete',
    severity: isMaster ? 'error' : 'warning',
    figures: { address, bytes, holder },
    text:
      `This ${isMaster ? 'master' : 'slave'} lacks the oldest ${bytesText(bytes)} of the ` +
      `CommitLog that ${holder} has. Whenever this broker is the master, consumers skip those ` +
      'messages, and the timed messages among them are not delivered.',
    advice: isMaster
      ? `Keep the store of ${holder}, and make it the master: run "gantry cluster handover -b ` +
        `${shellWord(brokerName)} --to ${holder} --yes", or promote it if roles are fixed. ` +
        'Then use "gantry reset" to rewind the groups that have skipped messages. ' +
        'Old timed messages that were due meanwhile must be sent again, except those from before an ' +
        'upgrade to DLedger.'
      : `While ${holder} is the master, ${refill} Or wait until the old files expire.`,
  };
}

/** A broker group that has left gracefully may have been retired, so this is only a note. */
function* stoppedGroups({ members, nameServers }: Survey): Iterable<Finding> {
  const names = new Set(nameServers.flatMap(({ routes }) => routes?.stopped ?? []).map(({ brokerName }) => brokerName));
  for (const { brokerName } of members) names.delete(brokerName);
  for (const brokerName of names) {
    yield {
      id: 'group-stopped',
      severity: 'note',
      figures: { brokerName },
      text: `${brokerName} was shut down gracefully within the last day. Nobody can read its messages.`,
      advice: 'Start it, unless it was retired.',
    };
  }
}

function silentMember({ controllers, nameServers }: Survey, member: MemberState, reason: string): Finding {
  const isAt = ({ address }: { address: string }): boolean => address === advertised(member);
  const isReplica = controllers.some(({ brokerNames }) => brokerNames.includes(member.brokerName));
  const isLost = nameServers.some(({ routes }) => routes?.lost.some(isAt));
  if (member.silence === 'incompatible') {
    const figures = { reason, state: member.silence };
    return {
      id: 'no-report',
      severity: 'error',
      figures,
      text: `${reason}.`,
      advice: adviceFor(member.silence, reason, ''),
    };
  }
  if (nameServers.some(({ routes }) => routes?.brokers.some(isAt)) || !(isLost || isReplica)) {
    return {
      id: 'no-report',
      severity: 'error',
      figures: { reason, state: member.silence },
      text: `The broker did not return its health report: ${reason}.`,
      advice: namesDenial(reason ?? '')
        ? adviceFor(member.silence!, reason, '')
        : 'If the broker accepts connections but does not answer even with a longer --timeout, it hangs: run ' +
          '"gantry profile" on its machine. If it denies access, set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY. ' +
          `If it accepts no connection, check the network from here, or set its ${SET_ADDRESS}`,
    };
  }
  return {
    id: 'member-missing',
    severity: 'warning',
    figures: { reason, state: member.silence },
    text:
      `${isReplica ? 'The controller lists this broker as a replica' : 'This broker left without a graceful shutdown'}, ` +
      `and it does not answer: ${reason}.`,
    advice: adviceFor(
      member.silence!,
      reason,
      isReplica
        ? 'If it is gone for good, remove it with "gantry replicas delete".'
        : 'If it is gone for good, the name servers forget it after a day, or at their restart.',
    ),
  };
}

function* controllerFindings({ members, sets }: ControllerGroup): Iterable<Finding> {
  const absent = members.filter(
    ({ error, knowsLeader }) => error !== undefined || (sets !== undefined && !knowsLeader),
  );
  const size = Math.max(members.length, ...members.map(({ peers }) => peers.length));
  const hidden = members.filter(({ silence }) => silence !== undefined && silence !== 'absent');
  // A leader needs a quorum, and a controller that is down or knows no leader is no part of it.
  const mayFollow = hidden.length + members.filter(({ knowsLeader }) => knowsLeader).length;
  const mayHaveLeader = members.some(({ isLeader }) => isLeader) || (hidden.length > 0 && mayFollow > size / 2);
  if (sets === undefined && mayHaveLeader) {
    yield {
      id: 'no-report',
      severity: 'error',
      figures: {},
      text:
        'No controller leader answers this command, so it is unknown whether ' +
        'the controllers could replace a failed master.',
      advice: "Run the command again with a longer --timeout, or on one of the controllers' machines.",
    };
  } else if (sets === undefined) {
    yield {
      id: 'no-controller',
      severity: 'error',
      figures: {},
      text: 'The controllers have no leader, so a failed master cannot be replaced, and sends stop if a slave fails.',
      advice: members.some(({ silence }) => silence === 'absent')
        ? 'Start the controllers that are down, until a quorum runs.'
        : 'Check the machines of the controllers, and the network between them.',
    };
  }
  const ifGone = 'If it is gone for good, replace it (docs/operate/cluster-changes.md).';
  const voters = members.find(({ isLeader }) => isLeader)?.peers.length || size;
  const ifLeaderless =
    voters < size
      ? 'If "gantry controllers" shows it as not a member, add it with "gantry controllers add".'
      : 'Check the network between it and the other controllers.';
  for (const { address, error, silence } of absent) {
    // What a controller that can't be asked from here does for its group is unknown.
    const isOut = silence === undefined || silence === 'absent';
    const isSpareKnown =
      size > 1 && voters === size && isOut && (hidden.length === 0 || absent.length - hidden.length >= size / 2);
    const state = error === undefined ? 'knows no leader' : `does not answer: ${error}`;
    yield {
      id: 'member-missing',
      severity: 'warning',
      figures: { address, reason: error, state: silence },
      text: `The controller ${address} ${state}.${isSpareKnown ? ` ${spareText(size, absent.length - hidden.length)}` : ''}`,
      advice: silence === undefined ? ifLeaderless : adviceFor(silence, error, ifGone),
    };
  }
  if (absent.length === 0 && size === 2) yield pairOfVoters('controllers');
}

/**
 * Reports absent name servers. A name server that appears only in the brokers' settings is reported only if there is a
 * Java broker, because a Gantry broker reports such name servers itself.
 */
function* nameServerFindings({ members, nameServers }: Survey): Iterable<Finding> {
  const hasJava = members.some(({ table }) => table !== undefined);
  for (const { address, error: reason, isGiven, silence } of nameServers) {
    if (silence === undefined || !(isGiven || hasJava)) continue;
    yield {
      id: 'member-missing',
      severity: 'warning',
      figures: { address, reason, state: silence },
      text: `The name server ${address} does not answer: ${reason}.`,
      advice: adviceFor(
        silence,
        reason,
        'If it is gone for good, remove it from the namesrvAddr of all brokers and clients.',
      ),
    };
  }
}

/**
 * Finds the name servers and controllers that let anybody change routes or masters, although the brokers check their
 * users.
 */
function* unsigned(
  { members }: Survey,
  kind: string,
  servers: ReadonlyArray<{ address: string; settings?: ReadonlyMap<string, string> | undefined }>,
): Iterable<Finding> {
  if (!members.some(({ settings }) => checksIn(settings).authentication)) return;
  for (const { address, settings } of servers) {
    if (settings?.get('gantrySignatureRequired') !== 'false') continue;
    // A controller without a bindAddress listens on its own address in the list of peers.
    if (LOOPBACK.test(settings.get('bindAddress') || address)) continue;
    yield {
      id: 'unsigned-changes',
      severity: 'warning',
      figures: { address },
      text: `The brokers require authentication, but the ${kind} ${address} accepts changes from anybody.`,
      advice:
        "Give it the brokers' innerClientAuthenticationCredentials and gantrySignatureRequired=true (docs/operate/security.md).",
    };
  }
}

function* expiring(
  kind: string,
  servers: ReadonlyArray<{ address: string; certificate?: CertificateState }>,
): Iterable<Finding> {
  for (const { address, certificate } of servers) {
    const finding = certificate && expiryFinding(certificate, `the ${kind} ${address}`, certificate.nowMs);
    if (finding !== undefined) yield { ...finding, figures: { address, atMs: certificate?.atMs } };
  }
}

function* untouchedTopics({ lag: brokers, lagError: reason }: Survey): Iterable<Finding> {
  if (reason !== undefined) {
    const text = `The progress of groups cannot be compared between the brokers: ${reason}.`;
    yield { id: 'no-report', severity: 'warning', figures: { reason }, text, advice: 'Run "gantry doctor" again.' };
  }
  const online = new Set(mergeGroups(brokers).flatMap(({ group, clients }) => (clients.length > 0 ? group : [])));
  for (const { brokerName: broker, groups } of brokers) {
    for (const { group, topics } of groups) {
      for (const { topic, isUntouched, lag, lagMs: ms = 0 } of topics) {
        if (!isUntouched || ms < NOT_READ_MS) continue;
        yield {
          id: 'queues-not-read',
          severity: 'warning',
          figures: { group, topic, broker, lag, ms },
          text: `${group} reads ${topic} on other brokers, but has never read it on ${broker}, which has held ${countOf(lag, 'message')} for up to ${durationText(ms)}.`,
          advice: online.has(group)
            ? `Check that its consumers, or their proxy, can reach ${broker}, and that the group and their user exist there.`
            : 'Start a consumer. "gantry reset" skips the messages.',
        };
      }
    }
  }
}
