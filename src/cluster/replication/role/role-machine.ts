// Decides a broker's role in its group: events in, actions out, without clock, disk or network. `Role` feeds it and
// carries the actions out. docs/design/replication.md has the table of its transitions.
//
// An event only notes what is wanted. `advance` then takes the next step towards that, and at most one piece of slow
// work is under way at a time. So the newest assignment always wins, and a step-down never waits in a queue.
//
// Who sends which events:
//
// - the settings: no event. They choose `master` or `slave` as the first state.
// - a controller, a DLedger election: `await`; then `assign master` or `assign slave` for each election and step-down.
// - a master that copies its log back: `await`, then `assign master`.
// - the check at a start with `enableSlaveActingMaster`: `await`, then `assign master` or `assign slave`.
// - the watch on the group's members: `master-away`, `master-back`.
// - a handover: `rest`, and `resume` if it fails. Its election arrives as `assign slave`.
//
// Two events change no state of the design page's table: `follow` names the master whose tables a slave copies, and
// `timer-truncated` has the timer loaded again.

import { isSlaveRole } from '../../../common/index.ts';
import type { BrokerRole } from '../../../store/index.ts';

/**
 * The services that write messages by themselves. `acting` runs a master's, but sends the resulting messages to other
 * brokers. `slave` runs only the timer, which follows the master's timer.
 */
export type DutySet = 'master' | 'acting' | 'slave';

/**
 * Who can keep a starting broker offline until they have assigned its role: a controller or a DLedger group, the copy
 * of a master's log back from its slave, or the exchange with the others under enableSlaveActingMaster.
 */
export type Authority = 'election' | 'copy-back' | 'group-check';

export interface Assignment {
  readonly brokerRole: BrokerRole;
  readonly brokerId: number;
  /** The broker no longer waits for this authority once the assignment is in force. */
  readonly by?: Authority;
  /** Tells a slave where its master serves clients, if that is known. */
  readonly masterAddr?: string | undefined;
  /** The number of a controller's election. If two brokers claim to be master, name servers trust the higher one. */
  readonly epoch?: number;
}

export type RoleEvent =
  | { readonly type: 'await'; readonly authority: Authority }
  | { readonly type: 'assign'; readonly assignment: Assignment }
  | { readonly type: 'follow'; readonly masterAddr: string | undefined }
  | { readonly type: 'master-away'; readonly duties: 'acting' | 'slave' }
  | { readonly type: 'start' | 'master-back' | 'rest' | 'resume' | 'timer-truncated' | 'stop' }
  /** The outcome of the work that is under way. */
  | { readonly type: 'done' | 'failed' };

/** Takes time, and is answered with `done` or `failed`. */
export type Work =
  | { readonly type: 'prepare-log' | 'take-over'; readonly assignment: Assignment }
  | { readonly type: 'stop-duties' | 'reset-duties' | 'reload-timer' };

export type RoleAction =
  | Work
  /** Makes the store refuse messages. */
  | { readonly type: 'fence' }
  /** Gives the store the assigned role, and the broker the assigned id. */
  | { readonly type: 'commit' | 'announce'; readonly assignment: Assignment }
  | { readonly type: 'copy-tables'; readonly masterAddr: string | undefined }
  | { readonly type: 'start-duties'; readonly duties: DutySet }
  | { readonly type: 'acting'; readonly isActing: boolean };

export interface RoleState {
  readonly life: 'new' | 'running' | 'stopped';
  /** Whether the store refuses messages, as that of a slave does. */
  readonly isFenced: boolean;
  /** The broker is offline until this is empty. */
  readonly awaited: readonly Authority[];
  /** The assignment that is not in force yet. `next` is the next step that the change needs. */
  readonly change:
    | { readonly assignment: Assignment; readonly next: 'prepare-log' | 'take-over' | 'commit' }
    | undefined;
  /** The epoch of the assignment in force, and the highest one that was ever assigned. 0 stands for none. */
  readonly epoch: number;
  readonly newestEpoch: number;
  /** The master whose tables are copied. */
  readonly masterAddr: string | undefined;
  /** The duties with which this slave is to stand in for its master. It does so once `isActing` is set. */
  readonly standIn: 'acting' | 'slave' | undefined;
  readonly isActing: boolean;
  /** Set while a master hands over. */
  readonly isResting: boolean;
  /** Stopped duties keep their state in memory, for a successor to copy. They are reset before any start again. */
  readonly duties: DutySet | 'stopped' | 'reset';
  readonly mustReloadTimer: boolean;
  readonly work: Work | undefined;
}

type MutableState = { -readonly [Field in keyof RoleState]: RoleState[Field] };

/** The settings give a broker its first role. */
export function initialRoleState(brokerRole: BrokerRole): RoleState {
  return {
    life: 'new',
    isFenced: isSlaveRole(brokerRole),
    awaited: [],
    change: undefined,
    epoch: 0,
    newestEpoch: 0,
    masterAddr: undefined,
    standIn: undefined,
    isActing: false,
    isResting: false,
    duties: 'reset',
    mustReloadTimer: false,
    work: undefined,
  };
}

/** Returns the state after `event`, and the actions to carry out, in order. */
export function nextRoleState(before: RoleState, event: RoleEvent): { state: RoleState; actions: RoleAction[] } {
  const state: MutableState = { ...before };
  const actions: RoleAction[] = [];
  if (event.type === 'done' || event.type === 'failed') endWork(state, event.type === 'done');
  else if (state.life !== 'stopped') note(state, event, actions);
  if (state.work === undefined) {
    state.work = advance(state, actions);
    if (state.work !== undefined) actions.push(state.work);
  }
  return { state, actions };
}

