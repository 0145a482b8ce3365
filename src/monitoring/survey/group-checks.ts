// Checks a broker group as a whole: its members, its master, and whether it would survive one more failure.

import type { Finding } from '../../broker/index.ts';
import { countOf, shellWord, timeText } from '../../common/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import { differingSettings } from './setting-checks.ts';
import { advertised, isElected, isRefused, type MemberState, nameServersOf, type Survey } from './survey.ts';

/** The controller's clock dates an election, and the new master's clock dates the messages after it. */
const CLOCK_SKEW_MS = 10_000;

/** `members` have the same broker name. */
export function groupFindings(survey: Survey, members: readonly MemberState[]): Finding[] {
  const present = members.filter(({ error }) => error === undefined);
  const routed = present.filter((member) => !isHeldBack(member) && !isRefused(member));
  return [
    ...masters(survey, members, present),
    ...routes(survey, routed),
    ...ledgerMembers(members, present),
    ...replicaCount(members, present),
    ...syncStateSet(
      survey,
      present.filter((member) => !isRefused(member)),
    ),
    ...mixedVersions(present),
    ...differingSettings(present),
  ];
}

/** A master with a fixed role is a slave, and does not register, while it waits for its slaves or copies their log. */
function isHeldBack(member: MemberState): boolean {
  return !member.isMaster && !isElected(member) && member.report?.broker.replication.brokerId === MASTER_ID;
}

/** Whether a member that can't be asked from here is a living master for its controller. */
function isHiddenMaster({ controllers }: Survey, { address, brokerName, silence }: MemberState): boolean {
  if (silence === undefined || silence === 'absent') return false;
  return controllers.some(({ sets }) => {
    const set = sets?.[brokerName];
    return (
      set?.masterAddress === address && set.inSyncReplicas?.some((one) => one.brokerAddress === address && one.alive)
    );
  });
}

/** Whether a member refuses the survey, as for a wrong password or release, and is the master for a name server. */
function isRefusingMaster({ nameServers }: Survey, { address, silence }: MemberState): boolean {
  if (silence !== 'refusing' && silence !== 'incompatible') return false;
  return nameServers.some(({ routes }) =>
    routes?.brokers.some((one) => one.address === address && one.brokerId === MASTER_ID),
  );
}

