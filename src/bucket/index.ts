export * from './format/index.ts';
export * from './restore/index.ts';
export * from './target/index.ts';
