// Checks of the backup. When something fails, the uploader raises findings of its own, which name the cause.

import { bytesText, durationText } from '../../common/index.ts';
import type { BrokerSnapshot, Finding } from './types.ts';

/**
 * One slow request should not raise an alarm. So the backup counts as behind only when it exceeds its allowed lag by a
 * grace period. The grace period equals the allowed lag or this minimum, whichever is longer.
 */
const MIN_GRACE_MS = 5000;

export function* backupBehind({ bucket }: BrokerSnapshot): Iterable<Finding> {
  if (bucket === undefined || bucket.state === 'refused') return;
  const { url, state, behindBytes: bytes, behindMs: ms, maxLagMs, problem } = bucket;
  if (ms <= maxLagMs + Math.max(maxLagMs, MIN_GRACE_MS)) return;
  const slow = state === 'starting' ? 'its first upload has not ended' : 'the upload does not keep up';
  yield {
    id: 'backup-behind',
    severity: 'warning',
    figures: { ms, bytes, reason: problem },
    text: `The backup in ${url} is ${bytesText(bytes)} and ${durationText(ms)} behind: ${problem ?? slow}.`,
    advice: `A lost disk would take that much with it. ${
      problem === undefined
        ? 'A first upload takes as long as the log is large. Otherwise, check the bandwidth to the bucket.'
        : 'The backup catches up by itself when the cause is gone.'
    }`,
  };
}

/**
 * A bucket that the uploader can't write to also makes the backup late and the cold tier fail. So while the uploader's
 * finding stands, those two are left out, and it tells how far the backup is behind.
 */
export function withOneBucketFinding(findings: readonly Finding[]): Finding[] {
  const cause = findings.find(({ id }) => id === 'backup-failing' || id === 'backup-refused');
  const { ms, bytes } = findings.find(({ id }) => id === 'backup-behind')?.figures ?? {};
  const lag = ms === undefined ? '' : ` It is ${bytesText(Number(bytes))} and ${durationText(Number(ms))} behind.`;
  return findings.flatMap((finding) => {
    if (finding === cause) return { ...finding, text: finding.text + lag };
    return cause !== undefined && (finding.id === 'backup-behind' || finding.id === 'cold-tier-failing') ? [] : finding;
  });
}
