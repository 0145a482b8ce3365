// Checks of the backup. When something fails, the uploader raises findings of its own, which name the cause.

import { bytesText, durationText } from '../../../common/index.ts';
import type { BrokerSnapshot, Finding } from './types.ts';

/**
 * One slow request should not raise an alarm. So the backup counts as behind only when it exceeds its allowed lag by a
 * grace period. The grace period equals the allowed lag or this minimum, whichever is longer.
 */
const MIN_GRACE_MS = 5000;
/** A request that waits this long is named as the reason why the backup is late. */
const MIN_SILENCE_MS = 5000;

export function* backupBehind({ bucket }: BrokerSnapshot): Iterable<Finding> {
  if (bucket === undefined || bucket.state === 'refused') return;
  const { url, state, behindBytes: bytes, behindMs: ms, maxLagMs, problem, unansweredMs } = bucket;
  const graceMs = Math.max(maxLagMs, MIN_GRACE_MS);
  const isLate = ms > maxLagMs + graceMs;
  // A quiet broker is never late, so there the silence alone must raise the finding.
  if (problem === undefined && unansweredMs > (isLate ? MIN_SILENCE_MS : graceMs)) {
    const silence = `a request to the bucket has had no answer for ${durationText(unansweredMs)}`;
    const lag = bytes > 0 ? `is ${bytesText(bytes)} and ${durationText(ms)} behind` : 'is making no progress';
    yield {
      id: 'backup-behind',
      severity: 'warning',
      figures: { ms, bytes, reason: silence },
      text: `The backup in ${url} ${lag}: ${silence}.`,
      advice: "Check that the bucket's server or disk answers. If it does, check the network and its bandwidth.",
    };
    return;
  }
  if (!isLate) return;
  const slow = state === 'starting' ? 'its first upload has not finished' : 'the upload does not keep up';
  yield {
    id: 'backup-behind',
    severity: 'warning',
    figures: { ms, bytes, reason: problem },
    text: `The backup in ${url} is ${bytesText(bytes)} and ${durationText(ms)} behind: ${problem ?? slow}.`,
    advice:
      "If the broker's disk failed now, that much data would be missing from the backup. " +
      `${problem === undefined ? 'The first upload includes the whole CommitLog, so it can take long. Otherwise, check the bandwidth to the bucket.' : 'The backup catches up by itself when the cause is gone.'}`,
  };
}

/**
 * A bucket that the uploader can't write to also makes the backup late and the cold tier fail. So while the uploader's
 * finding stands, those two are left out, and it tells how far the backup is behind. A finding with a subject names a
 * missing right. That makes the cold tier fail, but does not explain why the backup is late.
 */
export function withOneBucketFinding(findings: readonly Finding[]): Finding[] {
  const causes = findings.filter(({ id }) => id === 'backup-failing' || id === 'backup-refused');
  const cause = causes.find(({ figures }) => figures['subject'] === undefined);
  const { ms, bytes } = findings.find(({ id }) => id === 'backup-behind')?.figures ?? {};
  const lag =
    ms === undefined ? '' : ` The backup is ${bytesText(Number(bytes))} and ${durationText(Number(ms))} behind.`;
  return findings.flatMap((finding) => {
    if (finding === cause) return { ...finding, text: finding.text + lag };
    if (finding.id === 'backup-behind' && cause !== undefined) return [];
    return finding.id === 'cold-tier-failing' && causes.length > 0 ? [] : finding;
  });
}