function* masters(survey: Survey, members: readonly MemberState[], present: readonly MemberState[]): Iterable<Finding> {
  const addresses = present.filter(({ isMaster }) => isMaster).map(advertised);
  // A missing master is not reported if no name server has answered, since the survey may just not have found it. Nor
  // is it reported for a group whose only broker is silent, or whose master refuses the survey, since that
  // broker has a finding of its own.
  const isKnown =
    survey.nameServers.some(({ routes }) => routes !== undefined) && (present.length > 0 || members.length > 1);
  const hidden = members.find((member) => isHiddenMaster(survey, member));
  if (addresses.length === 0 && hidden !== undefined) {
    yield {
      id: 'no-report',
      severity: 'error',
      figures: { address: hidden.address },
      text:
        'The controller still gets heartbeats from the master ' +
        `${hidden.address}, but that master does not answer this command.`,
      advice: 'Check the network from here to that broker, or ask again with a longer --timeout.',
    };
  } else if (addresses.length === 0 && isKnown && !members.some((member) => isRefusingMaster(survey, member))) {
    const held = present.find(isHeldBack);
    const fixed =
      held === undefined
        ? 'Start the master, or promote a slave as the runbook says.'
        : `Start the missing slaves. The master ${advertised(held)} serves clients only after ` +
          'it has checked that no slave has messages that the master lacks.';
    const waitsForEver = ({ report, settings }: MemberState): boolean =>
      settings.get('enableControllerMode') === 'true' &&
      Number(settings.get('gantryElectionWaitMillis')) < 0 &&
      report?.broker.replication.hasSnapshot !== false;
    const lacksSnapshot = present.some(({ report }) => report?.broker.replication.hasSnapshot === false);
    const waiting = lacksSnapshot && present.length === members.length ? present.find(waitsForEver) : undefined;
    const { brokerName } = members[0]!;
    const isNoneInSync = survey.controllers.some(
      ({ sets }) =>
        sets?.[brokerName]?.gantryEligible === undefined &&
        sets?.[brokerName]?.inSyncReplicas?.every(({ alive }) => alive === false),
    );
    const step =
      isNoneInSync && present.length === members.length
        ? `All known members run, but none is known to be in sync. After a restore, run "gantry replicas elect -b ${shellWord(brokerName)} ID" with the id that "gantry replicas" shows for the restored member.`
        : (awaitedMembers(survey, brokerName) ??
          'Start any member that is down. An election needs a quorum of a DLedger group, or a controller and a replica in sync.');
    const elected =
      waiting !== undefined
        ? "The election is blocked: a new replica that has not finished copying its master's state " +
          `may have the longest CommitLog, and ${advertised(waiting)} is set to wait indefinitely ` +
          '(gantryElectionWaitMillis). Elect the in-sync member with "gantry replicas elect", ' +
          'unless its disk was rolled back to a snapshot.'
        : `${step} If all replicas in sync are lost for good, set enableElectUncleanMaster=true on the controller ` +
          'until there is a master. The messages that only those replicas had are then lost.';
    yield {
      id: 'group-without-master',
      severity: 'error',
      figures: {},
      text: 'None of the brokers that answer is the master, so this broker group accepts no sends.',
      advice: present.every(isElected) ? elected : fixed,
    };
  } else if (addresses.length > 1) {
    yield {
      id: 'two-masters',
      severity: 'error',
      figures: { addresses: addresses.join(', ') },
      text: `Each of ${addresses.join(' and ')} claims to be the master.`,
      advice:
        'Check the network between the members and to the controllers. ' +
        'With fixed roles, only one broker may have brokerId=0.',
    };
  }
}

/** Returns the advice for a group in which the controller hears no replica with all acknowledged messages. */
function awaitedMembers({ controllers }: Survey, brokerName: string): string | undefined {
  const set = controllers.find(({ sets }) => sets?.[brokerName] !== undefined)?.sets?.[brokerName];
  const eligible = set?.notInSyncReplicas?.filter(({ brokerId }) => set.gantryEligible?.includes(brokerId)) ?? [];
  const complete = [...(set?.inSyncReplicas ?? []), ...eligible];
  if (complete.length === 0 || complete.some(({ alive }) => alive !== false)) return undefined;
  const addresses = complete.map(({ brokerAddress }) => brokerAddress).join(' or ');
  return (
    `The controller must hear from ${addresses} again, so check for a stopped broker or a broken network. ` +
    'No other member is known to have every acknowledged message, so the controller elects none of ' +
    'them.'
  );
}

function* routes({ nameServers }: Survey, present: readonly MemberState[]): Iterable<Finding> {
  for (const { address: nameServer, isGiven, routes } of nameServers) {
    for (const member of routes === undefined ? [] : present) {
      const address = advertised(member);
      const ids = routes!.brokers.filter((one) => one.address === address).map(({ brokerId }) => brokerId);
      if (ids.length > 0 && ids.includes(MASTER_ID) === member.isMaster) continue;
      // A member registers only once an election has given it a role, and `group-without-master` tells how to get one.
      if (ids.length === 0 && isElected(member) && !present.some(({ isMaster }) => isMaster)) continue;
      // Some brokers have a name server of their own, as with `gantry start`. It need not know the other brokers.
      if (ids.length === 0 && !isGiven && !nameServersOf(member).includes(nameServer)) continue;
      const role = member.isMaster ? 'master' : 'slave';
      const wrong = ids.length === 0 ? 'does not list it' : `lists it as ${member.isMaster ? 'a slave' : 'the master'}`;
      yield {
        id: 'wrong-route',
        severity: ids.length === 0 && !member.isMaster ? 'warning' : 'error',
        figures: { address, nameServer },
        text: `${address} is a ${role}, but the name server ${nameServer} ${wrong}.`,
        advice: "Check that broker's namesrvAddr, and its network. It registers again within registerNameServerPeriod.",
      };
    }
  }
}

