// A key of a selection can name one job as its sharding key, and another job as one of its ordinary keys. Customer 42
// and order 42 of customer 7 have nothing in common, so an action on both is refused.

import { listText, shellWord } from '../../common/index.ts';
import { type KeyUses, MAX_NAMED_JOBS } from '../../protocol/index.ts';

/** Returns why an action is refused, if a key is used in both ways. `uses` may come from several brokers. */
export function whyKeysAreAmbiguous(uses: readonly KeyUses[]): string | undefined {
  const shardingKeys = new Set(uses.flatMap((use) => use.asShardingKey));
  const beside = new Map(uses.flatMap((use) => use.besideShardingKey).filter(([key]) => shardingKeys.has(key)));
  const [first] = beside;
  if (first === undefined) return undefined;
  const [key, other] = first.map(shellWord);
  const names = Array.from(beside.keys(), (name) => JSON.stringify(name));
  return (
    `nothing was changed, because some jobs have ${listText(names, MAX_NAMED_JOBS)} as their sharding key, and others ` +
    `as a key beside another sharding key. Select the former with --sharding-key ${key}. Select the latter with ` +
    `--id, or together with their sharding key, as in --key ${key} --sharding-key ${other}`
  );
}
