export * from './format/index.ts';
export * from './restore/index.ts';
export * from './target/index.ts';
export * from './upload/index.ts';