function* ledgerMembers(members: readonly MemberState[], present: readonly MemberState[]): Iterable<Finding> {
  const settings = present.find((member) => member.settings.get('enableDLegerCommitLog') === 'true')?.settings;
  const peers = settings?.get('dLegerPeers')?.match(/[^\s;]+/g) ?? [];
  const ids = new Set(present.map((member) => member.settings.get('dLegerSelfId')));
  const missing = peers.filter((peer) => !ids.has(peer.split('-', 1)[0]));
  if (missing.length > 0) {
    const isNamed = members.length - present.length >= missing.length;
    yield {
      id: isNamed ? 'no-spare' : 'member-missing',
      severity: 'warning',
      figures: { members: missing.join(', ') },
      text: `Of the ${peers.length} members in dLegerPeers, ${missing.join(' and ')} cannot be found. ${spareText(peers.length, missing.length)}`,
      advice: 'Start the missing members. If a missing member is running, check its namesrvAddr and read its log.',
    };
  } else if (peers.length === 2) {
    yield pairOfVoters('members in dLegerPeers');
  }
}

/** Says how many more failures a group can survive before it loses its majority. */
export function spareText(size: number, missing: number): string {
  const spare = size - missing - ((size >> 1) + 1);
  if (spare < 0) return 'The remaining members have no quorum.';
  return spare === 0
    ? 'If one more member fails, the quorum is lost.'
    : `The remaining members can tolerate ${countOf(spare, 'more failure')}.`;
}

export function pairOfVoters(who: string): Finding {
  return {
    id: 'no-spare',
    severity: 'warning',
    figures: {},
    text: `There are only two ${who}. A quorum needs both, so the failure of either one stops the group.`,
    advice: 'Add a third member.',
  };
}

/**
 * Reports a group in which fewer members were found than totalReplicas says. A member that was found but did not answer
 * has a finding of its own.
 */
function* replicaCount(members: readonly MemberState[], present: readonly MemberState[]): Iterable<Finding> {
  const plain = present.filter(({ settings }) => settings.get('enableDLegerCommitLog') !== 'true');
  const wanted = Math.max(0, ...plain.map(({ settings }) => Number(settings.get('totalReplicas') ?? 1)));
  if (members.length >= wanted) return;
  yield {
    id: 'member-missing',
    severity: 'warning',
    figures: { found: members.length, wanted },
    text: `totalReplicas is ${wanted}, but only ${countOf(members.length, 'member')} can be found.`,
    advice: 'Start the missing members. If a missing member is running, check its brokerName and namesrvAddr.',
  };
}

function* mixedVersions(present: readonly MemberState[]): Iterable<Finding> {
  const ofJava = present.filter(({ report }) => report === undefined).map(advertised);
  if (ofJava.length === 0 || ofJava.length === present.length) return;
  yield {
    id: 'member-copies-less',
    severity: 'note',
    figures: { addresses: ofJava.join(', ') },
    text:
      `${ofJava.join(' and ')} run RocketMQ. ` +
      'Such a member does not replicate users, settings that were changed at run time, pending offset resets, ' +
      'deletions, or the max offsets of queues whose messages have expired. ' +
      'It would lack them if it became master. If a topic is deleted and created again, that member may serve ' +
      'the old messages in place of new ones.',
    advice:
      'Change users and settings on every member. Delete a topic on every member too, ' +
      "before you create it again. When you add such a member, copy another member's store " +
      'directory to it, rather than starting it on an empty disk.',
  };
}

