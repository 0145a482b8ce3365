// How a producer backs off when a broker has refused a send because of a quota.

import { BackOffs, backOffMs, type Random, withJitter } from '../../common/index.ts';
import { isQuotaRemark } from '../../protocol/index.ts';
import { BrokerError } from '../connection/client-errors.ts';

const PAUSES = { ...BackOffs.QUICK, firstMs: 50 };
/** A broker may hold a send for 250 ms. A try with less time than this could end as a timeout, whose outcome is unknown. */
const MIN_TRY_MS = 600;

/** The broker has not stored the message, so even a send with a fixed queue may be repeated. */
export function isOverQuota(error: unknown): boolean {
  return error instanceof BrokerError && isQuotaRemark(error.remark);
}

/** Returns the pause after so many earlier refusals, or undefined if the send has no time for another try. */
export function quotaPauseMs(random: Random, refusals: number, leftMs: number): number | undefined {
  const ms = withJitter(backOffMs(refusals + 1, PAUSES), random);
  return leftMs - ms >= MIN_TRY_MS ? ms : undefined;
}
