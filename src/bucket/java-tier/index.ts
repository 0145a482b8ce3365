export { JavaTier } from './java-tier.ts';
export { lackingFiles, readsTier, readTierList } from './tier-list.ts';
