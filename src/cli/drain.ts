// Does the work of `gantry cluster drain`. The broker itself records that it is being drained, and counts what it has
// yet to deliver (src/broker/operate/drain). This command only begins the drain and polls its state.

import type { DrainState } from '../broker/index.ts';
import { countOf, countText, durationText } from '../common/index.ts';
import { type ExtFields, MASTER_ID, ResponseCode } from '../remoting/index.ts';
import { CommandFailure, print, printJson, safeText } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';
import type { DrainOptions } from './commands/cluster-drain.ts';
import { awaited, deadlineOf, named, poll, printRemains, remainsText } from './waiting.ts';

export async function drain(cluster: Cluster, broker: string, options: DrainOptions): Promise<void> {
  const before = await stateOf(cluster, broker, !options.undo);
  const { brokerName, isDraining, onlyHere = [] } = before;
  const say = (text: string): void => (cluster.options.json ? undefined : print(safeText(text)));
  const set = async (fields: ExtFields): Promise<DrainState> => {
    await cluster.ask(await masterOf(cluster, broker), 'GANTRY_DRAIN', fields);
    return await stateOf(cluster, broker);
  };
  const finish = (state: DrainState): void => {
    if (cluster.options.json) printJson({ ...state, onlyHere, mayGo: mayGo(state, options) });
  };

  if (isDraining === (options.undo === true)) await cluster.warnOfMovedKeys({ broker: brokerName });
  if (options.undo) {
    finish(await set({ undo: true }));
    return say(isDraining ? `${brokerName} takes sends again.` : `${brokerName} is not being drained.`);
  }
  if (!cluster.options.json) preview(before, options);
  if (!options.yes) {
    finish(before);
    if (mayGo(before, options)) return say(`${brokerName} is drained, and may go.`);
    return say(isDraining ? 'Add --yes to wait for it.' : 'Nothing was changed. Add --yes to begin.');
  }
  if (!isDraining && onlyHere.length > 0 && !options.force) {
    throw new CommandFailure(
      `sends to ${named(onlyHere)} would fail; give them queues on another broker first, or add --force`,
    );
  }
  const begun = await set({ graceMs: options.grace });
  if (!options.wait) {
    finish(begun);
    return say(`${brokerName} is being drained. Run this command again to see how far it is.`);
  }
  if (!isDraining) say('The drain has begun. It continues after Ctrl-C; --undo ends it.');
  const last = await awaitEnd(cluster, broker, begun, options);
  finish(last);
  if (!mayGo(last, options)) throw new CommandFailure(`the drain continues, and waits for: ${waitText(last, options)}`);
  const ignored = last.remains.map(({ count, name }) => `${name} (${countText(count)})`);
  say(`${brokerName} is drained, and may go.${ignored.length > 0 ? ` It still holds ${named(ignored)}.` : ''}`);
}

function awaitEnd(cluster: Cluster, broker: string, first: DrainState, options: DrainOptions): Promise<DrainState> {
  const waitsFor = (state: DrainState): string | undefined => {
    if (!state.isDraining) throw new CommandFailure(`the drain of ${state.brokerName} was undone`);
    return mayGo(state, options) ? undefined : waitText(state, options);
  };
  return poll(first, () => stateOf(cluster, broker), waitsFor, deadlineOf(options));
}

export async function masterOf(cluster: Cluster, broker: string): Promise<string> {
  if (broker.includes(':')) return broker;
  const { brokers } = await cluster.routes();
  const master = brokers.find(({ brokerId, brokerName }) => brokerName === broker && brokerId === MASTER_ID);
  if (master === undefined) throw new CommandFailure(`the name server knows no master named ${broker}`);
  return master.address;
}

async function stateOf(cluster: Cluster, broker: string, routes = false): Promise<DrainState> {
  const address = await masterOf(cluster, broker);
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const { body, code } = await cluster.ask(address, 'GANTRY_GET_DRAIN', { routes }, { allowed });
  if (code !== ResponseCode.SUCCESS) {
    throw new CommandFailure(
      `${address} is RocketMQ's broker or an older Gantry, which cannot be drained. "gantry config set ` +
        `brokerPermission 4 -b ${broker}" moves producers off it, and "gantry lag" shows what is unread, ` +
        'but not its timers, pops or transactions',
    );
  }
  const state = JSON.parse(Buffer.from(body).toString()) as DrainState;
  if (!state.isMaster) throw new CommandFailure(`${address} is no master; name its group, ${state.brokerName}`);
  return state;
}

function mayGo(state: DrainState, options: DrainOptions): boolean {
  return state.closesInMs === 0 && state.isSteady && awaited(state.remains, options).length === 0;
}

function waitText(state: DrainState, options: DrainOptions): string {
  return remainsText(state.remains, state.closesInMs ?? 0, options) ?? 'the last writes to the log';
}

function preview(state: DrainState, options: DrainOptions): void {
  const { address, brokerName, closesInMs, onlyHere = [], remains } = state;
  let stage = 'is not being drained';
  if (closesInMs !== undefined)
    stage = `is being drained, and takes ${closesInMs > 0 ? `sends for ${durationText(closesInMs)} more` : 'no sends'}`;
  print(safeText(`${brokerName} at ${address} ${stage}.`));
  if (remains.length === 0) print('It holds nothing that is still to be delivered.');
  else printRemains(remains, options);
  if (onlyHere.length > 0)
    print(safeText(`No other broker takes sends for ${countOf(onlyHere.length, 'topic')}: ${named(onlyHere)}.`));
}
