// A stand-in is a record that a master sends to a slave in place of one that is damaged and cannot be mended
// (docs/formats/log-sums.md). It has the offset and the size of the lost record, so the slave can copy what follows.
// To a start, to dispatch and to RocketMQ it is a valid record. Gantry's reads and its self-repair treat it as damage.

import { FLAG_AT, SYS_FLAG_AT, SysFlag } from '../../message/index.ts';

/** "LOST" in ASCII. */
export const STAND_IN_FLAG = 0x4c4f5354;
/** This many bytes from the start of a record show whether it is a stand-in. */
export const STAND_IN_HEAD_BYTES = 72;
export const STAND_IN = 'the master had no sound copy, and sent stand-ins';

/** A stand-in has two IPv4 hosts, so its store host begins here. */
const STORE_HOST_AT = 64;

/** A producer may choose any flag, but the broker fills in the store host, and its port is never 0. */
export function isStandIn(view: DataView, at: number): boolean {
  return view.getInt32(at + FLAG_AT) === STAND_IN_FLAG && hasNoStoreHost(view, at);
}

function hasNoStoreHost(view: DataView, at: number): boolean {
  if (at + STAND_IN_HEAD_BYTES > view.byteLength) return false;
  if ((view.getInt32(at + SYS_FLAG_AT) & (SysFlag.BORNHOST_V6 | SysFlag.STOREHOST_V6)) !== 0) return false;
  return view.getInt32(at + STORE_HOST_AT) === 0 && view.getInt32(at + STORE_HOST_AT + 4) === 0;
}
