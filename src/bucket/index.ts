export * from './format/index.ts';
export * from './target/index.ts';