function* syncStateSet({ controllers }: Survey, present: readonly MemberState[]): Iterable<Finding> {
  const name = present[0]?.brokerName ?? '';
  const sets = controllers.find((group) => group.brokerNames.includes(name) && group.sets !== undefined)?.sets;
  if (sets === undefined) return;
  const { masterAddress, inSyncReplicas = [], notInSyncReplicas = [] } = Object.hasOwn(sets, name) ? sets[name]! : {};
  const atMs = sets[name]?.gantryUncleanAtMs;
  if (atMs !== undefined) {
    yield {
      id: 'unclean-election',
      severity: 'warning',
      figures: { atMs },
      text:
        `At ${timeText(atMs)} a master was elected from outside the sync state set, or without the oldest part ` +
        'of the CommitLog. Messages that only the former master had are lost. ' +
        'A Gantry master automatically rewinds the consumers that had read them, so that they ' +
        'skip no new messages.',
      advice:
        'If the new master is RocketMQ, rewind each consumer group with "gantry reset GROUP ' +
        `TOPIC -b ${shellWord(name)} --to ${timeText(atMs - CLOCK_SKEW_MS)}". ` +
        'If the preview shows that messages would be skipped, choose an earlier time. ' +
        `Then run "gantry replicas acknowledge -b ${shellWord(name)}".`,
    };
  }
  for (const brokerId of sets[name]?.gantryAddressReused ?? []) {
    yield {
      id: 'member-missing',
      severity: 'warning',
      figures: { brokerId },
      text: `The controller still lists replica ${brokerId}, which is down. Another replica now uses its last known address.`,
      advice: `Start it. If it is gone for good, run "gantry replicas delete -b ${shellWord(name)} ${brokerId}".`,
    };
  }
  for (const member of present) {
    // A learner is not meant to be elected. Its master reports it if it falls behind.
    if (!member.isMaster && member.settings?.get('asyncLearner') === 'true') continue;
    const address = advertised(member);
    const isAt = ({ brokerAddress }: { brokerAddress: string }): boolean => brokerAddress === address;
    const inSync = inSyncReplicas.filter(isAt);
    // A broker that has lost its store comes back with a new id, so one address can have several.
    const replicas = [...inSync, ...notInSyncReplicas.filter(isAt)];
    const problem = (id: string, text: string, advice: string): Finding => ({
      id,
      severity: 'warning',
      figures: { address },
      text,
      advice,
    });
    if (replicas.length === 0) {
      const text =
        `The controller does not know the broker ${address}, so it cannot elect ` +
        'that broker. The controller may have lost its store.';
      yield problem(
        'unknown-to-controller',
        text,
        'Read the logs of the broker and the controller, and see docs/operate/replication.md.',
      );
    } else if (replicas.every(({ alive }) => alive === false)) {
      const text = `The controller gets no heartbeats from ${address}, so it cannot elect it.`;
      yield problem('unknown-to-controller', text, "Check that broker's controllerAddr, and the network between them.");
    } else if (!inSync.some(({ alive }) => alive !== false)) {
      const isEligible = replicas.some(({ brokerId }) => sets[name]?.gantryEligible?.includes(brokerId));
      const text = isEligible
        ? `${address} is not in the sync state set. It has every acknowledged message, and can still be elected.`
        : `${address} is not in the sync state set, so it cannot take over from the master.`;
      yield problem(
        'not-in-sync',
        text,
        'The replica joins the set when it has caught up. If it does not, check that it ' +
          "can reach the master's haListenPort. A replica with a slow disk or network is " +
          "kept out for a while, and the master's log says so.",
      );
    } else if (member.isMaster && masterAddress !== address) {
      const text = `${address} claims to be the master, but the controller names ${masterAddress ?? 'none'}.`;
      yield problem('two-masters', text, 'Check the network between that broker and the controllers.');
    }
  }
  const master = present.find(({ isMaster }) => isMaster)?.settings;
  if (present.length > 1 && master?.get('allAckInSyncStateSet') === 'false') {
    yield {
      id: 'failover-may-lose',
      severity: 'note',
      figures: {},
      text: 'A send is acknowledged before every replica that can be elected has it, so a failover can lose messages.',
      advice: 'Set allAckInSyncStateSet=true on all members.',
    };
  }
}
