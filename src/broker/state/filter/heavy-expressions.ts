// Keeps long SQL92 expressions from blocking the event loop. Compiling the longest allowed expression takes a few ms,
// and ten times as long shortly after startup. So they are compiled in several turns, and further requests of the same
// connection wait. A client with many expressions thus delays only itself. Unlike Gantry, RocketMQ compiles them in its
// request threads.

import { type Clock, nextTurn } from '../../../common/index.ts';
import { isTagType, type Sql92Filter, type SubscriptionData } from '../../../protocol/filter/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { ConsumerFilterManager } from './consumer-filter-manager.ts';
import { compileExpression, type Prepared, preparedKey } from './expression-filter.ts';

/** Up to this many characters, expressions are compiled immediately. */
const LIGHT_CHARS = 4096;
const CHARS_PER_MS = 2000;

/**
 * Pauses a connection after `chars` characters of expressions were compiled for it. The pause lasts about as long as
 * the compiling has kept the other connections waiting.
 */
export function restAfter(channel: Channel, clock: Clock, chars: number): void {
  if (chars <= LIGHT_CHARS) return;
  channel.holdInput();
  clock.soon(() => channel.resumeInput(chars / CHARS_PER_MS));
}

/** Returns the expressions in a heartbeat that must be compiled, if they are long in total; otherwise none. */
export function heavyExpressions(
  filters: ConsumerFilterManager,
  groups: ReadonlyArray<{ groupName: string; subscriptions: readonly SubscriptionData[] }>,
): SubscriptionData[] {
  const heavy: SubscriptionData[] = [];
  let chars = 0;
  for (const { groupName, subscriptions } of groups) {
    for (const subscription of subscriptions) {
      if (isTagType(subscription.expressionType) || filters.has(groupName, subscription)) continue;
      heavy.push(subscription);
      chars += subscription.subString.length;
    }
  }
  return chars > LIGHT_CHARS ? heavy : [];
}

/** Compiles expressions, some in each turn. */
export async function prepareInTurns(clock: Clock, subscriptions: readonly SubscriptionData[]): Promise<Prepared> {
  const prepared = new Map<string, Sql92Filter | Error>();
  let chars = 0;
  for (const { expressionType, subString } of subscriptions) {
    const key = preparedKey(expressionType, subString);
    if (prepared.has(key)) continue;
    if (chars > 0 && chars + subString.length > LIGHT_CHARS) {
      await nextTurn(clock);
      chars = 0;
    }
    chars += subString.length;
    try {
      prepared.set(key, compileExpression(expressionType, subString));
    } catch (error) {
      prepared.set(key, error as Error);
    }
  }
  return prepared;
}
