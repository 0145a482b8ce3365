// Drains a broker. The broker itself records that, and counts what it has yet to deliver (src/broker/operate/drain).

import { shellWord } from '../../common/index.ts';
import type { DrainState } from '../../protocol/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { type ClusterAccess, masterOf, refusal } from './cluster-access.ts';
import { awaited, deadlineOf, named, poll, remainsText, type WaitOptions } from './waiting.ts';

/** @param before the state with `onlyHere` */
export async function beginDrain(
  cluster: ClusterAccess,
  broker: string,
  before: DrainState,
  { force, grace }: { force?: boolean; grace: number },
): Promise<DrainState> {
  const { isDraining, onlyHere = [] } = before;
  if (!isDraining && onlyHere.length > 0 && !force) {
    throw refusal(`sends to ${named(onlyHere)} would fail; give them queues on another broker first, or add --force`);
  }
  await cluster.ask(await masterOf(cluster, broker), 'GANTRY_DRAIN', { graceMs: grace });
  return drainStateOf(cluster, broker);
}

export async function undoDrain(cluster: ClusterAccess, broker: string): Promise<DrainState> {
  await cluster.ask(await masterOf(cluster, broker), 'GANTRY_DRAIN', { undo: true });
  return drainStateOf(cluster, broker);
}

export function awaitDrain(
  cluster: ClusterAccess,
  broker: string,
  first: DrainState,
  options: WaitOptions,
): Promise<DrainState> {
  const waitsFor = (state: DrainState): string | undefined => {
    if (!state.isDraining) throw refusal(`the drain of ${state.brokerName} was undone`);
    return mayGo(state, options) ? undefined : drainWaitText(state, options);
  };
  return poll(cluster, first, () => drainStateOf(cluster, broker), waitsFor, deadlineOf(cluster.clock, options));
}

export async function drainStateOf(cluster: ClusterAccess, broker: string, routes = false): Promise<DrainState> {
  const address = await masterOf(cluster, broker);
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const { body, code } = await cluster.ask(address, 'GANTRY_GET_DRAIN', { routes }, { allowed });
  if (code !== ResponseCode.SUCCESS) {
    throw refusal(
      `${address} is RocketMQ's broker, which cannot be drained. "gantry config set ` +
        `brokerPermission 4 -b ${shellWord(broker)}" moves producers off it, and "gantry lag" shows what is unread, ` +
        'but not its timers, pops or transactions',
    );
  }
  const state = JSON.parse(Buffer.from(body).toString()) as DrainState;
  if (!state.isMaster) throw refusal(`${address} is no master; name its group, ${state.brokerName}`);
  return state;
}

export function mayGo(state: DrainState, options: WaitOptions): boolean {
  return state.closesInMs === 0 && state.isSteady && awaited(state.remains, options).length === 0;
}

export function drainWaitText(state: DrainState, options: WaitOptions): string {
  return remainsText(state.remains, state.closesInMs ?? 0, options) ?? 'the last writes to the log';
}
