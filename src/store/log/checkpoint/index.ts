// Reads and writes the small files that say how much of the store is durable.

export { type Durable, DurableMark } from './durable-mark.ts';
export { CHECKPOINT_BYTES, StoreCheckpoint } from './store-checkpoint.ts';
