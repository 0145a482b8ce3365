export { compareLogs, divergenceOf } from './compare-logs.ts';
export { delimitLogObject } from './delimit-log-object.ts';
export { keptObjectOf } from './kept-copier.ts';
export { rebuildPage } from './rebuild-page.ts';
export {
  type CompactedSource,
  readLocal,
  type TableSource,
  type UploadDependencies,
  type UploadSizes,
} from './source.ts';
export type { UploadStatus } from './status.ts';
export { Uploader } from './uploader.ts';
