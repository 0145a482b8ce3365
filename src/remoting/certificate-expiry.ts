// Tells of certificates before they expire. A broker raises the finding itself. Name servers and controllers keep no
// findings, so they add their first expiry to the answer that lists their settings.

import { type Clock, type Findings, type StandingFinding, type Timer, timeText } from '../common/index.ts';
import type { Tls } from './tls.ts';
import type { Expiry } from './tls-files.ts';

const FINDING = 'certificate-expires';
const NOTICE_MS = 30 * 86_400_000;
const CHECK_INTERVAL_MS = 30_000;

/** Returns undefined while there is more time than the notice. */
export function expiryFinding({ atMs, path }: Expiry, owner: string, nowMs: number): StandingFinding | undefined {
  if (!(atMs - nowMs < NOTICE_MS)) return undefined;
  const isOver = atMs <= nowMs;
  return {
    id: FINDING,
    subject: path,
    severity: isOver ? 'error' : 'warning',
    text: `The certificate ${path} of ${owner} ${isOver ? 'expired' : 'expires'} at ${timeText(atMs)}. From then on, connections that check it fail.`,
    advice: 'Replace the file. No restart is needed.',
  };
}

/** Returns no timer for a broker without files of certificates. */
export function watchCertificates(tls: Tls, clock: Clock, findings: Findings): Timer[] {
  const poll = (): void => {
    for (const expiry of tls.expiries()) {
      const finding = expiryFinding(expiry, 'this broker', clock.now());
      if (finding === undefined) findings.clear(FINDING, expiry.path);
      else findings.raise(finding);
    }
  };
  poll();
  return tls.expiries().length === 0 ? [] : [clock.every(CHECK_INTERVAL_MS, poll)];
}

export function expiryFields(tls: Tls | undefined, clock: Clock): Record<string, string> | null {
  const [first] = tls?.expiries() ?? [];
  if (first === undefined) return null;
  return { gantryCertificate: first.path, gantryCertificateExpiry: String(first.atMs), gantryNow: String(clock.now()) };
}
