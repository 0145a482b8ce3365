// Does the work of `gantry cluster handover`. The master runs the handover itself (src/broker/cluster/replication/handover), so it comes to
// an end even if this command is interrupted.

import { setTimeout as sleep } from 'node:timers/promises';
import type { HandoverPlan, HandoverState } from '../broker/index.ts';
import { countOf, durationText, RETRY_MS, systemClock } from '../common/index.ts';
import { type ExtFields, ResponseCode } from '../remoting/index.ts';
import { CommandFailure, print, printJson, StatusLines, safeText, table, usage } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';
import { figure } from './commands/cluster-command.ts';
import type { HandoverOptions } from './commands/cluster-handover.ts';

type Ask = (request: 'GANTRY_GET_HANDOVER' | 'GANTRY_HAND_OVER', fields?: ExtFields) => Promise<HandoverState>;

const LOOK_MS = 100;
/** Producers count as gone from the former master when it has forwarded no send for this long. */
const QUIET_MS = 2000;
/** After a handover, the other slaves get this long to be in sync with the new master. */
const REJOIN_MS = 5000;

const PHASES = {
  preparing: 'the successor catches up',
  holding: 'requests are held, and the successor takes the rest',
  electing: 'the successor is being elected',
} as const;

export async function handOver(cluster: Cluster, options: HandoverOptions): Promise<void> {
  const [address, other] = await cluster.addresses();
  if (other !== undefined) usage('there are several masters; choose one with -b');
  const { allowIncomplete, to } = options;
  const ask: Ask = (request, fields) => stateOf(cluster, address!, request, { to, allowIncomplete, ...fields });
  const say = (text: string): void => (cluster.options.json ? undefined : print(safeText(text)));
  const status = new StatusLines();

  const waitEndMs = systemClock.monotonic() + (options.waitForReplicas ?? 0);
  if (options.yes) await untilDispensable(ask, options, status, waitEndMs);
  let state = await ask('GANTRY_GET_HANDOVER', { plan: true });
  const { brokerName, isMaster: wasMaster, plan } = state;
  const finish = (mayStop: boolean): void => {
    if (cluster.options.json) printJson({ ...state, plan, moved: wasMaster && !state.isMaster, mayStop });
  };
  if (wasMaster && state.electedBy === 'settings') {
    throw new CommandFailure(
      `the settings of ${brokerName} fix its master; a handover needs a controller or a DLedger group`,
    );
  }
  if (plan !== undefined && !cluster.options.json) preview(state, plan);
  if (wasMaster && !options.yes) {
    finish(false);
    return say(plan?.obstacle === undefined ? 'Nothing was changed. Add --yes to do it.' : 'Nothing was changed.');
  }
  if (wasMaster) {
    state = await move(ask, options, status);
    const { heldRequests = 0, pauseMs, successor } = state.attempt ?? {};
    const held = `${countOf(heldRequests, 'request')} waited for ${durationText(pauseMs)} at most`;
    if (successor !== undefined) say(`${successor} is the master of ${brokerName} now; ${held}.`);
  }
  if (options.yes) state = await linger(ask, state, options, status);
  // Another replica may have gone in the meantime.
  if (options.yes && wasMaster) await untilDispensable(ask, options, status, waitEndMs);
  const lastSend = options.linger > 0 ? recentSend(state) : undefined;
  const isAwaited = lastSend !== undefined || (state.forwarding?.forMs ?? options.linger) < options.linger;
  const neededBecause = await whyNeeded(ask, state, wasMaster ? REJOIN_MS : 0);
  finish(!isAwaited && neededBecause === undefined);
  if (options.yes && lastSend !== undefined)
    throw new CommandFailure(`the master has moved, but ${lastSend.from} still sends to ${state.address}`);
  const rest = isAwaited ? 'and still forwards for clients with an old route' : 'and may be stopped';
  if (neededBecause === undefined) return say(`${state.address} is a slave of ${brokerName}, ${rest}.`);
  say(`${state.address} is a slave of ${brokerName}. Sends will fail if you stop it: ${neededBecause}.`);
}

/** Returns why the group would take no sends without this broker, if that is still so after `limitMs`. */
async function whyNeeded(ask: Ask, state: HandoverState, limitMs: number): Promise<string | undefined> {
  for (const endMs = systemClock.monotonic() + limitMs; ; await sleep(LOOK_MS)) {
    const { neededBecause } = await ask('GANTRY_GET_HANDOVER', { needed: true }).catch(() => state);
    if (neededBecause === undefined || systemClock.monotonic() >= endMs) return neededBecause;
  }
}

/**
 * Waits for `--wait-for-replicas` while the group needs this broker. If the controllers can't tell, as when the whole
 * cluster is being removed, the wait ends after `--timeout`.
 */
