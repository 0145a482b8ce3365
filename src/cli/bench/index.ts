// This is the load generator, as the workloads in bench/ use it.

export { Connection } from './connection.ts';
export { type Load, type LoadDependencies, type LoadResult, runLoad } from './load.ts';
export { LoadRun, type LoadStatistics } from './load-run.ts';
export { cpuMicros, memory } from './process-statistics.ts';
export { type ReadShape, type SendShape, type Topics, topicNames } from './shapes.ts';
export { encodeTemplate, fillDecimal, numberAt, OPAQUE_BASE, ResponseScanner, type Template } from './wire.ts';
