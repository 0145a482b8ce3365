// Lets a broker read the old messages that a Java broker has moved into RocketMQ's tiered storage. The code for that is
// loaded only if it is needed.

import type { BrokerContext } from '../broker-context.ts';
import { JavaTierKind } from './replication/state/java-tier-kind.ts';

type Dependencies = Pick<
  BrokerContext,
  'clock' | 'config' | 'fs' | 'logger' | 'state' | 'store' | 'topics' | 'findings' | 'failStop'
>;

/** Returns undefined unless the settings name a tier. @throws GantryError CONFIG_FILE, IO. */
export async function openJavaTier(deps: Dependencies): Promise<{ close(): void } | undefined> {
  const { clock, config, fs, logger, findings, failStop, state, store, topics } = deps;
  if (config.messageStorePlugIn === '') return undefined;
  const { JavaTier, readsTier } = await import('../../bucket/index.ts');
  if (!readsTier(config)) {
    logger.warn(
      'messageStorePlugIn has no effect: only the tier of the POSIX provider is read, and none under DISABLE',
    );
    return undefined;
  }
  const reserveHours = (topic: string): number | undefined => {
    const attribute = topics.select(topic)?.attributes.get('reserve.time');
    return attribute === undefined ? undefined : Number(attribute);
  };
  const tier = await JavaTier.open({ clock, config, fs, logger, findings, failStop, store, reserveHours });
  for (const kind of state.kinds) if (kind instanceof JavaTierKind) kind.tier = tier;
  return tier;
}
