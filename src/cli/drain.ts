// Prints the steps of `gantry cluster drain`.

import { awaitDrain, beginDrain, drainStateOf, drainWaitText, mayGo, named, undoDrain } from '../client/index.ts';
import { countOf, countText, durationText } from '../common/index.ts';
import type { DrainState } from '../protocol/index.ts';
import { CommandFailure, print, printJson, safeText } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';
import type { DrainOptions } from './commands/cluster-drain.ts';
import { printRemains } from './remains.ts';

export async function drain(cluster: Cluster, broker: string, options: DrainOptions): Promise<void> {
  const before = await drainStateOf(cluster, broker, !options.undo);
  const { brokerName, isDraining, onlyHere = [] } = before;
  const say = (text: string): void => (cluster.options.json ? undefined : print(safeText(text)));
  const finish = (state: DrainState): void => {
    if (cluster.options.json) printJson({ ...state, onlyHere, mayGo: mayGo(state, options) });
  };

  if (isDraining === (options.undo === true)) await cluster.warnOfMovedKeys({ broker: brokerName });
  if (options.undo) {
    finish(await undoDrain(cluster, broker));
    return say(isDraining ? `${brokerName} takes sends again.` : `${brokerName} is not being drained.`);
  }
  if (!cluster.options.json) preview(before, options);
  if (!options.yes) {
    finish(before);
    if (mayGo(before, options)) return say(`${brokerName} is drained, and may go.`);
    return say(isDraining ? 'Add --yes to wait for it.' : 'Nothing was changed. Add --yes to begin.');
  }
  const begun = await beginDrain(cluster, broker, before, options);
  if (!options.wait) {
    finish(begun);
    return say(`${brokerName} is being drained. Run this command again to see how far it is.`);
  }
  if (!isDraining) say('The drain has begun. It continues after Ctrl-C; --undo ends it.');
  const last = await awaitDrain(cluster, broker, begun, options);
  finish(last);
  if (!mayGo(last, options)) {
    throw new CommandFailure(`the drain continues, and waits for: ${drainWaitText(last, options)}`);
  }
  const ignored = last.remains.map(({ count, name }) => `${name} (${countText(count)})`);
  say(`${brokerName} is drained, and may go.${ignored.length > 0 ? ` It still holds ${named(ignored)}.` : ''}`);
}

function preview(state: DrainState, options: DrainOptions): void {
  const { address, brokerName, closesInMs, onlyHere = [], remains } = state;
  let stage = 'is not being drained';
  if (closesInMs !== undefined) {
    stage = `is being drained, and takes ${closesInMs > 0 ? `sends for ${durationText(closesInMs)} more` : 'no sends'}`;
  }
  print(safeText(`${brokerName} at ${address} ${stage}.`));
  if (remains.length === 0) print('It holds nothing that is still to be delivered.');
  else printRemains(remains, options);
  if (onlyHere.length > 0) {
    print(safeText(`No other broker takes sends for ${countOf(onlyHere.length, 'topic')}: ${named(onlyHere)}.`));
  }
}