async function untilDispensable(ask: Ask, options: HandoverOptions, status: StatusLines, endMs: number): Promise<void> {
  if (options.waitForReplicas === undefined) return;
  for (
    let knownAtMs = systemClock.monotonic();
    systemClock.monotonic() - knownAtMs <= options.timeout;
    await sleep(RETRY_MS)
  ) {
    const state = await ask('GANTRY_GET_HANDOVER', { needed: true }).catch(() => undefined);
    if (state === undefined) continue;
    if (state.neededBecause === undefined) return;
    knownAtMs = systemClock.monotonic();
    if (knownAtMs >= endMs) throw new CommandFailure(`${state.address} is still needed: ${state.neededBecause}`);
    status.show('needed', `waiting for another replica: ${state.neededBecause}`);
  }
}

/** Tries until the master has moved. A try that fails before the election changes nothing, so it can be repeated. */
async function move(ask: Ask, options: HandoverOptions, status: StatusLines): Promise<HandoverState> {
  const endMs = systemClock.monotonic() + options.timeout;
  for (;;) {
    let state = await ask('GANTRY_HAND_OVER', { holdMs: options.hold });
    const { plan } = state;
    for (let phase = state.attempt?.phase; phase !== undefined && phase !== 'done' && phase !== 'failed'; ) {
      status.show(phase, PHASES[phase]);
      await sleep(LOOK_MS);
      state = await ask('GANTRY_GET_HANDOVER');
      phase = state.attempt?.phase;
    }
    // An answer without a plan means that the broker is a slave already: somebody else has moved the master.
    const failure = plan && (plan.obstacle ?? state.attempt?.error);
    if (!state.isMaster && (failure === undefined || plan?.obstacle !== undefined)) return state;
    if (!state.isMaster) throw new CommandFailure(`this broker is a slave now, but ${failure}; see "gantry doctor"`);
    const reason = failure ?? 'it was elected again';
    if (plan?.mayPass === false || systemClock.monotonic() + RETRY_MS > endMs)
      throw new CommandFailure(`${state.address} stays the master: ${reason}`);
    status.show('retry', `trying again: ${reason}`);
    await sleep(RETRY_MS);
  }
}

/**
 * Waits while the former master forwards requests. The wait lasts for all of `--linger` even if no request comes,
 * because an idle producer may still have the old route. If sends still arrive after that, it waits up to `--timeout`
 * more.
 */
async function linger(ask: Ask, first: HandoverState, options: HandoverOptions, status: StatusLines) {
  for (let state = first; ; state = await ask('GANTRY_GET_HANDOVER')) {
    const { forwarding } = state;
    if (state.isMaster) throw new CommandFailure(`${state.address} has become the master again`);
    if (forwarding === undefined || options.linger === 0) return state;
    const leftMs = options.linger - forwarding.forMs;
    const late = recentSend(state);
    if (leftMs <= 0 && (late === undefined || -leftMs >= options.timeout)) return state;
    const what = leftMs > 0 ? `routes expire in ${durationText(leftMs)}` : `${late?.from} still sends`;
    status.show('linger', `${countOf(forwarding.requests, 'request')} forwarded; ${what}`);
    await sleep(leftMs > 0 ? Math.min(leftMs, RETRY_MS) : RETRY_MS);
  }
}

function recentSend({ forwarding }: HandoverState): { from: string } | undefined {
  return forwarding?.lastSend !== undefined && forwarding.lastSend.agoMs < QUIET_MS ? forwarding.lastSend : undefined;
}

async function stateOf(cluster: Cluster, address: string, request: Parameters<Ask>[0], fields: ExtFields) {
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const { body, code } = await cluster.ask(address, request, fields, { allowed });
  if (code === ResponseCode.SUCCESS) return JSON.parse(Buffer.from(body).toString()) as HandoverState;
  throw new CommandFailure(
    `${address} is RocketMQ's broker or an older Gantry, which cannot hold and forward sends. A slave may simply be ` +
      'stopped. Stopping a master moves its role, but sends then fail until clients have a new route',
  );
}

function preview({ address, brokerName }: HandoverState, plan: HandoverPlan): void {
  const { candidates, obstacle, successor, warnings } = plan;
  print(safeText(`${address} is the master of ${brokerName}.`));
  if (candidates.length > 0) {
    const rows = table(candidates, [
      figure('ID', (row) => row.id),
      { title: 'REPLICA', text: (row) => row.address ?? '-' },
      {
        title: 'TAKES OVER',
        text: (row) => (row.id === successor?.id ? 'yes' : `no: ${row.obstacle ?? 'not chosen'}`),
      },
    ]);
    print(`\n${rows}\n`);
  }
  if (obstacle !== undefined) print(safeText(`There can be no handover now: ${obstacle}.`));
  for (const warning of warnings) print(safeText(warning));
}
