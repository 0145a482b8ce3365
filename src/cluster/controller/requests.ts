// Reads the requests of brokers and mqadmin. A request's bytes are no longer available by the time it is decided, so
// all its fields are read up front.

import { GantryError, parseJson } from '../../common/index.ts';
import { type HeaderView, type Request, RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { ControllerCore, Decision } from './controller-core.ts';
import { HEARTBEAT_TIMEOUT_MS } from './liveness.ts';
import type { BrokerHeartbeat, IdRequest, SyncStateSet } from './protocol.ts';
import { MAX_REPLICAS } from './replica-set.ts';

export type Decide = (core: ControllerCore) => Decision;

const MAX_TEXT_LENGTH = 255;
const LOWEST_PRIORITY = 2 ** 31 - 1;
const TRUSTS = ['waiting', 'waited', 'current'] as const;

/** The requests that only the leader answers, by their code. */
export const LEADER_REQUESTS: Readonly<Record<number, (request: Request) => Decide>> = {
  [RequestCode.CONTROLLER_GET_NEXT_BROKER_ID]: ({ header }) => {
    const names = namesOf(header);
    return (core) => core.getNextBrokerId(names);
  },
  [RequestCode.CONTROLLER_APPLY_BROKER_ID]: ({ header }) => {
    const registerCheckCode = textOf(header, 'registerCheckCode');
    const asked = { ...namesOf(header), appliedBrokerId: header.long('appliedBrokerId'), registerCheckCode };
    return (core) => core.applyBrokerId(asked);
  },
  [RequestCode.CONTROLLER_REGISTER_BROKER]: (request) => {
    const asked = { ...namesOf(request.header), ...idRequestOf(request) };
    return (core) => core.registerBroker(asked);
  },
  [RequestCode.CONTROLLER_ELECT_MASTER]: (request) => {
    const { header } = request;
    const designateElect = header.bool('designateElect', false);
    const asked = { ...namesOf(header), brokerId: header.longOr('brokerId', -1), designateElect };
    return fromOwner(request, (core) => core.electMaster(asked));
  },
  [RequestCode.CONTROLLER_GET_REPLICA_INFO]: (request) => {
    const brokerName = textOf(request.header, 'brokerName');
    return fromOwner(request, (core) => core.getReplicaInfo(brokerName));
  },
  [RequestCode.CONTROLLER_ALTER_SYNC_STATE_SET]: (request) => {
    const { header } = request;
    const brokerName = textOf(header, 'brokerName');
    // This request names no master, so a controller that doesn't know the field changes nothing.
    if (header.bool('gantryAcknowledge', false)) return (core) => core.acknowledgeUnclean(brokerName);
    const asked = {
      brokerName,
      masterBrokerId: header.long('masterBrokerId'),
      masterEpoch: header.int('masterEpoch'),
      gantryMinInSync: numberOf(header, 'gantryMinInSync'),
    };
    const wanted = readSyncStateSet(request);
    return (core) => core.alterSyncStateSet(asked, wanted);
  },
  [RequestCode.CONTROLLER_GET_SYNC_STATE_DATA]: (request) => {
    const names = parseJson(request.bodyCopy());
    if (!Array.isArray(names) || !names.every((name) => typeof name === 'string')) {
      throw invalid('the body must be a list of broker names');
    }
    return (core) => core.getSyncStateData([...new Set(names)]);
  },
  [RequestCode.CLEAN_BROKER_DATA]: ({ header }) => {
    const asked = {
      brokerName: textOf(header, 'brokerName'),
      brokerControllerIdsToClean: header.get('brokerControllerIdsToClean') ?? '',
      isCleanLivingBroker: header.bool('isCleanLivingBroker', false),
    };
    return (core) => core.cleanBrokerData(asked);
  },
};

export function readHeartbeat(header: HeaderView): BrokerHeartbeat {
  if (header.get('brokerId') === undefined) throw invalid('the heartbeat has no brokerId');
  return {
    ...namesOf(header),
    brokerAddr: textOf(header, 'brokerAddr'),
    brokerId: header.long('brokerId'),
    epoch: header.intOr('epoch', -1),
    maxOffset: header.longOr('maxOffset', -1),
    confirmOffset: header.longOr('confirmOffset', -1),
    heartbeatTimeoutMills: header.longOr('heartbeatTimeoutMills', HEARTBEAT_TIMEOUT_MS),
    electionPriority: header.intOr('electionPriority', LOWEST_PRIORITY),
    gantryTrust: TRUSTS.find((trust) => trust === header.get('gantryTrust')),
    gantryRunId: numberOf(header, 'gantryRunId'),
    gantryMinInSync: numberOf(header, 'gantryMinInSync'),
    gantryShortMs: numberOf(header, 'gantryShortMs'),
    gantryReaches: idsOf(header, 'gantryReaches'),
    gantryLogBegin: numberOf(header, 'gantryLogBegin'),
    gantryLacksBefore: numberOf(header, 'gantryLacksBefore'),
    gantryUnfit: header.bool('gantryUnfit', false),
    gantryLeaving: header.bool('gantryLeaving', false),
    gantryStalledMs: numberOf(header, 'gantryStalledMs'),
    gantryDiskMs: numberOf(header, 'gantryDiskMs'),
    gantrySequence: numberOf(header, 'gantrySequence'),
    gantryIncomplete: header.bool('gantryIncomplete', false),
    gantryMasterEpoch: header.intOr('gantryMasterEpoch', 0),
    gantrySyncStateSet: idsOf(header, 'gantrySyncStateSet'),
    gantrySyncStateSetEpoch: Math.max(0, header.intOr('gantrySyncStateSetEpoch', 0)),
  };
}

function idRequestOf({ header, channel }: Request): IdRequest {
  return {
    brokerId: header.long('brokerId'),
    brokerAddress: textOf(header, 'brokerAddress'),
    gantryRunId: numberOf(header, 'gantryRunId'),
    from: channel.remoteAddress,
  };
}

/** Refuses the request if it names a Gantry broker whose id has passed to another process. */
function fromOwner(request: Request, decide: Decide): Decide {
  if (request.header.get('gantryRunId') === undefined) return decide;
  const brokerName = textOf(request.header, 'brokerName');
  const idRequest = idRequestOf(request);
  return (core) => core.refuseDisplaced(brokerName, idRequest) ?? decide(core);
}

function numberOf(header: HeaderView, name: string): number | undefined {
  return header.get(name) === undefined ? undefined : header.long(name);
}

function idsOf(header: HeaderView, name: string): number[] | undefined {
  const text = header.get(name);
  if (text === undefined) return undefined;
  const ids = text.split(',', MAX_REPLICAS + 1);
  if (ids.length <= MAX_REPLICAS && ids.every((id) => /^\d{1,15}$/.test(id))) return ids.map(Number);
  throw invalid(`${name} must be up to ${MAX_REPLICAS} broker ids, separated by commas`);
}

function readSyncStateSet(request: Request): SyncStateSet {
  const { syncStateSet, syncStateSetEpoch } = (parseJson(request.bodyCopy()) ?? {}) as Partial<SyncStateSet>;
  if (Array.isArray(syncStateSet) && syncStateSet.every(Number.isInteger) && typeof syncStateSetEpoch === 'number') {
    return { syncStateSet, syncStateSetEpoch };
  }
  throw invalid('the body needs syncStateSet, a list of broker ids, and syncStateSetEpoch');
}

function namesOf(header: HeaderView): { clusterName: string; brokerName: string } {
  return { clusterName: textOf(header, 'clusterName'), brokerName: textOf(header, 'brokerName') };
}

function textOf(header: HeaderView, name: string): string {
  const text = header.required(name);
  if (text.length <= MAX_TEXT_LENGTH && !/\p{Cc}/u.test(text)) return text;
  throw invalid(`${name} may have ${MAX_TEXT_LENGTH} characters, and no control character`);
}

function invalid(remark: string): GantryError {
  return new GantryError('HEADER', remark, { responseCode: ResponseCode.CONTROLLER_INVALID_REQUEST });
}
