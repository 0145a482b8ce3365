export { Catalog } from './cold/index.ts';
export { ColdTier } from './cold-tier.ts';
export * from './format/index.ts';
export * from './java-tier/index.ts';
export * from './restore/index.ts';
export * from './target/index.ts';
export * from './verify/index.ts';