/** Records an event in the state, and takes the actions that must not wait for the work under way. */
function note(state: MutableState, event: RoleEvent, actions: RoleAction[]): void {
  const isSettledSlave = state.isFenced && state.change === undefined && state.awaited.length === 0;
  switch (event.type) {
    case 'await':
      state.awaited = [...state.awaited, event.authority];
      // The slaves must be able to connect to a master that checks its group.
      if (event.authority !== 'group-check') fence(state, actions);
      break;
    case 'start':
      state.life = 'running';
      break;
    case 'assign':
      assign(state, event.assignment, actions);
      break;
    case 'follow':
      if (state.isFenced && state.standIn === undefined && !isMaster(state.change?.assignment)) {
        follow(state, event.masterAddr, actions);
      }
      break;
    case 'master-away':
      if (!isSettledSlave) break;
      state.standIn ??= event.duties;
      follow(state, undefined, actions);
      break;
    case 'master-back':
      endActing(state, actions);
      break;
    case 'rest':
    case 'resume':
      state.isResting = event.type === 'rest' && !state.isFenced;
      break;
    case 'timer-truncated':
      state.mustReloadTimer = true;
      break;
    case 'stop':
      state.life = 'stopped';
      state.change = undefined;
      follow(state, undefined, actions);
  }
}

function assign(state: MutableState, assignment: Assignment, actions: RoleAction[]): void {
  const { epoch } = assignment;
  if (epoch !== undefined) {
    // An election is announced and polled for, so it arrives many times. It is repeated only after a failure.
    const isKnown = epoch === state.epoch || epoch === state.change?.assignment.epoch;
    if (epoch < state.newestEpoch || isKnown) return;
    state.newestEpoch = epoch;
  }
  state.life = 'running';
  state.change = { assignment, next: 'prepare-log' };
  if (isMaster(assignment)) follow(state, undefined, actions);
  else fence(state, actions);
  endActing(state, actions);
}

function endWork(state: MutableState, hasSucceeded: boolean): void {
  const { change, work } = state;
  state.work = undefined;
  // Duties that fail to stop or reset are not tried again, so that the broker can still step down and shut down.
  if (work?.type === 'stop-duties') state.duties = 'stopped';
  else if (work?.type === 'reset-duties') state.duties = 'reset';
  else if (work !== undefined && 'assignment' in work && work.assignment === change?.assignment) {
    const isPromotion = work.type === 'prepare-log' && state.isFenced && isMaster(work.assignment);
    state.change = hasSucceeded ? { ...change, next: isPromotion ? 'take-over' : 'commit' } : undefined;
  }
}

/** Takes all steps that need no time, and returns the next work, if any is left. */
function advance(state: MutableState, actions: RoleAction[]): Work | undefined {
  const { change, duties, life } = state;
  const areRunning = duties !== 'stopped' && duties !== 'reset';
  if (life === 'stopped') return areRunning ? { type: 'stop-duties' } : undefined;
  // A reload starts the timer, so it waits while the duties are stopped.
  if (state.mustReloadTimer && (life === 'new' || duties === wantedDuties(state))) {
    state.mustReloadTimer = false;
    return { type: 'reload-timer' };
  }
  if (life === 'new') return undefined;
  const assignment = change?.next === 'commit' ? change.assignment : undefined;
  const after = assignment === undefined ? state : committed(state, assignment);
  const wanted = wantedDuties(after);
  if (areRunning && duties !== wanted) return { type: 'stop-duties' };
  if (duties === 'stopped' && wanted !== undefined) return { type: 'reset-duties' };

  // The role and its duties begin together, so that no request meets one without the other.
  Object.assign(state, after);
  if (assignment !== undefined) actions.push({ type: 'commit', assignment });
  if (duties === 'reset' && wanted !== undefined) {
    state.duties = wanted;
    actions.push({ type: 'start-duties', duties: wanted });
  }
  if (state.standIn !== undefined && !state.isActing) {
    state.isActing = true;
    actions.push({ type: 'acting', isActing: true });
  }
  if (assignment !== undefined) {
    if (state.isFenced) follow(state, assignment.masterAddr, actions);
    if (state.awaited.length === 0) actions.push({ type: 'announce', assignment });
  }
  if (state.duties !== duties) return advance(state, actions);
  return change === undefined || change.next === 'commit'
    ? undefined
    : { type: change.next, assignment: change.assignment };
}

function committed(state: RoleState, assignment: Assignment): RoleState {
  return {
    ...state,
    isFenced: !isMaster(assignment),
    awaited: state.awaited.filter((authority) => authority !== assignment.by),
    change: undefined,
    epoch: assignment.epoch ?? state.epoch,
  };
}

function wantedDuties({ awaited, isFenced, isResting, standIn }: RoleState): DutySet | undefined {
  if (isFenced || awaited.length > 0) return standIn ?? 'slave';
  return isResting ? undefined : 'master';
}

function isMaster(assignment: Assignment | undefined): boolean {
  return assignment !== undefined && !isSlaveRole(assignment.brokerRole);
}

function fence(state: MutableState, actions: RoleAction[]): void {
  if (!state.isFenced) actions.push({ type: 'fence' });
  state.isFenced = true;
  state.isResting = false;
}

function follow(state: MutableState, masterAddr: string | undefined, actions: RoleAction[]): void {
  if (masterAddr !== state.masterAddr) actions.push({ type: 'copy-tables', masterAddr });
  state.masterAddr = masterAddr;
}

function endActing(state: MutableState, actions: RoleAction[]): void {
  if (state.isActing) actions.push({ type: 'acting', isActing: false });
  state.standIn = undefined;
  state.isActing = false;
}
