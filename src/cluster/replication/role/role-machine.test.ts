// Explores every state that the machine can reach, under every order of events and every failure. A model of the broker
// carries the actions out, and checks that each is allowed at that moment.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import {
  type Assignment,
  type Authority,
  initialRoleState,
  nextRoleState,
  type RoleAction,
  type RoleEvent,
  type RoleState,
} from './role-machine.ts';

/** The broker, as the actions have left it. */
interface Model {
  takesSends: boolean;
  duties: RoleState['duties'];
  copiesFrom: string | undefined;
  isActing: boolean;
  isBusy: boolean;
  /** The work that has succeeded for the newest assignment. */
  finished: string[];
  epoch: number;
}

interface MachineAndModel {
  readonly state: RoleState;
  readonly model: Model;
}

interface Setup {
  readonly brokerRole: Assignment['brokerRole'];
  readonly awaited: readonly Authority[];
  readonly epochs?: readonly number[];
}

const SETUPS: readonly Setup[] = [
  { brokerRole: 'ASYNC_MASTER', awaited: [] },
  { brokerRole: 'SLAVE', awaited: [] },
  { brokerRole: 'SLAVE', awaited: ['group-check'] },
  { brokerRole: 'SYNC_MASTER', awaited: ['copy-back', 'group-check'] },
  { brokerRole: 'ASYNC_MASTER', awaited: ['election'] },
  { brokerRole: 'ASYNC_MASTER', awaited: ['election'], epochs: [1, 2, 3] },
];

function* eventsOf({ awaited, epochs }: Setup, state: RoleState): Iterable<RoleEvent> {
  for (const type of ['start', 'master-back', 'rest', 'resume', 'timer-truncated', 'stop'] as const) yield { type };
  for (const duties of ['acting', 'slave'] as const) yield { type: 'master-away', duties };
  for (const masterAddr of ['a', undefined]) yield { type: 'follow', masterAddr };
  if (state.work !== undefined) yield* [{ type: 'done' }, { type: 'failed' }] as const;
  for (const by of awaited.length > 0 ? awaited.map((by) => ({ by })) : [{}]) {
    for (const epoch of epochs?.map((epoch) => ({ epoch })) ?? [{}]) {
      yield { type: 'assign', assignment: { brokerRole: 'SYNC_MASTER', brokerId: 0, ...by, ...epoch } };
      yield { type: 'assign', assignment: { brokerRole: 'SLAVE', brokerId: 1, masterAddr: 'a', ...by, ...epoch } };
    }
  }
}

function apply(before: MachineAndModel, event: RoleEvent): MachineAndModel {
  const { state, actions } = nextRoleState(before.state, event);
  const model = { ...before.model };
  const { work, change } = before.state;
  if (event.type === 'done' || event.type === 'failed') {
    model.isBusy = false;
    if (work!.type === 'stop-duties') model.duties = 'stopped';
    if (work!.type === 'reset-duties') model.duties = 'reset';
    if (event.type === 'done' && 'assignment' in work! && work.assignment === change?.assignment) {
      model.finished = [...model.finished, work.type];
    }
  }
  const isTaken = event.type === 'assign' && state.change?.assignment === event.assignment;
  if (isTaken) model.finished = [];
  for (const action of actions) carryOut(model, action, state, (isTaken ? state.change : change)?.assignment);
  if (state.change === undefined) model.finished = [];

  const isNewer = event.type === 'assign' && (event.assignment.epoch ?? Infinity) > before.state.newestEpoch;
  if (isNewer && before.state.life !== 'stopped') {
    assert.ok(isTaken, 'a newer election is never ignored');
    if (event.assignment.brokerRole === 'SLAVE') assert.ok(!model.takesSends, 'a step-down refuses sends at once');
  }
  assert.equal(model.takesSends, !state.isFenced);
  assert.equal(model.isActing, state.isActing);
  assert.ok(model.takesSends || !state.isResting, 'a step-down ends the handover');
  if (model.copiesFrom !== undefined) assert.ok(!model.takesSends && !model.isActing && state.life !== 'stopped');
  if (!model.isBusy) assertSettled(model, state);
  return { state, model };
}

