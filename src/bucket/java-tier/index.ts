export { JavaTier } from './java-tier.ts';
export { readsTier, readTierList, type TierSettings } from './tier-list.ts';
