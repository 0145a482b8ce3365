// A proxy in a process of its own has no report. It sends its standing findings along with its heartbeats, and they stand
// in the broker for a while, so that `gantry doctor` and the dashboard show them.

import { type Logger, raiseFinding } from '../../common/index.ts';

/** Three periods of a proxy's heartbeats. */
const KEPT_MS = 90_000;
const MAX_FINDINGS = 20;
const MAX_TEXT_LENGTH = 1000;

/**
 * `list` is the heartbeat's field `gantryFindings`. Any client may send it, so all get one id, which limits their number,
 * and they name their sender. What is not a finding is ignored, because the heartbeat itself is still good.
 */
export function takeProxyFindings(logger: Logger, list: string | undefined, remoteAddress: string): void {
  if (list === undefined) return;
  const host = remoteAddress.slice(0, remoteAddress.lastIndexOf(':'));
  for (const item of itemsOf(list).slice(0, MAX_FINDINGS)) {
    const { id, subject = '', severity, text, advice } = (item ?? {}) as Record<string, unknown>;
    if (![id, subject, text, advice].every((part) => typeof part === 'string')) continue;
    raiseFinding(logger, {
      id: 'proxy-reports',
      subject: short(`${host} ${id} ${subject}`),
      severity: severity === 'note' ? 'note' : 'warning',
      text: `The proxy at ${host} reports: ${short(`${text}`)}`,
      advice: short(`${advice}`),
      forMs: KEPT_MS,
    });
  }
}

function itemsOf(list: string): unknown[] {
  try {
    const items: unknown = JSON.parse(list);
    return Array.isArray(items) ? items : [];
  } catch {
    return [];
  }
}

function short(text: string): string {
  return text.slice(0, MAX_TEXT_LENGTH).replace(/\p{Cc}/gu, ' ');
}