function carryOut(model: Model, action: RoleAction, state: RoleState, newest: Assignment | undefined): void {
  const runs = model.duties !== 'stopped' && model.duties !== 'reset';
  if ('assignment' in action) assert.ok(action.assignment === newest && state.life !== 'stopped');
  if (action === state.work) {
    assert.ok(!model.isBusy, 'one piece of work at a time');
    model.isBusy = true;
  }
  switch (action.type) {
    case 'fence':
      model.takesSends = false;
      break;
    case 'commit': {
      const { brokerRole, epoch } = action.assignment;
      const isPromotion = brokerRole !== 'SLAVE' && !model.takesSends;
      assert.deepEqual(model.finished, isPromotion ? ['prepare-log', 'take-over'] : ['prepare-log']);
      assert.ok(epoch === undefined || epoch > model.epoch, 'epochs only rise');
      Object.assign(model, { takesSends: brokerRole !== 'SLAVE', epoch: epoch ?? model.epoch });
      break;
    }
    case 'announce':
      assert.deepEqual(state.awaited, []);
      break;
    case 'acting':
      model.isActing = action.isActing;
      break;
    case 'copy-tables':
      model.copiesFrom = action.masterAddr;
      break;
    case 'start-duties':
      assert.ok(model.duties === 'reset' && !model.isBusy && state.life === 'running');
      if (action.duties !== 'slave') assert.equal(model.takesSends, action.duties === 'master');
      model.duties = action.duties;
      break;
    case 'stop-duties':
      assert.ok(runs);
      break;
    case 'reset-duties':
      assert.equal(model.duties, 'stopped');
      break;
    case 'reload-timer':
      assert.ok(runs || state.life === 'new');
      break;
    case 'prepare-log':
    case 'take-over':
      if (!model.takesSends) assert.equal(model.duties, 'slave', 'nothing writes while the log is prepared');
      if (action.assignment.brokerRole !== 'SLAVE') assert.equal(model.copiesFrom, undefined);
  }
}

/** Without work under way, the broker does exactly what its role asks for. */
function assertSettled(model: Model, state: RoleState): void {
  assert.equal(state.change, undefined);
  const name = nameOf(state);
  const idle = ['stopped', 'reset'];
  const wanted: readonly unknown[] = {
    master: ['master'],
    'handing over': idle,
    stopped: idle,
    acting: [state.standIn],
  }[name] ?? ['slave'];
  const isOfflineAtRest = state.life === 'new' && model.duties === 'reset';
  assert.ok(isOfflineAtRest || wanted.includes(model.duties), `${name} with the duties "${model.duties}"`);
  if (state.life !== 'stopped' && name !== 'handing over') assert.ok(!state.mustReloadTimer);
}

/** The names of the design page. */
function nameOf({ awaited, change, isFenced, isResting, life, standIn }: RoleState): string {
  if (life === 'stopped') return 'stopped';
  if (change !== undefined) return change.assignment.brokerRole === 'SLAVE' ? 'becoming slave' : 'becoming master';
  if (awaited.length > 0) return 'joining';
  if (isFenced) return standIn === undefined ? 'slave' : 'acting';
  return isResting ? 'handing over' : 'master';
}

/** Returns the number of states, and each transition between two names as "from | event | to". */
function explore(): { states: number; transitions: Set<string> } {
  const transitions = new Set<string>();
  const seen = new Set<string>();
  for (const setup of SETUPS) {
    const takesSends = setup.brokerRole !== 'SLAVE';
    let first: MachineAndModel = {
      state: initialRoleState(setup.brokerRole),
      model: {
        takesSends,
        duties: 'reset',
        copiesFrom: undefined,
        isActing: false,
        isBusy: false,
        finished: [],
        epoch: 0,
      },
    };
    const step = (world: MachineAndModel, event: RoleEvent): MachineAndModel => {
      const next = apply(world, event);
      const from = nameOf(world.state);
      const to = nameOf(next.state);
      const kind = event.type === 'assign' ? ` ${event.assignment.brokerRole === 'SLAVE' ? 'slave' : 'master'}` : '';
      if (from !== to) transitions.add(`${from} | ${event.type}${kind} | ${to}`);
      return next;
    };
    for (const authority of setup.awaited) first = step(first, { type: 'await', authority });
    const open = [first];
    for (const world of open) {
      for (const event of eventsOf(setup, world.state)) {
        const next = step(world, event);
        const { change, work } = next.state;
        const isCurrent = work !== undefined && 'assignment' in work && work.assignment === change?.assignment;
        const key = JSON.stringify([SETUPS.indexOf(setup), next, isCurrent]);
        if (!seen.has(key)) open.push(next);
        seen.add(key);
      }
      let resting = world;
      for (let works = 0; resting.state.work !== undefined; works++) {
        assert.ok(works < 10, 'the work comes to an end');
        resting = apply(resting, { type: 'done' });
      }
    }
  }
  return { states: seen.size, transitions };
}

test('every reachable state is safe, and the design page lists exactly the transitions that exist', () => {
  const { states, transitions } = explore();
  assert.ok(states > 1000, `only ${states} states`);
  const page = readFileSync('docs/design/replication.md', 'utf8');
  const table = page.slice(page.indexOf('| from | event | to |')).split('\n\n', 1)[0]!.split('\n').slice(2);
  const listed = table.flatMap((row) => {
    const [from = [], events = [], to = []] = row
      .replaceAll('`', '')
      .split('|')
      .slice(1)
      .map((cell) => cell.trim().split(', '));
    return from.flatMap((a) =>
      events.flatMap((event) => to.filter((b) => b !== a).map((b) => `${a} | ${event} | ${b}`)),
    );
  });
  assert.deepEqual([...transitions].sort(), listed.sort());
});
